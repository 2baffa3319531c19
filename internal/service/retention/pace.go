package retention

import (
	"context"
	"time"
)

// pace lets a copy rest while puts arrive. A copy at full speed takes a processor and the disk, and makes each tenth put slow.
//
// It rests only while it has copied more than the puts have added. A pass frees at least twice what it copies, so it still catches up.
// And it never rests while a limit needs its room.
type pace struct {
	*plan
	logStart int64     // the end of the log when the copy began
	logEnd   int64     // the same after the last rest
	since    time.Time // the end of that rest
	copied   int64     // bytes
	next     int64     // the value of copied at which the next rest is due
}

const (
	bytesPerRest = 8 << 20
	restPerWork  = 10
	longestRest  = time.Second
)

func (p *plan) newPace() *pace {
	end := p.files.Log.Queue().Written()
	return &pace{plan: p, logStart: end, logEnd: end, since: time.Now(), next: bytesPerRest}
}

// after follows the copy of some bytes.
func (p *pace) after(ctx context.Context, bytes int) error {
	p.copied += int64(bytes)
	if p.copied < p.next {
		return ctx.Err()
	}
	const step = 10 * time.Millisecond
	hasPuts := p.files.Log.Queue().Written() > p.logEnd
	until := time.Now().Add(min(restPerWork*time.Since(p.since), longestRest))
	for hasPuts && time.Now().Before(until) && p.mayRest() {
		if err := p.pause(ctx, step); err != nil {
			return err
		}
	}
	p.logEnd, p.since, p.next = p.files.Log.Queue().Written(), time.Now(), p.copied+bytesPerRest
	return nil
}

func (p *pace) mayRest() bool {
	isAhead := p.copied > p.files.Log.Queue().Written()-p.logStart
	return isAhead && p.excess <= 0 && !p.lacksRoom() && !p.exceedsSize()
}
