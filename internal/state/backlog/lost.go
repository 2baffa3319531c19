package backlog

import (
	"iter"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// A repair or a cut leaves fillers in the place of lost messages. No group will receive those, so they are no lag. Only the units
// show them, and a backlog may have billions. So each block of units is read once, and a count looks at most lostHorizon units ahead.
const blockUnits, lostHorizon = 1 << 16, 1 << 22

// blockKey names the units of a queue from the queue offset number*blockUnits on.
type blockKey struct {
	names.Queue
	number int64
}

// block holds the fillers between two queue offsets.
type block struct {
	from, to int64
	fillers  []int64
}

// Lost yields the queue offsets in a range whose messages are lost.
func (v *View) Lost(q names.Queue, from, to int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		to := min(to, from+lostHorizon)
		for start := from; start < to; start += blockUnits - start%blockUnits {
			end := min(to, start+blockUnits-start%blockUnits)
			for _, at := range v.Copies.fillers(v.Source, q, start, end) {
				if start <= at && at < end && !yield(at) {
					return
				}
			}
		}
	}
}

// fillers returns the fillers of a range inside one block, and perhaps others of that block.
func (c *Copies) fillers(src Source, q names.Queue, from, to int64) []int64 {
	key := blockKey{q, from / blockUnits}
	b := c.blocks[key]
	if b == nil || from < b.from {
		if c.blocks == nil {
			c.blocks = map[blockKey]*block{}
		}
		key.Topic = strings.Clone(key.Topic)
		b = &block{from: from, to: from}
		c.blocks[key] = b
	}
	if b.to < to {
		b.fillers, b.to = src.AppendFillers(b.fillers, q, b.to, to), to
	}
	return b.fillers
}

// forgetBlocks frees the blocks that retention has passed.
func (c *Copies) forgetBlocks(src Source) {
	for key, b := range c.blocks {
		if first, end := src.Bounds(key.Topic, key.ID); first >= min(b.to, end) {
			delete(c.blocks, key)
		}
	}
}
