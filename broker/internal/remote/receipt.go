package remote

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
)

// orderedRevive is the revive queue that marks an ordered pop. Clients only pass the number back, so other pops all name queue 0.
const orderedRevive = 999

// maxSource is the highest source of a receipt: the second form of the retry topic.
const maxSource = 2

func reviveQueue(r core.Receipt) int64 {
	if r.Ordered {
		return orderedRevive
	}
	return 0
}

// appendTimes appends the fields from which a client builds a handle.
func appendTimes(fields remoting.Fields, r core.Receipt) remoting.Fields {
	return append(fields, remoting.Int("popTime", r.Time), remoting.Int("invisibleTime", r.Invisible), remoting.Int("reviveQid", reviveQueue(r)))
}

func appendNumber(text []byte, separator byte, n int64) []byte {
	return appendInt(append(text, separator), n)
}

// handleForm is the layout of a receipt handle. The proxy adds the physical offset.
const handleForm = "START POP_TIME INVISIBLE_TIME REVIVE_QUEUE SOURCE BROKER QUEUE OFFSET"

func appendHandle(text []byte, start int64, r core.Receipt, broker string) []byte {
	text = appendInt(text, start)
	for _, n := range [...]int64{r.Time, r.Invisible, reviveQueue(r), int64(r.Source)} {
		text = appendNumber(text, ' ', n)
	}
	text = append(append(text, ' '), broker...)
	return appendNumber(appendNumber(text, ' ', int64(r.QueueID)), ' ', r.Offset)
}

// parseHandle reads a receipt handle of 8 or 9 parts.
func parseHandle(text string) (core.Receipt, error) {
	const popTime, invisible, revive, source, broker, queue, offset = 1, 2, 3, 4, 5, 6, 7
	var numbers [9]int64
	n, valid := 0, true
	for part := range strings.SplitSeq(text, " ") {
		if valid = valid && n < len(numbers); !valid {
			break
		}
		if n != broker {
			var err error
			numbers[n], err = strconv.ParseInt(part, 10, 64)
			valid = err == nil
		}
		n++
	}
	complete := valid && n > offset
	knownSource := 0 <= numbers[source] && numbers[source] <= maxSource
	queueFits := numbers[queue] == int64(int32(numbers[queue]))
	if !complete || !knownSource || !queueFits {
		return core.Receipt{}, fmt.Errorf("invalid receipt handle %.200q: want the message's property %s, of the form %s", text, reserved.Handle, handleForm)
	}
	return core.Receipt{
		Source: int8(numbers[source]), QueueID: int32(numbers[queue]), Offset: numbers[offset],
		Time: numbers[popTime], Invisible: numbers[invisible], Ordered: numbers[revive] == orderedRevive,
	}, nil
}
