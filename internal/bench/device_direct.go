package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/bench/system"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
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

// direct returns a case that bypasses the page cache. It uses blocks that were written before.
func direct(op string) opener {
	return onFiles(func(_ context.Context, s *setup) (*Run, error) {
		return openDirectCase(s, directLoad{op, int64(s.body), s.depth}, openDirect)
	})
}

func openDirectCase(s *setup, load directLoad, open func(string) (*os.File, error)) (*Run, error) {
	if load.block%mappedfile.PageSize != 0 {
		return nil, refusal("O_DIRECT needs a --body that is a multiple of 4KiB")
	}
	s.segment = max(s.segment, load.block)
	cached, size, err := makeFile(s, "direct", randomBytes())
	if err != nil {
		return nil, err
	}
	name := filepath.Join(s.dir, "direct")
	f, err := open(name)
	if err != nil {
		return nil, errors.Join(directError(err), cached.Close())
	}
	closeFiles := func() error { return errors.Join(f.Close(), cached.Close()) }
	next := load.requests(size)
	// Some file systems refuse only the first request.
	_, err = f.ReadAt(next(0))
	if err == nil {
		err = system.Evict(name)
	}
	if err != nil {
		return nil, errors.Join(directError(err), closeFiles())
	}
	syncs := int64(0)
	var countSyncs func() int64
	if load.writes() {
		countSyncs = func() int64 { return syncs }
	}
	if load.depth > 0 {
		run, err := openAIO(f, load.writes(), load.depth, next)
		if err != nil {
			return nil, errors.Join(err, closeFiles())
		}
		closeQueue := run.Close
		run.Bytes, run.Syncs = load.block, countSyncs
		run.Close = func() error { return errors.Join(closeQueue(), closeFiles()) }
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
	return &Run{Bytes: load.block, Step: step, Syncs: countSyncs, Close: closeFiles}, nil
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
