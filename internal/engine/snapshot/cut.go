package snapshot

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// cut removes incomplete units and pointers past the log from the copies. It leaves a cleanly stopped store
// unchanged.
func (s *copier) cut(ctx context.Context) error {
	if s.Clean {
		return nil
	}
	for _, file := range s.units {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.cutUnits(file.name, file.used); err != nil {
			return err
		}
	}
	for _, file := range s.index {
		if err := s.cutIndex(file.name, file.size); err != nil {
			return err
		}
	}
	return nil
}

// cutUnits clears the units that are incomplete or point past the log, with the fillers before them. RocketMQ queues no
// new message if the last unit of a queue ends past the log.
func (s *copier) cutUnits(name string, used int64) (err error) {
	f, err := s.to.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size := consumequeue.UnitSize
	if strings.HasPrefix(name, derive.BatchQueueDir+"/") {
		size = consumequeue.BatchUnitSize
	}
	buf := make([]byte, 512*size)
	zerosFrom := int64(-1) // start of the current zeroed range
	gap := int64(0)        // start of the fillers that depend on the next unit
	var last consumequeue.Unit
	for pos := int64(0); ; pos += int64(len(buf)) {
		n, err := f.ReadAt(buf, pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		for at := 0; at+size <= n; at += size {
			u, err := consumequeue.Decode(buf[at:])
			if err != nil {
				return err
			}
			zero, here := u == (consumequeue.Unit{}), pos+int64(at)
			switch {
			case zero && zerosFrom < 0:
				zerosFrom = here
			case !zero && zerosFrom >= 0:
				if err := s.recopy(name, f, zerosFrom, here); err != nil {
					return err
				}
				zerosFrom = -1
			}
			from, inLog := gap, u.Valid() && u.PhysicalOffset < s.out.LogEnd
			if inLog && u.IsFiller() && u.End() != last.End() {
				continue
			}
			gap = here + int64(size)
			if inLog {
				last = u
			} else if !zero {
				if _, err := f.WriteAt(make([]byte, gap-from), from); err != nil {
					return err
				}
			}
		}
		if n < len(buf) || pos+int64(n) >= used {
			return nil
		}
	}
}

// recopy copies a zeroed range before a unit again. The broker may have written it just after the first copy
// passed.
func (s *copier) recopy(name string, to TargetFile, from, end int64) error {
	const maxZeroed = 1 << 20
	if end-from > maxZeroed {
		return nil
	}
	f, err := s.from.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, end-from)
	n, err := f.Reader.ReadAt(b, from)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	_, err = to.WriteAt(b[:n], from)
	return err
}

// cutIndex rewinds each slot to the newest entry that the header counts.
func (s *copier) cutIndex(name string, size int64) (err error) {
	f, err := s.to.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	shape, known, err := index.InferShape(name, f, size)
	if !known && s.from.IndexShape().Size() == size {
		shape = s.from.IndexShape()
	}
	var x *index.Dump
	if err == nil && shape.Slots > 0 {
		x, err = index.ScanFile(name, f, size, shape.Slots)
	}
	if err != nil || x == nil {
		return nil //nolint:nilerr // an invalid index file stays as copied
	}
	count := max(x.Header.IndexCount, 1)
	for v, err := range x.Slots() {
		if err != nil {
			break
		}
		n := v.Newest
		for n >= count && n < x.Shape.Entries {
			e, err := readEntry(f, shape, n)
			if err != nil || e.Previous >= n {
				n = 0
				break
			}
			n = e.Previous
		}
		if n == v.Newest || n < 0 {
			continue
		}
		b := []byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}
		if _, err := f.WriteAt(b, index.HeaderSize+int64(v.Slot)*index.SlotSize); err != nil {
			return err
		}
	}
	return nil
}

func readEntry(f io.ReaderAt, shape index.Shape, number int32) (index.Entry, error) {
	var b [index.EntrySize]byte
	if _, err := f.ReadAt(b[:], index.HeaderSize+int64(shape.Slots)*index.SlotSize+int64(number)*index.EntrySize); err != nil {
		return index.Entry{}, err
	}
	return index.DecodeEntry(b[:])
}
