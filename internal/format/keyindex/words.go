package keyindex

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Word stands for a text that many records may have. A collision only costs a read, so a short hash will do.
//
// An index of words has the files of an index of keys. The hash of an entry is the word, followed by the record's queue offset.
// So no entry replaces another, and those of one word lie side by side.
type Word uint64

// WordOf returns the hash of a text.
func WordOf(text []byte) Word { return Word(xxhash.Sum64(text)) }

// AddWord notes that the record at a queue offset has a word.
func (b *Builder) AddWord(w Word, offset int64) error {
	return b.Add(Hash{high: uint64(w), low: uint64(offset)}, offset, false)
}

// WithAny returns the rising queue offsets of the records that have one of some words, and [Index.End] of that moment.
// A round or a trim may have removed those records since.
func (x *Index) WithAny(words ...Word) (offsets []int64, end int64, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.runs {
		for _, w := range words {
			if offsets, err = r.appendWith(offsets, w, &x.page); err != nil {
				return nil, 0, err
			}
		}
		end = r.To
	}
	slices.Sort(offsets)
	return slices.Compact(offsets), end, nil
}

// appendWith appends the queue offsets that the run has for a word. It reads its pages into *page.
func (r *Run) appendWith(offsets []int64, w Word, page *[]byte) ([]int64, error) {
	first := max(0, lastUpTo(r.fences, fenceSize, Hash{high: uint64(w)}))
	c := cursor{run: r, read: int64(first) * pageEntries, page: *page}
	for c.next() && c.high <= uint64(w) {
		if c.high == uint64(w) {
			offsets = append(offsets, c.value>>1)
		}
	}
	*page = c.page
	return offsets, c.err
}
