package inspect

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/systopic"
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
// timerProgress assumes that the timer ran until the time fallback.
func (d *Dir) timerProgress(fallback int64) (timerProgress, error) {
	const size = 24
	b, err := d.readPrefix(timerCheckpointFile, size)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if len(b) < size || mappedfile.AllZero(b[16:]) {
		return timerProgress{fallback, math.MaxInt64}, err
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
func checkTimers(ctx context.Context, d *Dir, log *checkedLog, report func(Finding)) error {
	progress, err := d.timerProgress(log.stats.LastStoreTime)
	if err != nil {
		return err
	}
	var waiting, lastDue int64
	for u, err := range d.Queues(ctx, QueueFilter{Topic: systopic.Timer}, func(Finding) {}) {
		if err != nil {
			return err
		}
		r, err := log.recordAt(u.PhysicalOffset)
		if err != nil {
			return err
		}
		if r == nil || u.IsFiller() || message.Lookup(r.Properties, propertyTimerRecall) != nil {
			continue
		}
		// POP consumption keeps its bookkeeping in the timer too, addressed to a system topic.
		if due, ok := progress.pending(r); ok && !bytes.HasPrefix(message.Lookup(r.Properties, message.PropertyRealTopic), []byte(systopic.SystemPrefix)) {
			waiting, lastDue = waiting+1, max(lastDue, due)
		}
	}
	if waiting > 0 { // an upper bound: it includes recalled messages and the copies made for long delays
		report(Finding{
			Kind: TimersWaiting, Severity: Warning, File: timerWheelFile,
			Text: fmt.Sprintf("the timer holds up to %s; the last is due at %s", countText(waiting, "undelivered message", "undelivered messages"), timeText(lastDue)),
		})
	}
	return nil
}
