package mappedfile

import (
	"errors"
	"log/slog"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// FitBudget returns a budget of maxMapped segments, capped at half of the process's limits on file descriptors and
// mappings. On Linux, queues with Options.Many go beyond the cap on descriptors by closing the files that they have
// mapped. FitBudget logs when a limit is low. The logger may be nil.
func FitBudget(maxMapped int, logger *slog.Logger) *Budget {
	b := NewBudget(maxMapped)
	name, mappings := "", b.max
	for _, l := range osfs.ProcessLimits() {
		half := max(l.Most/2, 1)
		if half < b.max {
			b.max, name = half, l.Name
		}
		if l.OfMappings {
			mappings = min(mappings, half)
		}
	}
	if mappings > b.max {
		b.detached = NewBudget(mappings - b.max)
	}
	if b.logged = mappings < maxMapped || b.max < min(maxMapped, enoughFiles); b.logged && logger != nil {
		logger.Warn(fewerFiles, "limit", name, "files", b.max, "maxMapped", maxMapped)
	}
	return b
}

// enoughFiles is a number of open files that is not worth a warning: it holds a log of 2 TB.
const enoughFiles = 2048

const fewerFiles = "fewer files stay open than MaxMapped allows, because of a limit of the process; with many queues this is slower"

// withFiles retries f with fewer mapped segments while it fails for lack of descriptors or mappings. When f fails, it must
// undo its own work.
func (q *Queue) withFiles(f func() error) error {
	for {
		err := f()
		if q.opts.Budget == nil || !isShortage(err) {
			return err
		}
		freed, first := q.opts.Budget.shrink()
		if detached := q.opts.Budget.detached; detached != nil && !osfs.LacksFiles(err) {
			more, _ := detached.shrink()
			freed = freed || more
		}
		if first {
			q.opts.Logger.Warn(fewerFiles, "err", err)
		}
		if !freed {
			return err
		}
	}
}

// isShortage reports whether err means a lack of descriptors or mappings, which may pass.
func isShortage(err error) bool { return osfs.LacksFiles(err) || errors.Is(err, syscall.ENOMEM) }
