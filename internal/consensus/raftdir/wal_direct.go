package raftdir

import (
	"errors"
	"os"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// # Large appends bypass the page cache
//
// A member writes each message twice: to raft's log, and then to the commit log. It seldom reads the first copy, because the
// newest entries are in memory. So pages for that copy only cost processor time, and push the commit log out of the cache.
// Small appends still use the cache: a follower that catches up would otherwise need a read of the disk for every few bytes.
//
// O_DIRECT writes whole blocks. An append of 40,000 bytes at offset 5,000 writes from 4,096 to 45,056: the 904 bytes that the
// first block already has, the new bytes, and 56 zeros. The page cache would write the same, so a power cut tears it alike.
//
// Invariants:
//
//   - A segment holds only zeros after its last append, so the padding changes nothing.
//   - A sync follows each append. So no page is dirty during a direct write, and the kernel drops the outdated ones.

const (
	leastDirect = 32 << 10 // bytes of the smallest append that bypasses the cache
	directChunk = 1 << 20  // bytes in one system call
)

// WriteAt appends b, which begins at off. The caller syncs afterwards.
func (f *walFile) WriteAt(b []byte, off int64) (int, error) {
	if len(b) < leastDirect || !f.openDirect() {
		return f.File.WriteAt(b, off)
	}
	err := f.direct.append(f.File, b, off)
	if errors.Is(err, syscall.EINVAL) { // the disk has larger blocks
		f.noDirect = true
		return f.File.WriteAt(b, off)
	}
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

// openDirect opens the file a second time, because readers must keep using the cache. It reports whether direct is usable.
func (f *walFile) openDirect() bool {
	if f.direct != nil || f.noDirect {
		return !f.noDirect
	}
	file, err := f.disk.folder.OpenFile(f.Name(), os.O_RDWR, 0)
	if err != nil {
		return false
	}
	if !fileinfo.BypassCache(file) {
		f.noDirect = true
		_ = file.Close() // nothing was written
		return false
	}
	f.direct = &directWriter{file: file, buf: fileinfo.AlignedBuffer(directChunk)}
	return true
}

// directWriter appends to a file that is open with O_DIRECT.
type directWriter struct {
	file mappedfile.File
	end  int64  // of its last append
	buf  []byte // begins with the bytes of the block that holds end
}

// append writes b at off. After an append by another way, it reads the start of the first block from cached.
func (w *directWriter) append(cached mappedfile.File, b []byte, off int64) error {
	used := int(off % fileinfo.Block)
	at := off - int64(used)
	if off != w.end {
		if _, err := cached.ReadAt(w.buf[:used], at); err != nil {
			return err
		}
	}
	for len(b) > 0 {
		n := copy(w.buf[used:], b)
		b, used = b[n:], used+n
		blocks := w.buf[:fileinfo.WholeBlocks(used)]
		clear(blocks[used:])
		if _, err := w.file.WriteAt(blocks, at); err != nil {
			return err
		}
		full := used - used%fileinfo.Block
		used = copy(w.buf, w.buf[full:used])
		at += int64(full)
	}
	w.end = at + int64(used)
	return nil
}
