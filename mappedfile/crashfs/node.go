package crashfs

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// node is a file or a directory, independent of its names.
type node struct {
	perm fs.FileMode

	live, durable map[string]*node // names in a directory; nil for a file

	inner    mappedfile.File // the open inner file; nil for a directory
	mappings []*mapping
	content  []byte // the durable bytes, followed by zeros; may be longer than length
	shared   bool   // a snapshot uses content too
	touched  bool   // the file may hold something that is not durable
	length   int64  // durable length
	lengths  []int64
	// lost holds the pages that a failed sync should have written, with their content at that time.
	lost map[int64][]byte
}

// change is one step in the name space that is not durable. It has a part for each name that it changes.
type change struct {
	parts []part // additions before removals
}

// part is the file that a name has after the change; nil: none.
type part struct {
	dir  *node
	name string
	node *node
}

func newDir(perm fs.FileMode) *node {
	return &node{perm: perm.Perm(), live: map[string]*node{}, durable: map[string]*node{}}
}

func (n *node) isDir() bool { return n.live != nil }

// change applies parts to the live names and keeps them until they are durable.
func (c *FS) change(parts ...part) {
	for _, p := range parts {
		p.apply(p.dir.live)
	}
	c.pending = append(c.pending, &change{parts})
}

func (p part) apply(names map[string]*node) {
	if p.node == nil {
		delete(names, p.name)
		return
	}
	names[p.name] = p.node
}

// syncDir makes the names in n durable. A file that was renamed out of n is then durable under its new name.
func (c *FS) syncDir(n *node) {
	for _, ch := range c.pending {
		leaves := slices.ContainsFunc(ch.parts, func(p part) bool { return p.dir == n && p.node == nil })
		ch.parts = slices.DeleteFunc(ch.parts, func(p part) bool {
			if p.dir != n && leaves {
				p.apply(p.dir.durable)
			}
			return p.dir == n || leaves
		})
	}
	n.durable = maps.Clone(n.live)
	c.pending = slices.DeleteFunc(c.pending, func(ch *change) bool { return len(ch.parts) == 0 })
}

// size returns the current length.
func (n *node) size() (int64, error) { return n.inner.Size() }

// bytes returns the current content of the file: a mapping of all of it, or a copy.
func (n *node) bytes() ([]byte, error) {
	size, err := n.size()
	if err != nil {
		return nil, err
	}
	var mapped []byte
	for _, m := range n.mappings {
		if b := m.Bytes(); len(b) > len(mapped) {
			mapped = b
		}
	}
	if int64(len(mapped)) == size {
		return mapped, nil
	}
	b := make([]byte, size)
	liveCopy(b, mapped)
	got, err := n.inner.ReadAt(b[len(mapped):], int64(len(mapped)))
	if errors.Is(err, io.EOF) || got == len(b)-len(mapped) {
		err = nil
	}
	return b, err
}

// resized records that the file changed, and its length if that is new.
func (n *node) resized() error {
	n.touched = true
	size, err := n.size()
	if err != nil {
		return err
	}
	previous := n.length
	if len(n.lengths) > 0 {
		previous = n.lengths[len(n.lengths)-1]
	}
	if size != previous {
		n.lengths = append(n.lengths, size)
	}
	return nil
}

// sync makes everything durable.
func (n *node) sync() error {
	b, err := n.bytes()
	if err != nil {
		return err
	}
	if len(b) < len(n.content) {
		n.content, n.shared = n.content[:len(b):len(b)], true // shared in effect: the capacity is not ours to write
	}
	n.syncRange(b, 0, int64(len(b)))
	n.length, n.lengths = int64(len(b)), nil
	n.touched = len(n.mappings) > 0 || len(n.lost) > 0
	return nil
}

func (n *node) syncTree() error {
	if !n.isDir() {
		return n.sync()
	}
	for _, sub := range n.live {
		if err := sub.syncTree(); err != nil {
			return err
		}
	}
	return nil
}

// writeback makes those dirty pages durable for which choose returns true.
func (n *node) writeback(choose func() bool) error {
	if n.isDir() {
		for _, base := range slices.Sorted(maps.Keys(n.live)) {
			if err := n.live[base].writeback(choose); err != nil {
				return err
			}
		}
		return nil
	}
	if !n.touched {
		return nil
	}
	b, err := n.bytes()
	if err != nil {
		return err
	}
	var dirty []int64
	n.diff(b, func(p int64) {
		if p*pageSize < int64(len(b)) && choose() {
			dirty = append(dirty, p)
		}
	})
	for _, p := range dirty {
		n.syncRange(b, p*pageSize, min((p+1)*pageSize, int64(len(b))))
	}
	return nil
}

// syncRange makes the bytes [from, to) of live durable, except for pages that a failed sync has lost.
func (n *node) syncRange(live []byte, from, to int64) {
	n.own(to)
	if len(n.lost) == 0 {
		liveCopy(n.content[from:to], live[from:to])
		return
	}
	for from < to {
		p := from / pageSize
		end := min((p+1)*pageSize, to)
		if was, ok := n.lost[p]; !ok || !liveEqual(was, pageOf(live, p)) {
			delete(n.lost, p)
			liveCopy(n.content[from:end], live[from:end])
		}
		from = end
	}
}

// own makes content at least size long and not shared with a snapshot.
func (n *node) own(size int64) {
	switch {
	case int64(len(n.content)) < size:
		b := make([]byte, size)
		copy(b, n.content)
		n.content, n.shared = b, false
	case n.shared:
		n.content, n.shared = slices.Clone(n.content), false
	}
}

// lose records that a sync of [from, to) failed.
func (n *node) lose(from, to int64) error {
	b, err := n.bytes()
	if err != nil {
		return err
	}
	n.diff(b, func(p int64) {
		if p*pageSize < to && (p+1)*pageSize > from {
			if n.lost == nil {
				n.lost = map[int64][]byte{}
			}
			n.lost[p] = livePage(b, p)
		}
	})
	return nil
}

// dirty makes the next sync write the pages of [from, to), even if a failed sync has lost them and they look the same.
func (n *node) dirty(from, to int64) {
	if from < to {
		maps.DeleteFunc(n.lost, func(p int64, _ []byte) bool { return p*pageSize < to && (p+1)*pageSize > from })
	}
}

// diff calls f for each page in which live and durable bytes differ.
func (n *node) diff(live []byte, f func(p int64)) {
	for p := int64(0); p*pageSize < max(int64(len(live)), int64(len(n.content))); p++ {
		if !samePage(pageOf(live, p), pageOf(n.content, p)) {
			f(p)
		}
	}
}

// samePage reports whether two pages are equal. The shorter one counts as followed by zeros.
func samePage(live, durable []byte) bool {
	short := min(len(live), len(durable))
	return liveEqual(live[:short], durable[:short]) && liveZero(live[short:]) && liveZero(durable[short:])
}

// pageOf returns page p of b, which may be cut short by the end of b.
func pageOf(b []byte, p int64) []byte {
	size := int64(len(b))
	return b[min(p*pageSize, size):min((p+1)*pageSize, size)]
}

// livePage returns a copy of page p of live bytes.
func livePage(b []byte, p int64) []byte {
	b = pageOf(b, p)
	page := make([]byte, len(b))
	liveCopy(page, b)
	return page
}
