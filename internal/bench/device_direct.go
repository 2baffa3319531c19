package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

const errNoDirect = refusal("O_DIRECT needs Linux and a file system that offers it in blocks of 4096 bytes")

// directLoad is one pattern of requests to a device.
type directLoad struct {
	op    string // as fio's --rw; "syncwrite" adds a sync to each write
	block int64
	depth int // requests in flight; 0 means one at a time, by pread or pwrite
}

// nextRequest returns the buffer and the file offset of a request. A slot has at most one request in flight.
type nextRequest func(slot int) (buffer []byte, offset int64)

// directCases bypass the page cache. They use blocks that were written before.
func directCases(o *Options) []Case {
	loads := []directLoad{{"syncwrite", 4 << 10, 0}, {"syncwrite", 64 << 10, 0}, {"write", 1 << 20, 0}, {"read", 1 << 20, 0}, {"randread", 4 << 10, 0}}
	for _, depth := range o.Depths {
		loads = append(loads, directLoad{"randread", 4 << 10, depth}, directLoad{"randwrite", 4 << 10, depth})
		if !o.Quick {
			loads = append(loads, directLoad{"read", 128 << 10, depth}, directLoad{"write", 128 << 10, depth})
		}
	}
	var cases []Case
	for _, load := range loads {
		name := fmt.Sprintf("device/how=direct/op=%s/size=%d", load.op, load.block)
		if load.depth != 0 {
			name = fmt.Sprintf("device/how=aio/op=%s/size=%d/iodepth=%d", load.op, load.block, load.depth)
		}
		cases = append(cases, Case{
			Name: name, Ops: 1, Bytes: load.block,
			open: onFiles(func(_ context.Context, dir folder) (*Run, error) { return openDirectCase(dir, load, *o, openDirect) }),
		})
	}
	return cases
}

func openDirectCase(dir folder, load directLoad, o Options, open func(string) (*os.File, error)) (*Run, error) {
	if load.depth < 0 {
		return nil, fmt.Errorf("the number of requests in flight is %d, want at least 1", load.depth)
	}
	o.SegmentSize = max(o.SegmentSize, load.block)
	cached, size, err := makeFile(dir.fsys, "direct", "random", &o)
	if err != nil {
		return nil, err
	}
	f, err := open(filepath.Join(dir.path, "direct"))
	if err != nil {
		return nil, errors.Join(directError(err), cached.Close())
	}
	closeFiles := func() error { return errors.Join(f.Close(), cached.Close()) }
	next := load.requests(size)
	// Some file systems refuse only the first request.
	_, err = f.ReadAt(next(0))
	if err == nil {
		err = dropCache(f)
	}
	if err != nil {
		return nil, errors.Join(directError(err), closeFiles())
	}
	syncs := int64(0)
	countSyncs := func() int64 { return syncs }
	if load.depth > 0 {
		run, err := openAIO(f, load.writes(), load.depth, next)
		if err != nil {
			return nil, errors.Join(err, closeFiles())
		}
		closeQueue := run.Close
		run.Syncs, run.Close = countSyncs, func() error { return errors.Join(closeQueue(), closeFiles()) }
		return run, nil
	}
	transfer := f.ReadAt
	if load.writes() {
		transfer = f.WriteAt
	}
	step := func(int) error {
		_, err := transfer(next(0))
		if err != nil || load.op != "syncwrite" {
			return err
		}
		syncs++
		return cached.Sync() // the store's kind of sync; it covers the file, whichever descriptor wrote
	}
	return &Run{Step: step, Syncs: countSyncs, Close: closeFiles}, nil
}

func (l directLoad) writes() bool { return strings.HasSuffix(l.op, "write") }

// requests returns the load's requests in a file of that size.
func (l directLoad) requests(size int64) nextRequest {
	noises := workload.Noises(int(l.block), max(l.depth, 1))
	buffers := make([][]byte, len(noises))
	random, writes := strings.HasPrefix(l.op, "rand"), l.writes()
	blocks, at := size/l.block, int64(-1)
	return func(slot int) ([]byte, int64) {
		if writes || buffers[slot] == nil {
			buffers[slot] = noises[slot].Next(int(l.block))
		}
		at = (at + 1) % blocks
		if random {
			at = rand.Int64N(blocks)
		}
		return buffers[slot], at * l.block
	}
}

// directError recognizes the ways in which O_DIRECT is refused.
func directError(err error) error {
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return errNoDirect
	}
	return err
}
