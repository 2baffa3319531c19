package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

var (
	// ErrUnfinished reports an interrupted repair or undo. Call [Repair.Finish] or [Repair.Undo] first.
	ErrUnfinished = errors.New("an earlier repair is not finished: finish or undo it first")
	// ErrNothing reports that there is nothing to repair, finish or undo.
	ErrNothing = errors.New("nothing to do")
	// ErrNoBackup reports a damaged config file without a good .bak.
	ErrNoBackup = errors.New("damaged, and no good .bak to restore it from")
)

// Repair is a store directory opened for repairs. It holds the writer's lock and is not safe for concurrent use.
type Repair struct {
	fsys mappedfile.FS
	dir  *read.Dir
	lock io.Closer
	// DryRun makes repairs return their steps without applying them.
	DryRun bool
	// Force allows Undo after the store has changed. Queues, index and transactions must then be rebuilt.
	Force bool
	// Reuse makes Cut move the groups back to the new ends of their queues, as a replica needs. By default, the queue offsets that
	// groups have read are not used again.
	Reuse bool
	dry   bool // opened by OpenDry
}

var errDry = errors.New("opened for a dry run only")

// Open locks a store for repairs. The error matches [mappedfile.ErrLocked] if another writer holds the lock, and
// [read.ErrNoStore] if there is no store. RocketMQ 3.1 takes no lock: see [CheckUnused].
func Open(fsys mappedfile.FS) (*Repair, error) { return open(&Repair{fsys: fsys}, true) }

// OpenDry is like [Open] but changes nothing, and creates no lock file. Every repair is a dry run; Finish and Undo
// fail.
func OpenDry(fsys mappedfile.FS) (*Repair, error) {
	hasLock, err := safefile.Exists(fsys, recovery.LockFile)
	if err != nil {
		return nil, err
	}
	return open(&Repair{fsys: fsys, DryRun: true, dry: true}, hasLock)
}

// open opens the directory of r, and takes the writer's lock if asked to.
func open(r *Repair, lock bool) (_ *Repair, err error) {
	r.dir, err = read.Open(readfs.Of(r.fsys))
	if err == nil && lock {
		r.lock, err = r.fsys.Lock(recovery.LockFile)
	}
	if err != nil {
		return nil, err
	}
	r.dir.InUse = func() bool { return false }
	return r, nil
}

// Close releases the lock.
func (r *Repair) Close() error {
	if r.lock == nil {
		return nil
	}
	err := r.lock.Close()
	r.lock = nil
	return err
}

// Journals returns the journals of all repairs of the store, oldest first.
func (r *Repair) Journals() ([]*Journal, error) {
	all, _, err := readJournals(r.fsys)
	return all, err
}

// checkPlain refuses a DLedger log and RocksDB queues, which the steps of a repair would corrupt.
func (r *Repair) checkPlain() error {
	id, err := derive.IdentifyModes(r.fsys)
	if err != nil {
		return err
	}
	id.RocksDBConfig, id.BatchQueues = "", false // only a recovery needs these
	return recovery.CheckWritable(id)
}

// checkLog is checkPlain for the repairs that go by the log. It also refuses a store whose log is missing, where they
// would give up every message.
func (r *Repair) checkLog(ctx context.Context) error {
	if err := r.checkPlain(); err != nil {
		return err
	}
	if f, missing := r.dir.MissingLog(ctx); missing {
		hint := derive.MisplacedLogHint(r.fsys, derive.AddLog, remedy.Textf("; if it is in another directory, name that with %v", remedy.LogDirs))
		return remedy.Errorf("%s: the log is missing, but other files refer to its records%v; if it is gone for good, run %v",
			f.File, hint, remedy.Run("recover", "--start-anew"))
	}
	return r.checkTopics(ctx)
}

// planByLog begins the plan of a repair that goes by the log.
func (r *Repair) planByLog(ctx context.Context) (*plan, error) {
	if err := r.checkLog(ctx); err != nil {
		return nil, err
	}
	segs, size, err := r.dir.Segments(finding.Ignore)
	return &plan{Repair: r, segs: segs, segmentSize: size}, err
}

// checkFinished returns an error that matches ErrUnfinished after an interrupted repair.
func (r *Repair) checkFinished() error {
	all, _, err := readJournals(r.fsys)
	for _, j := range all {
		if j.State == Begun || j.State == Undoing {
			return fmt.Errorf("%s: %w", j.Dir(), ErrUnfinished)
		}
	}
	return err
}

// run journals and applies the steps, unless the planning has failed. It returns ErrUnfinished after an interrupted repair,
// and ErrNothing without steps.
func (p *plan) run(ctx context.Context, kind, next string) (*Journal, error) {
	if p.err != nil {
		return nil, p.err
	}
	r, steps := p.Repair, p.steps
	if err := r.checkFinished(); err != nil {
		return nil, err
	}
	_, number, err := readJournals(r.fsys)
	if err != nil {
		return nil, err
	}
	if len(steps) == 0 {
		return nil, ErrNothing
	}
	newFolders, err := checkObstacles(r.fsys, steps)
	if err != nil {
		return nil, err
	}
	j := &Journal{Number: number, Kind: kind, Steps: steps, Lost: p.lost, LostPrepared: p.lostPrepared, TakenBack: p.takenBack, Gone: p.gone, Next: next}
	j.Actions, j.NewFolders, j.Checked = p.actions, newFolders, p.checked
	j.LogEnd, j.keepDir = p.logEnd, derive.KeepDir(r.fsys)
	if r.DryRun || r.dry {
		return j, nil
	}
	if err := j.begin(ctx, r.fsys); err != nil {
		return nil, err
	}
	return j, j.applyAll(r.fsys)
}

// Finish completes an interrupted repair or undo. It returns [ErrNothing] if there is none. If the store was
// written since the interruption, the error matches [ErrOpened].
func (r *Repair) Finish() (*Journal, error) {
	if r.dry {
		return nil, errDry
	}
	all, _, err := readJournals(r.fsys)
	if err != nil {
		return nil, err
	}
	for _, j := range all {
		if j.State != Begun && j.State != Undoing {
			continue
		}
		if err := j.checkNotOvertaken(r.fsys); err != nil {
			return nil, err
		}
		if j.State == Undoing {
			return j, j.undo(r.fsys, r.Force)
		}
		return j, j.applyAll(r.fsys)
	}
	return nil, ErrNothing
}

// Undo reverts the newest repair that is not undone yet, even an interrupted one. It returns [ErrNothing] if there
// is none. If the store has changed since and Force is not set, the error matches [ErrOpened].
func (r *Repair) Undo() (*Journal, error) {
	if r.dry {
		return nil, errDry
	}
	all, _, err := readJournals(r.fsys)
	if err != nil {
		return nil, err
	}
	for _, j := range slices.Backward(all) {
		if j.State == Undone {
			continue
		}
		if err := j.checkUnchanged(r.fsys); errors.Is(err, ErrOpened) && r.Force {
			if err := j.moveNewerFiles(r.fsys); err != nil {
				return nil, err
			}
		} else if err != nil {
			return nil, err
		}
		return j, j.undo(r.fsys, r.Force)
	}
	return nil, ErrNothing
}
