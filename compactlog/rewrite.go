package compactlog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// output returns an empty log in the place where a round writes.
func (l *Log) output() *Log {
	root := path.Join(l.scratch, "round")
	return l.dir.newLog(l.name, path.Join(root, "log"), path.Join(root, "units"), root)
}

// Rewrite replaces the files that have a record below the queue offset before. The new ones hold the records that keep accepts,
// and covered becomes the result of [Log.Covered]. The newest file needs [Log.Seal] first.
//
// Reads and appends go on meanwhile. After an error or a crash the log has either the old files or the new ones.
func (l *Log) Rewrite(before, covered int64, keep func(*Entry) (bool, error)) error {
	var last File
	out := l.output()
	err := l.change(func() error {
		for _, p := range l.filled() {
			if p.First >= before {
				break
			}
			last = p.File
			if p == l.newest() && !p.closed {
				return fmt.Errorf("rewrite %s: the newest file is not sealed", l.logDir)
			}
		}
		return safefile.RemoveAll(l.dir.fsys, out.scratch)
	})
	if err != nil || last.Records == 0 {
		return err
	}
	scanErr := l.Scan(0, last.End, 0, func(e *Entry) (stays bool) {
		if stays, err = keep(e); stays && err == nil {
			err = out.append(e.Unit, e.Raw)
		}
		return err == nil
	})
	if err = cmp.Or(err, scanErr); err == nil {
		err = out.sync()
	}
	err = cmp.Or(err, out.Close())
	defer l.holdOpen(last.Start)()
	return l.change(func() error {
		if err == nil {
			err = l.swap(out, last, covered)
		}
		if l.failure != nil { // the plan may need the new files
			return err
		}
		return errors.Join(err, safefile.RemoveAll(l.dir.fsys, out.scratch))
	})
}

// holdOpen keeps the files up to a position open until release. Freeing their blocks is slow, and would prolong the swap.
func (l *Log) holdOpen(upTo int64) (release func()) {
	var held []mappedfile.File
	for _, p := range l.Files() {
		if p.Start > upTo || len(held) >= maxOpen || inuse.Pins(l.dir.fsys) {
			break
		}
		for _, name := range []string{p.Log, p.Units} {
			if f, err := l.dir.fsys.OpenFile(name, os.O_RDONLY, 0); err == nil {
				held = append(held, f)
			}
		}
	}
	return func() {
		for _, f := range held {
			_ = f.Close() // nothing was written
		}
	}
}

// swap puts the files of out in the place of all up to last.
func (l *Log) swap(out *Log, last File, covered int64) error {
	if err := l.sync(); err != nil {
		return err
	}
	i := slices.IndexFunc(l.pairs, func(p *pair) bool { return p.Start == last.Start && p.End == last.End })
	size := l.dir.sizes.Log
	p := plan{int64(len(out.pairs)) * size, last.Start + size, covered}
	if i < 0 || p.NewEnd > p.OldEnd {
		return fmt.Errorf("rewrite %s: the files have changed meanwhile", l.logDir)
	}
	if l.end() == last.End {
		p.Covered = min(covered, out.end())
	}
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkReplaceable(l.pairs[:i+1]); err != nil {
		return err
	}
	if l.failure = l.commitRound(text); l.failure != nil {
		return l.failure
	}
	for _, moved := range out.pairs {
		moved.Log, moved.Units = fileName(l.logDir, moved.Start), fileName(l.unitDir, moved.Start)
	}
	l.pairs = slices.Concat(out.pairs, l.pairs[i+1:])
	l.covered, l.synced, l.rewrites = p.Covered, l.end(), l.rewrites+1
	return nil
}

// commitRound writes the plan of a round, and then carries it out. The caller holds both locks.
func (l *Log) commitRound(plan []byte) error {
	if err := l.files.closeAll(); err != nil {
		return err
	}
	if err := l.create(path.Join(l.logDir, planFile), append(plan, '\n'), l.dir.sizes.Log); err != nil {
		return err
	}
	y, err := l.readLayout()
	if err != nil {
		return err
	}
	return l.settle(y)
}

// checkReplaceable fails if another program's reader would stop a swap halfway, which would fail the log until it is opened
// again. Renaming a file to its own name finds such a reader and changes nothing. The caller holds both locks.
func (l *Log) checkReplaceable(old []*pair) error {
	if !inuse.Pins(l.dir.fsys) {
		return nil
	}
	if l.failure = l.files.closeAll(); l.failure != nil {
		return l.failure
	}
	for _, p := range old {
		for _, name := range []string{p.Log, p.Units} {
			if err := volume.UnlessMissing(l.dir.fsys.Rename(name, name)); err != nil {
				return fmt.Errorf("cannot replace %s now; a later round tries again: %w", name, err)
			}
		}
	}
	return nil
}

// SetCovered sets the result of [Log.Covered]. Below it, each key must have at most one record with a body.
func (l *Log) SetCovered(end int64) error {
	return l.change(func() error {
		if err := l.sync(); err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.setCovered(min(end, l.end()))
	})
}

func (l *Log) setCovered(end int64) error {
	err := l.dir.setCovered(l.name, end)
	if err == nil {
		l.covered = end
	}
	return err
}

// Truncate durably removes the records from a queue offset on. A read-only log only hides them.
func (l *Log) Truncate(at int64) error {
	if l.dir.readOnly {
		return l.exclusively(func() error {
			end, err := l.endBelow(at)
			l.limit, l.covered = min(l.limit, end), min(l.covered, end)
			return err
		})
	}
	return l.change(func() error {
		if err := l.sync(); err != nil || at >= l.end() {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.rewrites++
		if err := l.setCovered(min(l.covered, at)); err != nil {
			return err
		}
		if l.failure = l.cut(at); l.failure != nil {
			return l.failure
		}
		return l.setCovered(min(l.covered, l.end()))
	})
}

// endBelow returns the queue offset after the last record below one. A log must not end in a gap, where readers would find nothing.
func (l *Log) endBelow(at int64) (int64, error) {
	if at >= l.end() {
		return at, nil
	}
	for _, p := range slices.Backward(l.filled()) {
		if p.First >= at {
			continue
		}
		units, err := l.readBlock(p, p.blockOf(at-1), make([]byte, blockUnits*UnitSize))
		if err != nil {
			return at, err
		}
		last, _ := DecodeUnit(units[bytesBelow(units, at)-UnitSize:])
		return last.QueueOffset + 1, nil
	}
	return 0, nil
}

// cut removes the records from a queue offset on, newest first. The caller holds both locks.
func (l *Log) cut(at int64) error {
	p := l.newest()
	for ; p != nil; p = l.newest() {
		if p.Records > 0 && p.First < at { // some of its records stay
			break
		}
		l.pairs = l.pairs[:len(l.pairs)-1]
		if err := l.removePair(p); err != nil {
			return err
		}
	}
	if p == nil {
		l.synced = 0
		return nil
	}
	i := p.blockOf(at - 1)
	units, err := l.readBlock(p, i, make([]byte, blockUnits*UnitSize))
	if err != nil {
		l.failure = err
		return err
	}
	p.blocks, p.Records = p.blocks[:i], i*blockUnits
	p.add(units[:bytesBelow(units, at)])
	l.synced = l.end()
	return l.clearRest(p)
}

// clearRest durably clears all that follows the last record of a pair. It also cleans up after a failed write, so it tries both files.
func (l *Log) clearRest(p *pair) error {
	p.Full = false
	return errors.Join(l.files.zeroFrom(p.Units, int64(p.Records)*UnitSize), l.files.zeroFrom(p.Log, p.Bytes))
}

// removePair closes and removes a pair. A failed close does not matter to files that go. The caller holds both locks.
func (l *Log) removePair(p *pair) error { return errors.Join(l.files.closeAll(), l.unlink(p)) }

// unlink removes the queue file first, because a queue file alone stands for lost records.
func (l *Log) unlink(p *pair) error {
	if err := safefile.Remove(l.dir.fsys, p.Units); err != nil {
		return err
	}
	return safefile.Remove(l.dir.fsys, p.Log)
}

// Remove durably removes the files whose records all lie below a queue offset, oldest first. That needs no room on the disk.
// With the last file go the queue's folders and its position. The log stays usable.
func (l *Log) Remove(before int64) error {
	return l.change(func() error { return l.remove(before) })
}

// Discard is [Log.Remove] of all files, for a topic that is no longer compacted. RocketMQ can then start after each step.
func (l *Log) Discard() error {
	return l.change(func() error {
		if err := l.flush(); err != nil {
			return err
		}
		if len(l.pairs) > 0 {
			l.mu.Lock()
			l.hideUnits()
			l.mu.Unlock()
		}
		return l.remove(math.MaxInt64)
	})
}

// hideUnits moves the folder of the queue files away. RocketMQ passes over a queue without it, but refuses one that lacks a
// single file. A full disk may prevent the move, and the removal must go on all the same. The caller holds both locks.
func (l *Log) hideUnits() {
	fsys, aside := l.dir.fsys, path.Join(l.scratch, "removed")
	if l.files.closeAll() != nil {
		return
	}
	if safefile.RemoveAll(fsys, aside) != nil {
		return
	}
	if safefile.MakeDirs(fsys, dirPerm, l.scratch) != nil {
		return
	}
	if fsys.Rename(l.unitDir, aside) != nil {
		return
	}
	l.hasFolders = false
	_ = fsys.SyncDir(path.Dir(l.unitDir)) // each removal of a queue file is synced too
	for _, p := range l.pairs {
		p.Units = fileName(aside, p.Start)
	}
}

func (l *Log) remove(before int64) error {
	if err := l.flush(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for ; len(l.pairs) > 0; l.pairs = l.pairs[1:] {
		if l.pairs[0].End > before {
			return nil
		}
		if l.failure = l.removePair(l.pairs[0]); l.failure != nil {
			return l.failure
		}
		l.rewrites++
	}
	l.synced, l.hasFolders = 0, false
	l.failure = l.setCovered(0) // this needs room, so the folders go even if it fails
	for _, root := range []string{OwnRoot, UnitRoot, LogRoot} {
		l.failure = errors.Join(l.failure, safefile.RemoveAll(l.dir.fsys, path.Join(root, l.name.String())))
		_ = safefile.Remove(l.dir.fsys, path.Join(root, l.name.Topic)) // other queues may remain
	}
	return l.failure
}
