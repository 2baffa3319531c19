package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/draft"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

var (
	// ErrLoss reports that a repair would give up messages, and has no consent.
	ErrLoss = errors.New("messages would be lost")
	// ErrNoCure reports that the steps of a repair leave a store with the faults that it had.
	ErrNoCure = errors.New("no step of a repair helps")
)

// AllOptions configure [Repair.All].
type AllOptions struct {
	AcceptLoss bool
	// Recover opens the store on other files, skips damage, and closes it. It returns the messages that it has given up.
	// With lostHalves, the progress of transactions goes back to the first half message.
	Recover func(_ context.Context, _ mappedfile.FS, lostHalves bool) ([]recovery.Lost, error)
	// Scratch is an empty directory outside the store. Only a dry run needs it.
	Scratch   mappedfile.FS
	TieredDir string
	Rebuild   rebuild.Options // the dialect, the delay levels and the sizes
}

// All takes every action that a check of the store has found, and recovers the store. The steps run on a draft, and one journal then
// applies their result. So the store stays as it is after any error before the journal has begun.
//
// Found is the result of that check. All returns the loss even with an error, which may match [ErrLoss] or [ErrNoCure].
// A dry run needs no consent to the loss.
func (r *Repair) All(ctx context.Context, found *verdict.Examined, o AllOptions) (_ *Journal, _ verdict.Lost, err error) {
	w := &rehearsal{AllOptions: o, lost: verdict.Count(&found.Stats.Loss)}
	w.AcceptLoss = o.AcceptLoss || r.DryRun
	if err := r.checkFinished(); err != nil {
		return nil, w.lost, err
	}
	scratch := path.Join(derive.KeepDir(r.fsys), "draft.new") // on the journal's disk, so that new files need only a rename
	if !r.DryRun {
		remove, err := makeScratch(r.fsys, scratch)
		if err != nil {
			return nil, w.lost, err
		}
		defer remove()
		w.Scratch = derive.Sub(r.fsys, scratch)
	}
	w.draft = draft.New(r.fsys, w.Scratch)
	changes, err := w.run(ctx, found, path.Dir(scratch))
	if err := errors.Join(err, w.draft.Close()); err != nil {
		return nil, w.lost, err
	}
	p := &plan{Repair: r, lost: w.lost.Ranges, lostPrepared: w.lost.Prepared, takenBack: w.takenBack, actions: w.actions}
	for _, c := range slices.Backward(changes) { // the checkpoint and the abort file come last
		p.adopt(c, scratch)
	}
	j, err := p.run(ctx, "all", nextCheck)
	return j, w.lost, err
}

// makeScratch creates an empty folder, and returns the function that removes it again.
func makeScratch(fsys mappedfile.FS, dir string) (remove func(), _ error) {
	_, err := fsys.ReadDir(path.Dir(dir))
	makesParent := errors.Is(err, fs.ErrNotExist)
	if err := safefile.RemoveAll(fsys, dir); err != nil {
		return nil, err
	}
	return func() { // a leftover only costs space
		_ = safefile.RemoveAll(fsys, dir)
		if makesParent {
			_ = fsys.Remove(path.Dir(dir)) // unless it has a journal now
		}
	}, fsys.MkdirAll(dir, dirPerm)
}

// adopt adds the steps that make a change of a draft.
func (p *plan) adopt(c draft.Change, scratch string) {
	if c.Removes {
		p.steps = append(p.steps, Step{Op: Move, File: c.File})
	}
	if c.New != "" {
		p.steps = append(p.steps, Step{Op: Place, File: c.File, prepared: path.Join(scratch, c.New)})
	}
	for _, patch := range c.Patches {
		p.steps = append(p.steps, Step{Op: Patch, File: c.File, Offset: patch.Offset, Length: int64(len(patch.Bytes)), content: patch.Bytes})
	}
}

// rehearsal repairs a draft of a store.
type rehearsal struct {
	AllOptions
	draft *draft.FS

	lost      verdict.Lost
	takenBack []string
	actions   []string // what was done, in words
	journals  []string // the folders of the single repairs; the journal of the whole replaces them
	rebuilds  int
}

// maxRounds limits the rounds. A fault can hide another: the queues are judged only by a whole log, and compaction logs by both.
const maxRounds = 4

// run repairs and checks the draft in turns, as long as that helps. It returns the changes.
func (w *rehearsal) run(ctx context.Context, found *verdict.Examined, keepDir string) ([]draft.Change, error) {
	first := faultsOf(found)
	for round, seen := 0, []string{}; round < maxRounds && found.Wants(remedy.Action.Repairs); round++ {
		if slices.Contains(seen, faultsOf(found)) && w.rebuilds > 0 {
			break
		}
		err := w.round(ctx, found, slices.Contains(seen, faultsOf(found)))
		seen = append(seen, faultsOf(found))
		if err == nil {
			found, err = w.examine(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	mayLose := w.lost.Any() || len(w.lost.Unknown) > 0
	if mayLose && !w.AcceptLoss {
		return nil, ErrLoss
	}
	if faultsOf(found) == first {
		return nil, ErrNoCure
	}
	return w.draft.Changes(func(name string) bool {
		isScratch := strings.HasPrefix(name, keepDir+"/") && strings.HasSuffix(name, ".new")
		return name == recovery.LockFile || isScratch || slices.Contains(w.journals, name)
	})
}

// faultsOf returns a text that changes whenever a repair makes progress.
func faultsOf(x *verdict.Examined) string {
	var text strings.Builder
	for _, a := range slices.Sorted(maps.Keys(x.Needs)) {
		fmt.Fprintln(&text, a, len(x.Needs[a]), x.Needs[a][0])
	}
	return text.String()
}

// examine checks the draft. A step may have uncovered a loss, as a restored file of offsets does.
func (w *rehearsal) examine(ctx context.Context) (*verdict.Examined, error) {
	r, err := w.open()
	if err != nil {
		return nil, err
	}
	found, err := verdict.Examine(ctx, r.dir, check.Options{DelayLevels: w.Rebuild.DelayLevels})
	if err != nil {
		return nil, err
	}
	more := verdict.Count(&found.Stats.Loss)
	w.lost = w.lost.With(more.Ranges, more.Prepared)
	return found, found.Unread
}

// open returns a new repair of the draft, because a repair remembers what it has read.
func (w *rehearsal) open() (*Repair, error) {
	r, err := open(&Repair{fsys: w.draft}, false)
	if err == nil {
		r.dir.TieredDir = w.TieredDir
	}
	return r, err
}

// round takes the actions that a check has found, in their order, and ends with a recovery. If the same actions have failed before,
// it also rebuilds the derived files.
func (w *rehearsal) round(ctx context.Context, found *verdict.Examined, isRepeated bool) error {
	needs := func(actions ...remedy.Action) bool {
		return found.Wants(func(a remedy.Action) bool { return slices.Contains(actions, a) })
	}
	logIsWhole := !found.Wants(remedy.Action.Loses)
	rebuilds := needs(remedy.RebuildFirst) || needs(remedy.Rebuild) && logIsWhole || isRepeated
	for _, step := range []struct {
		applies bool
		action  string
		run     func(*Repair, context.Context) (*Journal, error)
	}{
		{needs(remedy.MoveAside), "move aside " + filesOf(found.Needs[remedy.MoveAside]), moveAside(found.Needs[remedy.MoveAside])},
		{needs(remedy.RestoreConfig), "restore " + filesOf(found.Needs[remedy.RestoreConfig]) + " from .bak; later changes are lost", (*Repair).RestoreConfig},
		{needs(remedy.FillGap), "give up the missing files of the log", fillGaps(found.Needs[remedy.FillGap])},
		{needs(remedy.FillGap, remedy.CopyOrSkip, remedy.SkipDamage), "skip the damage in the log", (*Repair).Skip},
		{rebuilds, rebuildAction, w.rebuildAll},
		{needs(remedy.RebuildCheckpoint) && logIsWhole, "rebuild the checkpoint", w.rebuilder(rebuild.Derived{Checkpoint: true})},
		{needs(remedy.RepairCompaction) && logIsWhole, "write the faulty compaction logs again", (*Repair).Compaction},
	} {
		if !step.applies {
			continue
		}
		if err := w.step(ctx, step.action, step.run); err != nil {
			return err
		}
	}
	return w.recover(ctx, rebuilds, needs(remedy.ReopenTransactions))
}

const rebuildAction = "rebuild the queues, the index and the other derived files"

// step runs a single repair on the draft.
func (w *rehearsal) step(ctx context.Context, action string, run func(*Repair, context.Context) (*Journal, error)) error {
	r, err := w.open()
	if err != nil {
		return err
	}
	j, err := run(r, ctx)
	if err != nil && !errors.Is(err, ErrNothing) && !errors.Is(err, ErrNoBackup) { // the next check reports what is left
		return err
	}
	if j == nil {
		return nil
	}
	w.did(action)
	w.journals = append(w.journals, j.Dir())
	w.takenBack = append(w.takenBack, j.TakenBack...)
	if j.Kind == "compaction" { // a check does not count these
		w.lost = w.lost.With(j.Lost, nil)
	}
	w.lost = w.lost.WithNextOf(j.Lost)
	return nil
}

func (w *rehearsal) did(action string) {
	w.actions = append(slices.DeleteFunc(w.actions, func(a string) bool { return a == action }), action)
}

// recover recovers the draft, unless this library cannot write such a store. Recovery refuses some faults of derived files.
func (w *rehearsal) recover(ctx context.Context, isRebuilt, lostHalves bool) error {
	id, err := derive.IdentifyModes(w.draft)
	if err != nil {
		return err
	}
	if isWritable := recovery.CheckWritable(id) == nil; !isWritable {
		return nil
	}
	lost, refusal := w.Recover(ctx, w.draft, lostHalves)
	if refusal != nil && !isRebuilt && w.step(ctx, rebuildAction, w.rebuildAll) == nil {
		lost, refusal = w.Recover(ctx, w.draft, lostHalves)
	}
	w.lost = w.lost.With(verdict.RangesOf(lost), nil) // no loss may stay unannounced, even if the check has missed it
	if lostHalves {
		w.did("work out again which transactions are open")
	}
	w.did("recover the store")
	return refusal
}

func (w *rehearsal) rebuildAll(r *Repair, ctx context.Context) (*Journal, error) { //nolint:revive // the shape of a method of Repair
	w.rebuilds++
	hasTable := r.dir.HasStateTable()
	return w.rebuilder(rebuild.Derived{Queues: true, Index: true, States: hasTable, Redo: hasTable, Timers: true})(r, ctx)
}

// rebuilder returns the repair that derives some files from the log, and swaps them in.
func (w *rehearsal) rebuilder(parts rebuild.Derived) func(*Repair, context.Context) (*Journal, error) {
	return func(r *Repair, ctx context.Context) (*Journal, error) {
		const dir = "rebuilt"
		remove, err := makeScratch(w.Scratch, dir)
		if err != nil {
			return nil, err
		}
		defer remove()
		made, o := unlockedFS{derive.Sub(w.Scratch, dir)}, w.Rebuild
		o.Derived = parts
		if _, err := rebuild.Run(ctx, r.dir, made, o, finding.Ignore); err != nil {
			return nil, err
		}
		return r.Swap(ctx, made)
	}
}

// unlockedFS is a folder that the lock of the repair covers. A store with several log directories can have only one lock.
type unlockedFS struct{ mappedfile.FS }

// Lock only creates the file.
func (u unlockedFS) Lock(name string) (io.Closer, error) {
	return u.OpenFile(name, os.O_RDWR|os.O_CREATE, filePerm)
}

func filesOf(all []finding.Finding) string {
	files := make([]string, len(all))
	for i, f := range all {
		files[i] = f.File
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(files))), ", ")
}

// moveAside returns the repair that moves the files of some findings into its journal.
func moveAside(all []finding.Finding) func(*Repair, context.Context) (*Journal, error) {
	return func(r *Repair, ctx context.Context) (*Journal, error) {
		p := &plan{Repair: r}
		for _, f := range all {
			p.moveAside(f.File, f.Text)
		}
		return p.run(ctx, "move", "")
	}
}

// maxGap is the largest number of missing segments that a repair replaces. More suggest a file with a wrong name.
const maxGap = 1000

// fillGaps returns the repair that puts an empty file in the place of each missing segment. [Repair.Skip] then pads it.
func fillGaps(gaps []finding.Finding) func(*Repair, context.Context) (*Journal, error) {
	return func(r *Repair, ctx context.Context) (*Journal, error) {
		p, err := r.planByLog(ctx)
		if err != nil {
			return nil, err
		}
		for _, gap := range gaps {
			size := cmp.Or(p.segmentSize, 1)
			if (gap.To-gap.From)/size > maxGap {
				return nil, fmt.Errorf("%s: more than %d files of the log are missing before it: check its name", gap.File, maxGap)
			}
			for at := (gap.From + size - 1) / size * size; at < gap.To; at += size {
				p.replace(path.Join(derive.CommitLogDir, mappedfile.SegmentName(at)), []byte{}, gap.Text)
			}
		}
		return p.run(ctx, "fill", "")
	}
}
