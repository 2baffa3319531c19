package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/offsite"
)

// meter holds the figures of an uploader, and logs when they become a cause for worry.
type meter struct {
	logger *slog.Logger
	maxLag time.Duration

	mu               sync.Mutex
	uploaded, end    int64     // physical offsets
	complete         time.Time // the start of the last round that succeeded
	running          bool
	failures, missed int64
	failure          error  // of the last round
	gap              string // the last one
	damaged          string // about the first record that was uploaded with a wrong checksum
	noTiered         error  // of the last state
	notice           string // the last fork or damage
	noticed          time.Time
	waits            *watching // the last round did nothing else
	loss             string    // as of the last audit
	undeleted        bool      // the last deletion has failed
	unpruned         error
}

func (m *meter) update(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// measure begins a round. Its result ends it.
func (m *meter) measure() func(*error) {
	began := time.Now()
	m.update(func() { m.running = true })
	slow := time.AfterFunc(m.maxLag, func() { m.logger.Error("the backup is behind", "bytes", m.status().Behind) })
	return func(err *error) {
		slow.Stop()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.running = false
		waited := m.waits != nil
		m.waits, _ = errors.AsType[*watching](*err)
		switch {
		case errors.Is(*err, context.Canceled):
			return
		case m.waits != nil:
			if !waited {
				m.logger.Warn(m.waits.Error())
			}
			return
		case *err != nil:
			m.failures++
		default:
			m.complete = began
			if m.failure != nil || waited {
				m.logger.Info("the backup works again")
			}
		}
		m.failure = *err
	}
}

// reportDamagedRecord tells of the first such record only, because a bad disk may have many.
func (m *meter) reportDamagedRecord(physicalOffset int64) {
	text, isFirst := fmt.Sprintf("the record at offset %d was damaged before its upload; run storectl check on the store", physicalOffset), false
	m.update(func() { m.damaged, isFirst = cmp.Or(m.damaged, text), m.damaged == "" })
	if isFirst {
		m.logger.Error(text)
	}
}

func (m *meter) reportGap(from, to int64) {
	gap := fmt.Sprintf("the backup has a gap: the log from offset %d to %d was deleted before its upload", from, to)
	m.update(func() { m.gap, m.missed = gap, m.missed+to-from })
	m.logger.Error(gap)
}

// noticeLasts is how long a fork or damage stays a warning. A cut may be intended, and must not raise an alarm for good.
const noticeLasts = 24 * time.Hour

func (m *meter) reportNotice(text string) {
	m.update(func() { m.notice, m.noticed = text, time.Now() })
	m.logger.Warn(text)
}

// reportLoss sets or clears the warning about objects that cannot be sent again.
func (m *meter) reportLoss(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if text != "" && text != m.loss {
		m.logger.Error(text)
	}
	m.loss = text
}

// reportDeletion raises no warning. The backup is whole, and keys that cannot delete protect it from an intruder.
func (m *meter) reportDeletion(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && !m.undeleted {
		m.logger.Warn("replaced tail packs stay in the bucket until it is pruned", "err", err)
	}
	m.undeleted = err != nil
}

func (m *meter) reportPruning(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && m.unpruned == nil {
		m.logger.Error("the backup is not pruned", "err", err)
	}
	m.unpruned = err
}

func (m *meter) counters() offsite.Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	incomplete := m.missed > 0 || m.noTiered != nil || m.loss != "" || m.damaged != ""
	return offsite.Status{Uploaded: m.uploaded, Failures: m.failures, Missed: m.missed, Incomplete: incomplete}
}

func (m *meter) status() offsite.Status {
	s := m.counters()
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Behind = max(0, m.end-s.Uploaded)
	if m.running || m.failure != nil || m.waits != nil {
		s.Lag = time.Since(m.complete)
	}
	switch {
	case m.waits != nil:
		s.Warning = m.waits.Error()
	case m.failure != nil:
		s.Warning = fmt.Sprintf("the backup fails: %v", m.failure)
	case s.Lag >= m.maxLag:
		s.Warning = fmt.Sprintf("the backup is %v behind", s.Lag.Round(time.Second))
	case m.noTiered != nil:
		s.Warning = fmt.Sprintf("the backup lacks tiered storage: %v", m.noTiered)
	case time.Since(m.noticed) < noticeLasts:
		s.Warning = m.notice
	case m.gap != "":
		s.Warning = m.gap
	case m.loss != "":
		s.Warning = m.loss
	case m.damaged != "":
		s.Warning = m.damaged
	case m.unpruned != nil:
		s.Warning = fmt.Sprintf("the backup is not pruned: %v", m.unpruned)
	}
	return s
}
