package mappedfile

import (
	"errors"
	"log/slog"
	"math"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// processPools count the handles of many budgets against the limits of a process.
type processPools struct{ mappings, files pool }

var thisProcess = processPools{files: pool{ofDescriptors: true}}

// FitBudget is [NewBudget] for a budget that also keeps to the process's limits. All such budgets together take at most half of
// the process's limits on file descriptors and mappings, and one may unmap the segments of another. The other files that are open
// through [OpenDir] count too.
//
// On Linux, queues with Options.Many go beyond the share of descriptors by closing the files that they have mapped. FitBudget logs
// when a limit is low. The logger may be nil.
func FitBudget(maxMapped int, logger *slog.Logger) *Budget {
	b := NewBudget(maxMapped)
	b.process = &thisProcess
	name, files, mappings := "", math.MaxInt32/2, math.MaxInt32/2
	for _, l := range osfs.ProcessLimits() {
		half := max(l.Most/2, 1)
		if half < files {
			files, name = half, l.Name
		}
		if l.OfMappings {
			mappings = half
		}
	}
	b.process.files.setMax(files)
	b.process.mappings.setMax(mappings)
	low := mappings < maxMapped || files < min(maxMapped, enoughFiles)
	b.logged.Store(low)
	if low && logger != nil {
		logger.Warn(fewerFiles, "limit", name, "files", files, "maxMapped", maxMapped)
	}
	return b
}

// lacking returns the pool whose segments must go after an error for which isShortage is true.
func (q *Queue) lacking(err error) *pool {
	b := q.opts.Budget
	switch {
	case b.process == nil || osDirOf(q.fsys, ".") == nil: // the limit of another file layer need not be the process's
		return &b.own
	case osfs.LacksFiles(err):
		return &b.process.files
	}
	return &b.process.mappings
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
		if !q.opts.Budget.logged.Swap(true) {
			q.opts.Logger.Warn(fewerFiles, "err", err)
		}
		if !q.lacking(err).shrink() {
			return err
		}
	}
}

// isShortage reports whether err means a lack of descriptors or mappings, which may pass.
func isShortage(err error) bool { return osfs.LacksFiles(err) || errors.Is(err, syscall.ENOMEM) }
