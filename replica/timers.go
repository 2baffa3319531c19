package replica

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/timerlog"
)

// timerCheckpoint returns how far the timer of a Java master has come, or zero if it has none.
func (m *master) timerCheckpoint(ctx context.Context) (timerlog.Checkpoint, error) {
	if !m.javaTimer {
		return timerlog.Checkpoint{}, nil
	}
	resp, err := m.call(ctx, remoting.GetTimerCheckpoint)
	if err != nil {
		return timerlog.Checkpoint{}, err
	}
	c, err := timerlog.DecodeCheckpoint(resp.Body)
	if err != nil {
		return c, fmt.Errorf("%w: the master's %s: %w", ErrInvalid, timerlog.CheckpointFile, err)
	}
	return c, nil
}

// saveTimers stores the master's progress in a copy whose timer queue ends at a queue offset.
//
// MasterQueueOffset stays 0, so that a Java broker on the copy reads the whole queue. The copy lacks the master's wheel, and
// that broker would otherwise lose every waiting message.
func (w *tableWriter) saveTimers(c timerlog.Checkpoint, end int64) error {
	if end = min(end, c.QueueOffset); end == 0 {
		return nil
	}
	return timerlog.WriteCheckpoint(w.fsys, timerlog.Checkpoint{ReadTime: c.ReadTime, QueueOffset: end})
}
