package bench

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/rocketstore/rocketstore/internal/text/mapfail"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// deviceCases measure a durable append without a store, which is the limit for any store on this disk.
func deviceCases(o *Options) []Case {
	var cases []Case
	for _, how := range []string{"pwrite", "mmap"} {
		for _, blocks := range []string{"sparse", "reserved", "zeroed"} {
			for _, size := range []int64{1 << 10, 4 << 10, 64 << 10} {
				if !o.Wide && (blocks == "sparse" || size == 4<<10) {
					continue
				}
				cases = append(cases, Case{
					Name: fmt.Sprintf("device/how=%s/blocks=%s/size=%d", how, blocks, size), Ops: 1, Bytes: size,
					open: onFiles(func(_ context.Context, dir folder) (*Run, error) {
						return openDevice(dir, how, blocks, size, o)
					}),
				})
			}
		}
	}
	return cases
}

// makeFile creates a file of a segment's size, and returns how many of its bytes are ready. Blocks says how they are reserved.
func makeFile(fsys mappedfile.FS, name, blocks string, o *Options) (mappedfile.File, int64, error) {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, 0, err
	}
	size := o.SegmentSize
	err = f.Truncate(size)
	if err == nil && blocks != "sparse" {
		err = f.Allocate(0, size)
	}
	switch {
	case err != nil:
	case blocks == "zeroed":
		zeros := make([]byte, fillPiece)
		size, err = fillFile(f, func(n int) []byte { return zeros[:n] }, o)
	case blocks == "random":
		size, err = fillFile(f, workload.Noises(fillPiece, 1)[0].Next, o)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

// fillPiece is the longest write of fillFile.
const fillPiece = 1 << 20

// fillFile writes the bytes of next until the file has a segment's size or the time to set up is over.
func fillFile(f mappedfile.File, next func(n int) []byte, o *Options) (size int64, err error) {
	for inTime := o.setUpTimer(); err == nil && size < o.SegmentSize; {
		if size > 0 && !inTime() {
			break
		}
		var n int
		n, err = f.WriteAt(next(int(min(fillPiece, o.SegmentSize-size))), size)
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
	dir         folder
	how, blocks string
	options     *Options
	f           mappedfile.File
	m           mappedfile.Mapping // nil under pwrite
	at, size    int64
}

func openDevice(dir folder, how, blocks string, block int64, o *Options) (*Run, error) {
	d := &deviceFile{dir: dir, how: how, blocks: blocks, options: o}
	if err := d.open(); err != nil {
		return nil, errors.Join(err, d.close())
	}
	noise, syncs := workload.Noises(int(block), 1)[0], int64(0)
	step := func(int) error {
		syncs++
		return d.append(noise.Next(int(block)))
	}
	return &Run{Step: step, Syncs: func() int64 { return syncs }, Close: d.close}, nil
}

func (d *deviceFile) open() (err error) {
	d.f, d.size, err = makeFile(d.dir.fsys, "device", d.blocks, d.options)
	if err != nil || d.how == "pwrite" {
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

// rewind returns to the start. Sparse and reserved blocks need a new file, because a second write to a block is cheaper.
func (d *deviceFile) rewind() error {
	d.at = 0
	if d.blocks == "zeroed" {
		return nil
	}
	if err := d.close(); err != nil {
		return err
	}
	if err := d.dir.fsys.Remove("device"); err != nil {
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
