package compactlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// blockUnits is how many units are read together.
const blockUnits = 64

// block is what memory holds of some units. So a search needs one read, and later damage cannot mislead it.
type block struct {
	first  int64 // queue offset
	newest int64 // the highest store time; the last one may be wrong
	sum    uint32
}

// pair is a log file with its queue file.
type pair struct {
	File
	blocks  []block
	rebuilt []byte // the units, if the queue file could not be repaired
	closed  bool   // the next record begins a new pair
}

// add takes in sound units that follow the present ones.
func (p *pair) add(units []byte) {
	for len(units) > 0 {
		n := min(len(units), (blockUnits-p.Records%blockUnits)*UnitSize)
		first, _ := DecodeUnit(units)
		last, _ := DecodeUnit(units[n-UnitSize:])
		if p.Records%blockUnits == 0 {
			p.blocks = append(p.blocks, block{first: first.QueueOffset})
		}
		b := &p.blocks[len(p.blocks)-1]
		for at := 0; at < n; at += UnitSize {
			u, _ := DecodeUnit(units[at:])
			b.newest = max(b.newest, u.StoreTime)
		}
		b.sum = crc32.Update(b.sum, crc32.IEEETable, units[:n])
		p.First, p.End, p.Bytes = p.blocks[0].first, last.QueueOffset+1, last.Position+int64(last.Size)-p.Start
		p.Records, units = p.Records+n/UnitSize, units[n:]
	}
}

// loadTries limits how often a reader starts again, because a writer has replaced the files meanwhile.
const loadTries = 50

// load reads the files, and repairs them unless the log is read-only. The caller holds both locks.
func (l *Log) load() error {
	for try := 1; ; try++ {
		l.notices, l.pending = nil, pending{}
		y, err := l.readLayout()
		if err = cmp.Or(err, l.files.closeAll()); err == nil {
			err = l.loadLayout(y)
		}
		l.stamp = y.stamp()
		if !l.dir.readOnly || !l.isStale() {
			l.failure = err
			return err
		}
		if try == loadTries {
			l.failure = fmt.Errorf("%s: rounds replace the files faster than they can be read; try again, or stop the store", l.logDir)
			return l.failure
		}
	}
}

// isStale reports whether another process has replaced files.
func (l *Log) isStale() bool {
	y, _ := l.readLayout()
	return y.stamp() != l.stamp
}

func (l *Log) notice(file string, loss bool, format string, args ...any) {
	l.notices = append(l.notices, Notice{file, fmt.Sprintf(format, args...), loss})
}

func (l *Log) loadLayout(y *layout) (err error) {
	if y.plan != nil || y.theirs {
		l.notice(l.logDir, false, "a round was interrupted")
	}
	if l.dir.readOnly {
		_, err = l.dir.loadPositions()
	} else if y.plan != nil || y.logFiles.output != nil || y.theirs {
		err = l.settle(y)
	}
	if err != nil {
		return err
	}
	if err := l.loadPairs(y); err != nil {
		return err
	}
	l.covered = l.dir.Covered(l.name)
	if y.plan != nil {
		l.covered = y.plan.Covered
	}
	l.covered = min(l.covered, l.end())
	if l.dir.readOnly {
		return nil
	}
	if p := l.newest(); p != nil { // a torn write
		if err := l.clearRest(p); err != nil {
			return err
		}
	}
	// A killed or failed writer may have added or removed files.
	for _, dir := range []string{l.logDir, l.unitDir} {
		if err := volume.UnlessMissing(l.dir.fsys.SyncDir(dir)); err != nil {
			return err
		}
	}
	l.synced = l.end()
	return l.dir.setCovered(l.name, l.covered)
}

func (l *Log) loadPairs(y *layout) error {
	all := maps.Clone(y.units)
	maps.Copy(all, y.logs)
	var pairs []*pair
	var units []byte
	before, starts := new(pair), all.starts()
	for i, start := range starts {
		p, noticed := l.newPair(start), len(l.notices)
		err := l.loadPair(p, y, i == len(starts)-1, &units)
		if err == nil && p.Records > 0 && p.First < before.End && y.logs[start].length > 0 { // the first unit may be damaged
			delete(y.units, start)
			p = l.newPair(start)
			err = l.loadPair(p, y, i == len(starts)-1, &units)
		}
		switch {
		case err != nil:
			return err
		case p.Records == 0:
			continue
		case p.First < before.End && y.logs[start].path == "" && p.End <= max(before.End, l.dir.Covered(l.name)):
			l.notices = l.notices[:noticed]
			if err := l.dropForgotten(p); err != nil {
				return err
			}
			continue
		case p.First < before.End:
			return &mappedfile.CorruptError{File: p.Log, Err: fmt.Errorf("begins at queue offset %d, but %s reaches %d; move the wrong pair of files away",
				p.First, before.Log, before.End-1)}
		case before.Full && start > before.Start+l.dir.sizes.Log && p.First > before.End:
			l.notice(fileName(l.logDir, before.Start+l.dir.sizes.Log), true, "missing, with the queue offsets %d to %d", before.End, p.First-1)
		}
		pairs, before = append(pairs, p), p
	}
	l.pairs = pairs
	return nil
}

// dropForgotten removes a queue file whose log file a round has replaced. RocketMQ loses track of one that it begins during a swap.
func (l *Log) dropForgotten(p *pair) error {
	l.notice(p.Units, false, "left behind by a round; the earlier files have its messages")
	if l.dir.readOnly {
		return nil
	}
	return l.removePair(p)
}

// loadPair fills p. units is its buffer.
func (l *Log) loadPair(p *pair, y *layout, newest bool, units *[]byte) (err error) {
	sizes, log, queue := l.dir.sizes, y.logs[p.Start], y.units[p.Start]
	p.Log, p.Units = cmp.Or(log.path, p.Log), cmp.Or(queue.path, p.Units)
	sound := queue.length == sizes.Units
	*units = (*units)[:0]
	if queue.path != "" {
		endsWell, err := l.readUnits(p, units)
		if err != nil {
			return err
		}
		sound = sound && endsWell
	}
	changed, torn, err := l.completeUnits(p, log.length, sound, units)
	if err != nil {
		return err
	}
	p.add(*units)
	damaged := torn && !newest // a power cut can tear only the newest pair
	if damaged {
		l.notice(p.Log, true, "unreadable from byte %d on", p.Bytes)
	}
	keepsEmpty := l.dir.readOnly || damaged
	switch {
	case p.Records == 0 && keepsEmpty:
		return nil
	case p.Records == 0:
		return l.removePair(p)
	case log.length != sizes.Log:
		p.closed = true
		l.notice(p.Log, true, "has %d bytes, want %d, with the queue offsets %d to %d", log.length, sizes.Log, p.First, p.End-1)
	}
	if sound && !changed {
		return nil
	}
	begun := newest && queue.path == "" && p.Records == 1
	unitsLag := sound && newest // a record is written before its unit
	if !y.theirs && !begun && !unitsLag {
		l.notice(p.Units, false, "missing or damaged; its units come from the log file")
	}
	if l.dir.readOnly || l.writeUnits(p, *units) != nil { // a full disk must open too
		p.rebuilt, p.closed = slices.Clone(*units), true
	}
	return nil
}

// writeUnits replaces the queue file of a pair. The caller holds both locks.
func (l *Log) writeUnits(p *pair, units []byte) error {
	units = units[:p.Records*UnitSize]
	if p.Full {
		units = slices.Concat(units, endUnit())
	}
	if err := l.files.closeAll(); err != nil {
		return err
	}
	return l.create(p.Units, units, l.dir.sizes.Units)
}

// SaveUnits writes the queue files that opening has rebuilt, but could not save. RocketMQ needs them. [Log.Sync] tries that too,
// and ignores a failure.
func (l *Log) SaveUnits() error { return l.change(l.saveRebuilt) }

// saveRebuilt is SaveUnits for a caller that holds writing.
func (l *Log) saveRebuilt() (failures error) {
	for _, p := range l.pairs {
		if p.rebuilt != nil {
			l.mu.Lock()
			err := l.writeUnits(p, p.rebuilt)
			failures = errors.Join(failures, err)
			if err == nil {
				p.rebuilt = nil
			}
			l.mu.Unlock()
		}
	}
	return failures
}

// readUnits reads a queue file up to the first unit that does not fit, and reports whether the file ends there.
func (l *Log) readUnits(p *pair, units *[]byte) (endsWell bool, _ error) {
	position, next, b := p.Start, int64(0), (*units)[:0]
	for at := 0; ; at += UnitSize {
		if at == len(b) {
			n := min(max(at, blockUnits*UnitSize), int(l.dir.sizes.Units)-at)
			b = slices.Grow(b, n)[:at+n]
			if err := l.files.read(p.Units, b[at:], int64(at)); err != nil {
				return false, err
			}
		}
		raw := b[at : at+UnitSize]
		u, ok := DecodeUnit(raw)
		if !ok || u.Position != position || u.QueueOffset < next || !l.fits(position-p.Start, at/UnitSize, int(u.Size)) {
			*units, p.Full = b[:at], bytes.Equal(raw, endUnit())
			return p.Full || [UnitSize]byte(raw) == [UnitSize]byte{}, nil
		}
		position, next = position+int64(u.Size), u.QueueOffset+1
	}
}

// completeUnits compares the last unit with the log file, and derives the units of the records after it. It reports whether
// it has changed the units, and whether unreadable bytes follow them.
func (l *Log) completeUnits(p *pair, length int64, sound bool, units *[]byte) (changed, torn bool, err error) {
	if length == 0 {
		return false, false, nil
	}
	kept := max(0, len(*units)-UnitSize)
	last, hasLast := DecodeUnit((*units)[kept:])
	before := Unit{Position: p.Start, QueueOffset: -1}
	if kept > 0 {
		before, _ = DecodeUnit((*units)[kept-UnitSize:])
	}
	var more []byte
	err = l.files.use(p.Log, func(f mappedfile.File) (err error) {
		more, torn, err = l.deriveUnits(p, commitlog.NewScanner(p.Log, p.Start, f, length), before, !sound)
		return err
	})
	derived, ok := DecodeUnit(more)
	agree := len(more) == UnitSize && derived.Size == last.Size && derived.QueueOffset >= last.QueueOffset
	confirmsLast := hasLast && agree
	if !ok || confirmsLast { // a read reports a damaged last record
		unitsShowEnd := hasLast && sound
		return false, torn && !unitsShowEnd, err
	}
	if *units = append((*units)[:kept], more...); len(*units)/UnitSize > l.dir.sizes.maxUnits() {
		err = &mappedfile.CorruptError{File: p.Log, Err: fmt.Errorf("has more records than a queue file of %d bytes holds; move it away", l.dir.sizes.Units)}
	}
	return true, torn, err
}

// deriveUnits returns the units of the records after the unit last. Unreadable bytes between records get one too, so that reads
// report them.
func (l *Log) deriveUnits(p *pair, s *commitlog.Scanner, last Unit, pastZeros bool) (units []byte, torn bool, _ error) {
	at := last.Position + int64(last.Size)
	s.SeekTo(at)
	for {
		for s.Next() {
			r := s.Record()
			gap := r.PhysicalOffset - at
			follows := r.QueueOffset > last.QueueOffset+min(gap, 1) && isOffset(r.QueueOffset) // skipped bytes take an offset too
			gapTooShort := gap > 0 && gap < commitlog.MinRecordSize
			torn = !follows || Key(r) == nil || gapTooShort
			if torn {
				continue
			}
			if gap > 0 {
				units = Unit{at, int32(gap), 0, r.StoreTimestamp, r.QueueOffset - 1}.AppendTo(units)
			}
			last = Unit{r.PhysicalOffset, r.Size, tagsCodeOf(r), r.StoreTimestamp, r.QueueOffset}
			units, at = last.AppendTo(units), r.PhysicalOffset+int64(r.Size)
		}
		torn = torn || s.Ending() == commitlog.EndDamage
		p.Full = p.Full || s.Ending() == commitlog.EndBlank
		searchesOn := torn || pastZeros
		if p.Full || !searchesOn || !s.Resume() {
			break
		}
	}
	if err := s.Err(); !errors.Is(err, mappedfile.ErrCorrupt) {
		return units, torn, err
	}
	return units, torn, nil
}

func tagsCodeOf(r *commitlog.Record) int64 {
	return message.TagsCode(string(message.Lookup(r.Properties, message.PropertyTags)))
}
