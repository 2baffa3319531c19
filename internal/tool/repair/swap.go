package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Swap replaces the store's files with those that [rebuild.Run] wrote to made, which is only read. It
// replaces each structure that made contains: queues, index, state table, redo log, timer files, checkpoint. A partial rebuild
// replaces only its topic, queue or range. Sound queues whose messages have all expired stay, and every queue keeps its end. An interrupted rebuild
// is refused with [rebuild.ErrInterrupted].
func (r *Repair) Swap(ctx context.Context, made mappedfile.FS) (*Journal, error) {
	if err := r.checkPlain(); err != nil {
		return nil, err
	}
	p := &plan{Repair: r}
	part, err := rebuild.ReadPart(readfs.Of(made))
	if err != nil {
		return nil, err
	}
	if err := r.checkFolders(made); err != nil {
		return nil, err
	}
	if part.To > 0 || part.From > 0 {
		if err := p.patchQueues(ctx, made, part); err != nil {
			return nil, err
		}
		return p.run(ctx, "swap", nextCheck)
	}
	trees := []string{recovery.QueueDir, recovery.IndexDir, derive.StateTableDir, derive.RedoLogDir}
	if part.Topic != "" {
		trees = []string{part.Tree()}
	}
	for _, tree := range trees {
		fresh, err := listFiles(made, tree)
		if err != nil {
			return nil, err
		}
		if len(fresh) == 0 {
			continue
		}
		old, err := listFiles(r.fsys, tree)
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(tree, recovery.QueueDir) {
			p.swapFiles(made, old, fresh)
		} else if err := p.swapQueues(ctx, made, part, old, fresh); err != nil {
			return nil, fmt.Errorf("%w; nothing was changed", err)
		}
	}
	if there, err := safefile.Exists(made, derive.CheckpointFile); err != nil {
		return nil, err
	} else if there {
		p.moveAside(derive.CheckpointFile, "rebuilt")
		p.place(made, derive.CheckpointFile, derive.CheckpointFile, "rebuilt")
	}
	outdated, err := p.swapTimers(made)
	p.dropTimerCache()
	if err != nil || p.err != nil {
		return nil, errors.Join(err, p.err)
	}
	const kept = "the timer files were kept, because the timer has run since the rebuild"
	switch {
	case outdated && len(p.steps) == 0:
		return nil, errors.New(kept + ": rebuild them again")
	case outdated:
		return p.run(ctx, "swap", nextCheck+"; "+kept)
	}
	return p.run(ctx, "swap", nextCheck)
}

const nextCheck = `run "storectl check DIR"`

// swapFiles adds the steps that replace files of the store with rebuilt ones.
func (p *plan) swapFiles(made mappedfile.FS, old, fresh []string) {
	for _, name := range old {
		p.steps = append(p.steps, Step{Op: Move, File: name, Why: "rebuilt"})
	}
	for _, name := range fresh {
		p.place(made, name, name, "rebuilt")
	}
}

// queueSwap compares the store's queues with the rebuilt ones.
type queueSwap struct {
	*plan
	rebuilt *read.Dir
	filter  read.QueueFilter // the queues that were rebuilt
}

// swapQueues is swapFiles for queues. It also lists the lost messages and keeps the ends.
func (p *plan) swapQueues(ctx context.Context, made mappedfile.FS, part rebuild.RebuiltPart, old, fresh []string) error {
	segs, _, logErr := p.dir.Segments(finding.Ignore)
	size, sizeErr := sizeOf(made, fresh[0])
	rebuilt, err := read.Open(readfs.Of(made))
	if err := errors.Join(logErr, sizeErr, err); err != nil {
		return err
	}
	p.segs = segs
	s := &queueSwap{p, rebuilt, read.QueueFilter{Topic: part.Topic, Queue: part.Queue}}
	emptied := s.emptiedQueues(ctx, old, size)
	stays := func(name string) bool { return emptied[path.Dir(name)] }
	p.swapFiles(made, slices.DeleteFunc(old, stays), slices.DeleteFunc(fresh, stays))
	if len(p.steps) == 0 {
		return nil
	}
	if err := s.findLost(ctx); err != nil {
		return err
	}
	p.signLostJobs(false)
	return s.keepEnds(ctx)
}

// emptiedQueues returns the folders of the sound queues whose messages have all expired. The log cannot rebuild their
// units. size is that of the rebuilt files.
func (s *queueSwap) emptiedQueues(ctx context.Context, old []string, size int64) map[string]bool {
	if len(s.segs) == 0 || s.segs[0].Start == 0 {
		return nil
	}
	emptied := make(map[string]bool)
	for _, name := range old {
		parts := strings.Split(name, "/")
		if _, seen := emptied[path.Dir(name)]; seen || len(parts) != 4 {
			continue
		}
		id, idErr := strconv.ParseInt(parts[2], 10, 32)
		have, err := sizeOf(s.fsys, name)
		s.err = errors.Join(s.err, err)
		queue := read.QueueFilter{Topic: parts[1], Queue: new(int32(id))}
		emptied[path.Dir(name)] = idErr == nil && have == size && !s.hasMessage(ctx, s.rebuilt, queue, s.segs[0].Start) && s.endsBefore(ctx, queue, s.segs[0].Start)
	}
	return emptied
}

// hasMessage reports whether a queue has a message at or after a physical offset.
func (p *plan) hasMessage(ctx context.Context, d *read.Dir, queue read.QueueFilter, physical int64) bool {
	for u, err := range d.Queues(ctx, queue, finding.Ignore) {
		p.err = errors.Join(p.err, err)
		if !u.IsFiller() && u.PhysicalOffset >= physical {
			return true
		}
	}
	return false
}

// endsBefore reports whether a queue of the store is sound, and its last unit points before a physical offset. A queue
// that a cut has emptied counts too, because the name of its file still shows its end.
func (p *plan) endsBefore(ctx context.Context, queue read.QueueFilter, physical int64) bool {
	sound, empty, last := true, true, consumequeue.Filler()
	for u, err := range p.dir.Queues(ctx, queue, func(finding.Finding) { sound = false }) {
		p.err = errors.Join(p.err, err)
		empty, last = false, u.Unit
	}
	if !sound {
		return false
	}
	pointsBefore := last != consumequeue.Filler() && last.Valid() && last.PhysicalOffset < physical
	return empty || pointsBefore
}

// findLost lists the messages that have a unit in the store but not in the rebuilt queues, except for expired ones. It
// ignores stale units at a queue's end, and what it cannot read of the store's queues, because a swap is the remedy for those.
func (s *queueSwap) findLost(ctx context.Context) error {
	var last, have read.QueueUnit
	var next func() (read.QueueUnit, error, bool)
	more, stop := false, func() {}
	defer func() { stop() }()
	for u, err := range s.dir.Queues(ctx, s.filter, finding.Ignore) {
		expired := len(s.segs) > 0 && u.PhysicalOffset < s.segs[0].Start
		if err != nil || u.IsFiller() || u.Batch != nil || expired {
			continue
		}
		if queueOf(u) != queueOf(last) {
			stop()
			id := u.QueueID
			next, stop = iter.Pull2(s.rebuilt.Queues(ctx, read.QueueFilter{Topic: u.Topic, Queue: &id}, finding.Ignore))
			have, more = read.QueueUnit{Index: -1}, true
		}
		last = u
		for more && (have.Index < u.Index || have.IsFiller()) { // find the next rebuilt message
			if have, err, more = next(); err != nil {
				return err
			}
		}
		kept := more && have.PhysicalOffset == u.PhysicalOffset
		lost := more && have.Index > u.Index // the rebuilt queue skips its offset
		if !lost && !kept {
			lost = s.isLeftOut(u, !more)
		}
		if lost {
			s.trackLost(u)
			s.lost[len(s.lost)-1].NextReadable = max(have.Index, u.Index+1)
		}
	}
	return ctx.Err()
}

// isLeftOut reports whether the rebuild has left out the record of a unit. Either another record has taken its queue offset,
// or it is damaged and the unit lies past the end of the rebuilt queue.
func (s *queueSwap) isLeftOut(u read.QueueUnit, pastEnd bool) bool {
	r, ok, err := s.dir.RecordAt(u.PhysicalOffset, finding.Ignore)
	if !ok || err != nil || r.Size != u.Size {
		return false
	}
	if r.Damaged != "" {
		return pastEnd
	}
	if string(r.Topic) != u.Topic || r.QueueID != u.QueueID {
		return false
	}
	other, ok, err := s.rebuilt.UnitAt(u.Topic, u.QueueID, r.QueueOffset)
	return ok && err == nil && other.Valid() && other.PhysicalOffset != u.PhysicalOffset
}

// listFiles lists the regular files below a folder. A missing folder is empty.
func listFiles(fsys mappedfile.FS, dir string) ([]string, error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		switch {
		case e.IsDir():
			below, err := listFiles(fsys, name)
			if err != nil {
				return nil, err
			}
			names = append(names, below...)
		case e.Type().IsRegular() && !strings.HasPrefix(e.Name(), "."):
			names = append(names, name)
		}
	}
	return names, nil
}

// patchQueues writes the units of a rebuilt log range into the queues. It copies missing queue files whole.
func (p *plan) patchQueues(ctx context.Context, made mappedfile.FS, part rebuild.RebuiltPart) error {
	dir, err := read.Open(readfs.Of(made))
	if err != nil {
		return err
	}
	var unit [consumequeue.UnitSize]byte
	placed, begun := "", ""
	for u, err := range dir.Queues(ctx, read.QueueFilter{}, finding.Ignore) {
		if err != nil {
			return err
		}
		if !u.IsFiller() {
			begun = path.Dir(u.File)
		}
		// The fillers before a queue's first message stand for the messages before the range.
		if path.Dir(u.File) != begun || u.Batch != nil || u.PhysicalOffset < part.From || u.File == placed {
			continue
		}
		size, err := sizeOf(p.fsys, u.File)
		if err != nil {
			return err
		}
		if size < u.Offset+consumequeue.UnitSize {
			placed = u.File
			p.moveAside(u.File, "too short")
			p.place(made, u.File, u.File, "rebuilt")
			continue
		}
		p.patch(u.File, u.Offset, u.AppendTo(unit[:0]), "rebuilt")
	}
	p.dropTimerCache()
	return ctx.Err()
}

// patch adds new bytes for a file to the plan. Consecutive ranges share a step.
func (p *plan) patch(file string, offset int64, b []byte, why string) {
	if n := len(p.steps); n > 0 {
		s := &p.steps[n-1]
		if s.Op == Patch && s.File == file && s.Offset+s.Length == offset && s.Length < fillPart {
			s.content = append(s.content, b...)
			s.Length += int64(len(b))
			return
		}
	}
	p.steps = append(p.steps, Step{Op: Patch, File: file, Offset: offset, Length: int64(len(b)), content: slices.Clone(b), Why: why})
}

// sizeOf returns the length of a file, or 0 if it is missing.
func sizeOf(fsys mappedfile.FS, name string) (int64, error) {
	size, err := safefile.Size(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return size, err
}
