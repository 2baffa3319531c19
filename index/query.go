package index

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Hit is an entry whose hash matches a key. Its record must be read to see whether the key is the same.
type Hit struct {
	File   string // path of the index file
	Number int32  // of the entry in the file
	Entry
}

const (
	// batchSteps and batchHits limit how long a query may delay a put. So does one wait for the disk.
	batchSteps = 256
	batchHits  = 64
	// A chain whose entries are at most shortStep bytes apart is read from the disk chainAhead bytes at a time.
	shortStep  = 8 << 10
	chainAhead = 128 << 10
	// trialSteps limits the entries that a query reads in a file whose header excludes it.
	trialSteps = 1024
)

// Query yields the entries of a key, newest first, whose messages may have been stored from begin to end (ms, both
// included). Entries hold only seconds and a hash, so the caller must compare each hit with its record. Query finds
// entries of every line of RocketMQ, because it tries the signed and the absolute hash.
//
// A header has only the times of the file's first and last message, and a wrong clock may have stamped both. So Query also
// looks into a file outside the range. It leaves that file after 1024 entries, unless one of them matches or contradicts the header.
//
// It yields damage as a [*mappedfile.CorruptError] with a zero Hit: a damaged header once for each file, and a broken
// chain, which ends the search in that file. It then searches the next file. A chain leads to ever smaller numbers, so a
// query always ends. Other errors are [mappedfile.ErrFault], [mappedfile.ErrClosed], and read errors.
//
// The index may be written and closed during the query. Query holds no lock while the caller handles a hit.
func (x *Index) Query(topic, key string, begin, end int64) iter.Seq2[Hit, error] {
	return func(yield func(Hit, error) bool) {
		x.mu.RLock()
		files, closed, adopted := slices.Clone(x.files), x.closed, x.adopted
		x.mu.RUnlock()
		if closed {
			yield(Hit{}, fmt.Errorf("index: %w", mappedfile.ErrClosed))
			return
		}
		hash := KeyHash(topic, key)
		q := search{
			x: x, begin: begin, end: end,
			signed: (&rules{signedHash: true}).stored(hash), absolute: message.AbsHash(hash), slot: Slot(hash, x.shape.Slots),
		}
		if adopted != nil {
			files = files[:min(adopted.keep, len(files))]
			if !adopted.query(x, x.rules.stored(hash), yield) {
				return
			}
		}
		for _, f := range slices.Backward(files) {
			q.f, q.next, q.started, q.trial = f, 0, false, -1
			for more := true; more; {
				var err error
				more, err = q.batch()
				for _, h := range q.hits {
					if !yield(h, nil) {
						return
					}
				}
				if err == nil {
					continue
				}
				if !yield(Hit{}, err) || errors.Is(err, mappedfile.ErrClosed) {
					return
				}
			}
		}
	}
}

// search follows the chain of one key through one file after the other.
type search struct {
	x                *Index
	begin, end       int64
	signed, absolute int32 // the two forms of the hash
	slot             int32

	f       *file
	header  Header // of f
	damaged error  // of f
	started bool
	trial   int   // steps left in a file whose header excludes the query, or -1
	next    int32 // number of the next entry, 0: none
	last    int   // position of the entry before
	hits    []Hit
	buf     [HeaderSize]byte
}

// batch follows the chain for some steps under the lock. It returns false at the end of the chain. An error together with
// true reports a damaged header, after which the search continues.
func (q *search) batch() (more bool, err error) {
	q.x.mu.RLock()
	defer q.x.mu.RUnlock()
	q.hits = q.hits[:0]
	if q.f.gone {
		if q.x.closed {
			err = fmt.Errorf("index: %w", mappedfile.ErrClosed)
		}
		return false, err
	}
	err = mappedfile.Guard(q.f.path, func() error {
		if !q.started {
			return q.start()
		}
		return q.walk()
	})
	if q.trial > 0 && errors.Is(err, mappedfile.ErrCorrupt) { // nothing shows that the file matters
		err = nil
	}
	return q.next > 0, err
}

// start finds the newest entry of the chain. It reads the slot before the header: another process that puts at the same
// time writes the header last, so the slot never names an entry out of range.
func (q *search) start() error {
	q.started = true
	pos := q.f.shape.slotPos(q.slot)
	q.f.pages.Load(int(pos), SlotSize, 0)
	b, err := q.f.at(pos, SlotSize, q.buf[:])
	if err != nil {
		return err
	}
	newest := int32(binary.BigEndian.Uint32(b))
	q.header, q.damaged = q.f.header, q.f.damaged
	if proof := cmp.Or(q.f.pending, q.x.adopted.proofOf(q.f)); proof != nil {
		newest, q.header = proof.slots[q.slot], proof.Header
	} else if q.x.opts.ReadOnly {
		if q.header, q.damaged, err = q.f.readHeader(); err != nil {
			return err
		}
	}
	// The entry that the header is about to count is complete, because its slot was set after it.
	last := min(q.header.IndexCount, q.f.shape.Entries-1)
	if q.damaged != nil {
		last = q.f.shape.Entries - 1 // as far as the chain goes
	} else if q.header.excludes(q.begin, q.end) {
		q.trial = trialSteps
	}
	if newest < 0 || newest > last {
		return cmp.Or(q.damaged, q.f.corrupt(pos, fmt.Errorf("%w: slot %d begins with entry %d of %d", errChain, q.slot, newest, last)))
	}
	q.next = newest
	return q.damaged
}

// walk reads the next entries of the chain.
func (q *search) walk() error {
	for range batchSteps {
		number, pos := q.next, q.f.shape.entryPos(q.next)
		waited := q.load(int(pos))
		b, err := q.f.at(pos, EntrySize, q.buf[:])
		q.next = 0
		if err != nil {
			return err
		}
		e := decodeEntry(b)
		if err := e.Check(number); err != nil {
			return q.f.corrupt(pos, err)
		}
		if e.KeyHash == q.signed || e.KeyHash == q.absolute {
			if q.damaged != nil || q.header.mayMatch(number, e, q.begin, q.end) {
				q.hits = append(q.hits, Hit{q.f.path, number, e})
			}
		}
		if q.trial > 0 {
			q.trial--
			if len(q.hits) > 0 || q.header.endsBefore(e) {
				q.trial = -1
			} else if q.trial == 0 {
				return nil
			}
		}
		if q.next = e.Previous; q.next == 0 || len(q.hits) >= batchHits || waited {
			return nil
		}
	}
	return nil
}

// load brings the entry at pos into the page cache, and reports whether it waited for the disk.
func (q *search) load(pos int) (waited bool) {
	if step := q.last - pos; step > 0 && step <= shortStep && q.f.pages.Missing(pos, EntrySize) {
		q.f.pages.Announce(max(pos-chainAhead, 0), min(pos, chainAhead), 0)
	}
	q.last = pos
	return q.f.pages.Load(pos, EntrySize, 0)
}
