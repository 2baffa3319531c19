package inspect

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// The files and message properties of the 5.x timer.
const (
	timerWheelFile      = "timerwheel"
	timerCheckpointFile = "config/timercheck"
	propertyTimerDue    = "TIMER_OUT_MS"
	propertyTimerRecall = "TIMER_DEL_UNIQKEY"
)

// timerProgress is how far the 5.x timer has come.
type timerProgress struct {
	readTime int64 // ms; messages due earlier were delivered
	enqueued int64 // queue offset of the first timer message that is not in the wheel yet
}

// timerProgress reads the timer's checkpoint. If it is missing or the wheel is unused (5.5 can use RocksDB instead),
// every message counts as pending.
func (d *Dir) timerProgress() (timerProgress, error) {
	const size = 24
	b, err := d.readPrefix(timerCheckpointFile, size)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if len(b) < size || mappedfile.AllZero(b[16:]) {
		return timerProgress{enqueued: math.MaxInt64}, err
	}
	return timerProgress{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[16:]))}, err
}

// pending returns the delivery time of a record in the timer topic, and whether the timer has yet to process it.
func (p timerProgress) pending(r *commitlog.Record) (due int64, ok bool) {
	due, err := strconv.ParseInt(string(message.Lookup(r.Properties, propertyTimerDue)), 10, 64)
	return due, err == nil && (due >= p.readTime || r.QueueOffset >= p.enqueued)
}

// checkTimers warns about messages that wait in the 5.x timer, because only RocketMQ 5 delivers them. Nearly every 5.x
// store has timer files, so the files alone are not worth a warning.
func checkTimers(ctx context.Context, d *Dir, report func(Finding)) error {
	waiting, err := d.Waiting(ctx)
	if err == nil && waiting.Timers > 0 {
		report(Finding{
			Kind: TimersWaiting, Severity: Warning, File: timerWheelFile,
			Text: "the timer holds " + countText(int64(waiting.Timers), "undelivered message", "undelivered messages"),
		})
	}
	return err
}
