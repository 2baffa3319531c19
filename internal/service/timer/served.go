package timer

import (
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/message"
)

// addServed writes the delays of a timer in its delivered copy. A later put can then tell a forward from a new delay.
func (p *properties) addServed(timer message.Properties) {
	if seconds, ms := delayOf(timer, message.PropertyTimerDelaySeconds), delayOf(timer, message.PropertyTimerDelayMillis); seconds+ms > 0 {
		p.addNumbers(timerindex.PropertyServed, seconds, ms)
	}
}

// enqueueSlack is how far a delay may differ from the time between TIMER_ENQUEUE_MS and TIMER_OUT_MS, in ms. Both are rounded.
const enqueueSlack = 2000

// wasServed reports whether a timer has delivered the message after the delay that a property now states.
func wasServed(p message.Properties, name string, now int64) bool {
	out, delay, inSeconds := numberOf(p, timerindex.PropertyOut), delayOf(p, name), name == message.PropertyTimerDelaySeconds
	if out < 0 || out > now {
		return false
	}
	if served, ok := p.Get(timerindex.PropertyServed); ok {
		seconds, ms, _ := strings.Cut(served, " ")
		if inSeconds {
			return derive.ParseCount(seconds) == delay
		}
		return derive.ParseCount(ms) == delay
	}
	// RocketMQ or an older release has delivered it. The times tell how long it has waited since its last roll.
	enqueued := numberOf(p, timerindex.PropertyEnqueued)
	if enqueued < 0 || enqueued > out+enqueueSlack {
		return true
	}
	if inSeconds {
		delay *= 1000
	}
	more := delay - (out - enqueued)
	if more > enqueueSlack { // only a roll explains a wait that is shorter than the delay
		return numberOf(p, timerindex.PropertyRolls) > 0
	}
	return more >= -enqueueSlack
}

// delayOf returns a delay in the unit of its property, or 0.
func delayOf(p message.Properties, name string) int64 {
	return min(max(numberOf(p, name), 0), MaxDelay+1)
}

// numberOf returns a property's number, or -1.
func numberOf(p message.Properties, name string) int64 {
	text, _ := p.Get(name)
	return derive.ParseCount(text)
}
