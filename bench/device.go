package bench

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/rocketstore/rocketstore/internal/text/mapfail"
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
		size, err = fillFile(f, make([]byte, 1<<20), o)
	case blocks == "random":
		size, err = fillFile(f, (&Workload{Body: 1 << 20}).BodyOf(), o)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

// fillFile writes copies of b until the file has a segment's size or the time to set up is over.
func fillFile(f mappedfile.File, b []byte, o *Options) (size int64, err error) {
	for inTime := o.setUpTimer(); err == nil && size < o.SegmentSize; {
		if size > 0 && !inTime() {
			break
		}
		var n int
		n, err = f.WriteAt(b[:min(int64(len(b)), o.SegmentSize-size)], size)
		// A sync at each power of two keeps the page cache from hiding a slow disk.
		size += int64(n)
		if err == nil && size&(size-1) == 0 {
			err = f.Sync()
		}
	}
	return size, err
}

func openDevice(dir folder, how, blocks string, block int64, o *Options) (*Run, error) {
	f, size, err := makeFile(dir.fsys, "device", blocks, o)
	if err != nil {
		return nil, err
	}
	b, at, syncs := (&Workload{Body: int(block)}).BodyOf(), int64(0), int64(0)
	run := &Run{Syncs: func() int64 { return syncs }, Close: f.Close}
	next := func() int64 {
		if at+block > size {
			at = 0
		}
		at += block
		syncs++
		return at - block
	}
	if how == "pwrite" {
		run.Step = func(int) error {
			if _, err := f.WriteAt(b, next()); err != nil {
				return err
			}
			return f.Sync()
		}
		return run, nil
	}
	m, err := f.Map(size, mappedfile.ReadWrite)
	if err != nil {
		err = mapfail.Error("device", size, err)
		return nil, errors.Join(err, f.Close())
	}
	run.Step = func(int) error {
		off := next()
		return mappedfile.Guard(f.Name(), func() error {
			copy(m.Bytes()[off:], b)
			return m.SyncRange(int(off), len(b))
		})
	}
	run.Close = func() error { return errors.Join(m.Unmap(), f.Close()) }
	return run, nil
}
