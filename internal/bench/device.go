package bench

import (
	"context"
	"errors"
	"os"

	"github.com/rocketstore/rocketstore/internal/text/mapfail"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// makeFile creates a file of a segment's size, and returns how many of its bytes are ready. If next is nil, the file stays sparse.
func makeFile(s *setup, name string, next func(n int) []byte) (mappedfile.File, int64, error) {
	f, err := s.fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, 0, err
	}
	size := s.segment
	err = f.Truncate(size)
	if err == nil && next != nil {
		err = f.Allocate(0, size)
	}
	if err == nil && next != nil {
		size, err = fillFile(f, next, s)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

func randomBytes() func(n int) []byte { return workload.Noises(fillPiece, 1)[0].Next }

// fillPiece is the longest write of fillFile.
const fillPiece = 1 << 20

// fillFile writes the bytes of next until the file has a segment's size or the time to set up is over.
func fillFile(f mappedfile.File, next func(n int) []byte, s *setup) (size int64, err error) {
	for inTime := s.timer(); err == nil && size < s.segment; {
		if size > 0 && size >= s.block() && !inTime() {
			break
		}
		var n int
		n, err = f.WriteAt(next(int(min(fillPiece, s.segment-size))), size)
		// A sync at each power of two keeps the page cache from hiding a slow disk.
		size += int64(n)
		if err == nil && size&(size-1) == 0 {
			err = f.Sync()
		}
	}
	return size, err
}

// deviceFile takes durable appends.
type deviceFile struct {
	*setup
	f        mappedfile.File
	m        mappedfile.Mapping // nil under pwrite
	at, size int64
}

// recordOverhead is about the bytes of a record besides its body.
const recordOverhead = 128

// block returns the bytes of one record from each writer.
func (s *setup) block() int64 { return int64(s.writers) * int64(s.body+recordOverhead) }

// openDevice writes a record of each writer at once, and syncs. No store can do more for writers that wait for the disk.
func openDevice(_ context.Context, s *setup) (*Run, error) {
	switch {
	case s.write == mappedfile.Staged:
		return nil, refusal("only a log can stage its writes")
	case s.block() > s.segment:
		return nil, refusal("the records of all writers do not fit into the file; raise --segment-size")
	}
	d := &deviceFile{setup: s}
	if err := d.open(); err != nil {
		return nil, errors.Join(err, d.close())
	}
	block := int(s.block())
	noise, syncs := workload.Noises(block, 1)[0], int64(0)
	step := func(int) error {
		syncs++
		return d.append(noise.Next(block))
	}
	return &Run{Ops: int64(s.writers), Bytes: int64(s.body), Step: step, Syncs: func() int64 { return syncs }, Close: d.close}, nil
}

func (d *deviceFile) open() (err error) {
	zeros := make([]byte, fillPiece)
	next := func(n int) []byte { return zeros[:n] }
	if d.sparse {
		next = nil
	}
	d.f, d.size, err = makeFile(d.setup, "device", next)
	if err != nil || d.write == mappedfile.Pwrite {
		return err
	}
	m, err := d.f.Map(d.size, mappedfile.ReadWrite)
	if err != nil {
		return mapfail.Error("device", d.size, err)
	}
	d.m = m
	return nil
}

func (d *deviceFile) append(b []byte) error {
	if d.at+int64(len(b)) > d.size {
		if err := d.rewind(); err != nil {
			return err
		}
	}
	off := d.at
	d.at += int64(len(b))
	if d.m != nil {
		return mappedfile.Guard(d.f.Name(), func() error {
			copy(d.m.Bytes()[off:], b)
			return d.m.SyncRange(int(off), len(b))
		})
	}
	_, err := d.f.WriteAt(b, off)
	if err != nil {
		return err
	}
	return d.f.Sync()
}

// rewind returns to the start. Sparse blocks need a new file, because a second write to a block is cheaper.
func (d *deviceFile) rewind() error {
	d.at = 0
	if !d.sparse {
		return nil
	}
	if err := d.close(); err != nil {
		return err
	}
	if err := d.fsys.Remove("device"); err != nil {
		return err
	}
	return d.open()
}

func (d *deviceFile) close() (err error) {
	if d.m != nil {
		err = d.m.Unmap()
	}
	if d.f != nil {
		err = errors.Join(err, d.f.Close())
	}
	d.f, d.m = nil, nil
	return err
}
