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
	"unsafe"

	"github.com/rocketstore/rocketstore/mappedfile"
)

var errNoDirect = fmt.Errorf("O_DIRECT needs Linux and a file system that offers it in blocks of 4096 bytes: %w", errors.ErrUnsupported)

// directCases bypass the page cache. They make one request at a time, on blocks that were written before.
func directCases(o *Options) []Case {
	var cases []Case
	for _, c := range []struct {
		op    string
		block int64
	}{{"syncwrite", 4 << 10}, {"syncwrite", 64 << 10}, {"write", 1 << 20}, {"read", 1 << 20}, {"randread", 4 << 10}} {
		cases = append(cases, Case{
			Name: fmt.Sprintf("device/how=direct/op=%s/size=%d", c.op, c.block), Ops: 1, Bytes: c.block,
			open: onFiles(func(_ context.Context, dir folder) (*Run, error) {
				return openDirectCase(dir, c.op, c.block, *o, openDirect)
			}),
		})
	}
	return cases
}

func openDirectCase(dir folder, op string, block int64, o Options, open func(string) (*os.File, error)) (*Run, error) {
	o.SegmentSize = max(o.SegmentSize, block)
	cached, size, err := makeFile(dir.fsys, "direct", "random", &o)
	if err != nil {
		return nil, err
	}
	f, err := open(filepath.Join(dir.path, "direct"))
	if err != nil {
		return nil, errors.Join(directError(err), cached.Close())
	}
	b, next, syncs := alignedBuffer(int(block)), int64(0), int64(0)
	run := &Run{Syncs: func() int64 { return syncs }, Close: func() error { return errors.Join(f.Close(), cached.Close()) }}
	// Some file systems refuse only the first request. This one also gives the writes their random bytes.
	if _, err = f.ReadAt(b, 0); err == nil {
		err = dropCache(f)
	}
	if err != nil {
		return nil, errors.Join(directError(err), run.Close())
	}
	transfer := f.WriteAt
	if strings.HasSuffix(op, "read") {
		transfer = f.ReadAt
	}
	run.Step = func(int) error {
		next = (next + 1) % (size / block)
		if op == "randread" {
			next = rand.Int64N(size / block)
		}
		if _, err := transfer(b, next*block); err != nil || op != "syncwrite" {
			return err
		}
		syncs++
		return cached.Sync() // the store's kind of sync; it covers the file, whichever descriptor wrote
	}
	return run, nil
}

// directError recognizes the ways in which O_DIRECT is refused.
func directError(err error) error {
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return errNoDirect
	}
	return err
}

// alignedBuffer returns n bytes that start at a page boundary, as O_DIRECT requires.
func alignedBuffer(n int) []byte {
	b := make([]byte, n+mappedfile.PageSize)
	skip := -uintptr(unsafe.Pointer(&b[0])) % mappedfile.PageSize
	return b[skip:][:n]
}
