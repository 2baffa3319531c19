package compactlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// pending holds the bytes that are appended, but not written yet.
type pending struct {
	records, units []byte
	end            int64 // queue offset
}

// Append adds a record, whose queue offset must follow the last one. Reads see it after [Log.Flush].
// After a failed write or sync it fails until the next Flush, so that no gap arises. Then continue at the end of [Log.Bounds].
func (l *Log) Append(raw []byte, tagsCode int64) error {
	r, err := commitlog.Decode(raw)
	if err != nil {
		return err
	}
	return l.change(func() error {
		if l.dropped != nil {
			return l.dropped
		}
		if len(l.pairs) == 0 { // the position may have outlived its files
			if err := l.dir.setCovered(l.name, 0); err != nil {
				return err
			}
		}
		return l.append(Unit{0, r.Size, tagsCode, r.StoreTimestamp, r.QueueOffset}, raw[:r.Size])
	})
}

func (l *Log) append(u Unit, raw []byte) error {
	w, p := &l.pending, l.newest()
	switch end := max(l.end(), w.end); {
	case u.QueueOffset < end || !isOffset(u.QueueOffset):
		return fmt.Errorf("%s: cannot append queue offset %d, want %d or more", l.logDir, u.QueueOffset, end)
	case !l.fits(0, 0, len(raw)):
		return &commitlog.LimitError{What: "record of a compacted topic", Size: int64(u.Size), Limit: l.dir.sizes.MaxRecord()}
	case p == nil || p.closed || !l.fits(p.Bytes+int64(len(w.records)), p.Records+len(w.units)/UnitSize, len(raw)):
		return l.roll(u, raw)
	}
	at := len(w.records)
	u.Position = p.Start + p.Bytes + int64(at)
	w.records = append(w.records, raw...)
	w.units, w.end = u.AppendTo(w.units), u.QueueOffset+1
	commitlog.Move(w.records[at:], u.Position)
	if len(w.records) < chunk {
		return nil
	}
	return l.flush()
}

// fits reports whether a pair with some bytes and records has room for one more, and then for its end marks.
func (l *Log) fits(bytes int64, records, size int) bool {
	return bytes+int64(size) <= l.dir.sizes.MaxRecord() && records < l.dir.sizes.maxUnits()
}

// roll begins a new pair with a record. It syncs the old one first, so a power cut can tear only the newest.
//
// RocketMQ deletes a last log file that lacks its queue file, so the log file comes first. It would go on after an empty pair,
// where its pulls get stuck, so both files appear with their content.
func (l *Log) roll(u Unit, raw []byte) error {
	if err := l.sync(); err != nil {
		return err
	}
	sizes, old, p := l.dir.sizes, l.newest(), l.newPair(0)
	if old != nil {
		p = l.newPair(old.Start + sizes.Log)
		l.mu.Lock()
		old.closed, old.Full = true, true
		l.mu.Unlock()
		if err := l.writeEndMarks(old); err != nil {
			return err
		}
	}
	u.Position = p.Start
	record, unit := slices.Clone(raw), u.AppendTo(nil)
	commitlog.Move(record, u.Position)
	err := l.create(p.Log, record, sizes.Log)
	if err == nil {
		err = l.create(p.Units, unit, sizes.Units)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failure = l.unlink(p)
		return errors.Join(err, l.failure)
	}
	p.add(unit)
	l.synced = p.End
	l.pairs = append(l.pairs, p)
	return l.files.closeAll()
}

// writeEndMarks durably marks both files of a pair as full. Either file may be missing.
func (l *Log) writeEndMarks(p *pair) error {
	blank := commitlog.AppendBlank(nil, int(l.dir.sizes.Log-p.Bytes))
	if err := volume.UnlessMissing(l.files.write(p.Log, blank, p.Bytes)); err != nil {
		return err
	}
	if err := volume.UnlessMissing(l.files.write(p.Units, endUnit(), int64(p.Records)*UnitSize)); err != nil {
		return err
	}
	if err := volume.UnlessMissing(l.files.sync(p.Log)); err != nil {
		return err
	}
	return volume.UnlessMissing(l.files.sync(p.Units))
}

// Flush writes the appended records, without waiting for the disk.
func (l *Log) Flush() error {
	return l.change(func() error {
		err := l.dropped
		if err == nil {
			err = l.flush()
		}
		l.pending, l.dropped = pending{}, nil // an idle queue keeps no buffer
		return err
	})
}

func (l *Log) flush() error {
	w, p := l.pending, l.newest()
	if len(w.units) == 0 {
		return nil
	}
	l.pending = pending{records: w.records[:0], units: w.units[:0]}
	err := l.files.write(p.Log, w.records, p.Bytes)
	if err == nil {
		err = l.files.write(p.Units, w.units, int64(p.Records)*UnitSize)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.dropped = err
		return errors.Join(err, l.cut(l.synced))
	}
	p.add(w.units)
	return nil
}

// Sync makes the appended records durable. A failed write or sync removes the records since the last sync, because the kernel may
// have dropped their pages.
func (l *Log) Sync() error {
	return l.change(func() error {
		err := l.sync()
		if err == nil {
			_ = errors.Join(l.undoRoll(), l.saveRebuilt()) // the records are safe without these, and the next sync tries again
		}
		return err
	})
}

// undoRoll clears the end marks that a failed roll has left in the newest pair. They would claim that a further pair is lost.
func (l *Log) undoRoll() error {
	p := l.newest()
	if p == nil || !p.Full {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.clearRest(p)
	p.Full = err != nil
	return err
}

func (l *Log) sync() error {
	if err := l.flush(); err != nil || l.synced == l.end() {
		return err
	}
	p := l.newest()
	err := l.files.sync(p.Log)
	if err == nil {
		err = l.files.sync(p.Units)
	}
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.dropped = err
		return errors.Join(err, l.cut(l.synced))
	}
	l.synced = l.end()
	return nil
}

// Seal syncs the log, and lets the next record begin a new pair of files. [Log.Rewrite] can then replace all present ones.
func (l *Log) Seal() error {
	return l.change(func() error {
		err := l.sync()
		if p := l.newest(); err == nil && p != nil && p.Records > 0 {
			p.closed = true
		}
		return err
	})
}

// Mend overwrites a damaged record with a sound copy of the same queue offset and size.
func (l *Log) Mend(raw []byte) error {
	r, err := commitlog.Decode(raw)
	if err != nil {
		return err
	}
	return l.change(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		p, units, err := l.unitsFrom(r.QueueOffset, make([]byte, blockUnits*UnitSize))
		u, ok := DecodeUnit(units)
		if !ok || u.QueueOffset != r.QueueOffset || u.Size != r.Size {
			return errors.Join(err, fmt.Errorf("%s has no record of %d bytes at queue offset %d", l.logDir, r.Size, r.QueueOffset))
		}
		if tags := tagsCodeOf(&r); tags != u.TagsCode { // first, because only a damaged record leads here again
			u.TagsCode = tags
			if err := l.replaceUnit(p, u); err != nil {
				return err
			}
		}
		r.PhysicalOffset = u.Position
		return l.files.writeDurably(p.Log, r.AppendTo(nil), u.Position-p.Start)
	})
}

// replaceUnit durably corrects a unit that loading has derived from a torn record. The caller holds both locks.
func (l *Log) replaceUnit(p *pair, u Unit) error {
	i := p.blockOf(u.QueueOffset)
	p.rebuilt = slices.Clone(p.rebuilt) // a scan may still read the old units
	units, err := l.readBlock(p, i, make([]byte, blockUnits*UnitSize))
	if err != nil {
		return err
	}
	copy(units[bytesBelow(units, u.QueueOffset):], u.AppendTo(nil))
	p.blocks[i].sum = crc32.ChecksumIEEE(units)
	if p.rebuilt != nil {
		return nil
	}
	return l.files.writeDurably(p.Units, units, int64(i)*blockUnits*UnitSize)
}
