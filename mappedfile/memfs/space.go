package memfs

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile"
)

const page = 4096

// space counts the space that the files take.
type space struct {
	limit    atomic.Int64 // in pages; 0: no limit
	used     atomic.Int64 // in pages
	mappings atomic.Int64
}

// Limit limits the blocks of all files together to n bytes, in whole pages; 0 is no limit. Beyond the limit, Allocate and
// WriteAt fail with syscall.ENOSPC and do nothing.
func (m *FS) Limit(n int64) { m.limit.Store((n + page - 1) / page) }

// Used returns the bytes of blocks that files have, in whole pages.
func (m *FS) Used() int64 { return m.used.Load() * page }

// Mappings returns the number of open mappings.
func (m *FS) Mappings() int { return int(m.mappings.Load()) }

// Unreserved lists the pages, as "file: offset", that contain something other than zeros and were neither reserved by
// Allocate nor written by WriteAt. Writing them through the mapping would have killed the process on a full disk. No other
// goroutine may write during the call.
func (m *FS) Unreserved() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.root.unreserved(".")
}

func (n *node) unreserved(name string) []string {
	if n.file != nil {
		return n.file.unreserved(name)
	}
	var found []string
	for _, base := range slices.Sorted(maps.Keys(n.children)) {
		found = append(found, n.children[base].unreserved(path.Join(name, base))...)
	}
	return found
}

func (i *inode) unreserved(name string) []string {
	i.mu.RLock()
	defer i.mu.RUnlock()
	var found []string
	for off := 0; off < len(i.data); off += page {
		if !i.has(int64(off/page)) && !mappedfile.AllZero(i.data[off:min(off+page, len(i.data))]) {
			found = append(found, fmt.Sprintf("%s: %d", name, off))
		}
	}
	return found
}

func (i *inode) has(p int64) bool {
	return p/64 < int64(len(i.blocks)) && i.blocks[p/64]&(1<<(p%64)) != 0
}

// reserve reserves blocks for n bytes from off on: all of them or none. The caller holds mu.
func (i *inode) reserve(off, n int64) error {
	if n == 0 {
		return nil
	}
	first, last := off/page, (off+n-1)/page
	need := int64(0)
	for p := first; p <= last; p++ {
		if !i.has(p) {
			need++
		}
	}
	if need == 0 {
		return nil
	}
	if used := i.fs.used.Add(need); i.fs.limit.Load() > 0 && used > i.fs.limit.Load() {
		i.fs.used.Add(-need)
		return syscall.ENOSPC
	}
	for int64(len(i.blocks)) <= last/64 {
		i.blocks = append(i.blocks, 0)
	}
	for p := first; p <= last; p++ {
		i.blocks[p/64] |= 1 << (p % 64)
	}
	i.reserved += need
	return nil
}

// release releases the blocks of the pages [from, to). The caller holds mu.
func (i *inode) release(from, to int64) {
	for p := from; p < min(to, int64(len(i.blocks)*64)); p++ {
		if i.has(p) {
			i.blocks[p/64] &^= 1 << (p % 64)
			i.reserved--
			i.fs.used.Add(-1)
		}
	}
}
