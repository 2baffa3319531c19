package halftx

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/message"
)

// opBucket is the number of op messages per bucket.
const opBucket = 256

// newHalf describes a half message that was just stored.
func newHalf(res change.Result, m *message.Message) halves.Half {
	h := halves.Half{
		Number: res.QueueOffset, PhysicalOffset: res.PhysicalOffset, Size: int32(res.Size), StoreTimestamp: res.StoreTimestamp,
		Born: cmp.Or(m.BornTimestamp, res.StoreTimestamp),
	}
	h.Describe(m.Properties, message.CRC(m.Body))
	return h
}

// halfSet keeps the open transactions of a running store up to date. The engine records its own writes at once, and skips them
// when it later reads the two topics in order.
type halfSet struct {
	loaded   atomic.Bool // both topics have been read once
	mu       sync.Mutex  // guards all below
	open     *halves.Set
	ends     map[int64]change.Result // by number: outcomes that lack their op messages
	replaced map[int64][]int64       // by number: the older copies, unless the stored progress had passed them
	stored   int64                   // that progress in the half topic
	readHalf int64                   // next queue offset of the half topic to read
	readOps  int64                   // next queue offset of the op topic to read
	ownHalf  map[int64]struct{}      // own half messages at or after readHalf
	ownOps   map[int64]int64         // own op messages at or after readOps, with the highest number that each ends
	buckets  []bucket                // op messages between the progress and readOps
	// unreadable lists half messages in order. The progress waits for them, because a repair may bring them back.
	unreadable []int64
}

// bucket is a run of op messages: its first queue offset and the highest number that it ends.
type bucket struct{ from, greatest int64 }

func newHalfSet(from halves.Progress) *halfSet {
	s := &halfSet{}
	s.restart(from)
	return s
}

// restart empties the set, which then reads the two topics from the given queue offsets on.
func (s *halfSet) restart(from halves.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open, s.ends, s.ownHalf, s.ownOps = halves.NewSet(), map[int64]change.Result{}, map[int64]struct{}{}, map[int64]int64{}
	s.readHalf, s.readOps, s.buckets, s.unreadable = from.Half, from.Op, nil, nil
	s.replaced, s.stored = map[int64][]int64{}, from.Half
	s.loaded.Store(false)
}

// put records a half message that was just stored.
func (s *halfSet) put(h halves.Half) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.Number < s.readHalf {
		return // it was read meanwhile
	}
	s.ownHalf[h.Number] = struct{}{}
	s.add(&h)
}

// add inserts a half message instead of its older copy. The caller holds mu.
func (s *halfSet) add(h *halves.Half) {
	older := s.open.Add(h)
	if older == nil {
		return
	}
	numbers := append(s.replaced[older.Number], older.Number)
	delete(s.replaced, older.Number)
	s.replaced[h.Number] = slices.DeleteFunc(numbers, func(n int64) bool { return n < s.stored })
}

// replacedBy returns the older copies of an open half message.
func (s *halfSet) replacedBy(number int64) []int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.replaced[number])
}

// setStored notes the stored progress in the half topic.
func (s *halfSet) setStored(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored = number
}

// read records a half message read from the topic. h is nil for a filler or an unreadable message.
func (s *halfSet) read(at int64, h *halves.Half, unreadable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readHalf = at + 1
	if _, known := s.ownHalf[at]; known { // put recorded it meanwhile
		delete(s.ownHalf, at)
	} else if h != nil {
		s.add(h)
	} else if unreadable {
		s.unreadable = append(s.unreadable, at)
	}
}

// forgetUnreadable gives up the unreadable half messages before a queue offset, which retention has deleted.
func (s *halfSet) forgetUnreadable(before int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := slices.BinarySearch(s.unreadable, before)
	s.unreadable = s.unreadable[n:]
}

func (s *halfSet) oldestUnreadable() (number int64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unreadable) == 0 {
		return 0, false
	}
	return s.unreadable[0], true
}

func (s *halfSet) unreadableNumbers() []int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.unreadable)
}

// nextHalf returns the queue offset of the next unknown half message before end.
func (s *halfSet) nextHalf(end int64) (int64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; s.readHalf < end; s.readHalf++ {
		if _, known := s.ownHalf[s.readHalf]; !known {
			return s.readHalf, true
		}
		delete(s.ownHalf, s.readHalf)
	}
	return 0, false
}

// removeEnded is [halves.Set.End]. The caller holds mu.
func (s *halfSet) removeEnded(number, op int64) int64 {
	greatest := s.open.End(number, op)
	for _, n := range [...]int64{number, greatest} {
		if len(s.ends)+len(s.replaced) > 0 && s.open.Get(n) == nil {
			delete(s.ends, n)
			delete(s.replaced, n)
		}
	}
	return greatest
}

// op records an op message that was just stored.
func (s *halfSet) op(res change.Result, number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, greatest := res.QueueOffset, s.removeEnded(number, res.PhysicalOffset)
	if at >= s.readOps {
		s.ownOps[at] = greatest
	}
}

// readOp records an op message read from the topic. op is its physical offset.
func (s *halfSet) readOp(at int64, numbers []int64, op int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	greatest := int64(-1)
	for _, n := range numbers {
		greatest = max(greatest, s.removeEnded(n, op))
	}
	delete(s.ownOps, at)
	s.passOp(at, greatest)
}

// nextOp returns the queue offset of the next unknown op message before end.
func (s *halfSet) nextOp(end int64) (int64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.readOps < end {
		greatest, known := s.ownOps[s.readOps]
		if !known {
			return s.readOps, true
		}
		delete(s.ownOps, s.readOps)
		s.passOp(s.readOps, greatest)
	}
	return 0, false
}

// passOp moves readOps past an op message and adds the message to a bucket. The caller holds mu.
func (s *halfSet) passOp(at, greatest int64) {
	s.readOps = at + 1
	if n := len(s.buckets); n == 0 || at-s.buckets[n-1].from >= opBucket {
		s.buckets = append(s.buckets, bucket{at, greatest})
	} else {
		s.buckets[n-1].greatest = max(s.buckets[n-1].greatest, greatest)
	}
}

// progress returns how far both topics are finished. Every earlier half message has ended or has a later copy, and no
// earlier op message names a later half message.
func (s *halfSet) progress() halves.Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := halves.Progress{Half: s.readHalf, Op: s.readOps}
	if h := s.open.From(0); h != nil {
		p.Half = min(p.Half, h.Number)
	}
	if len(s.unreadable) > 0 {
		p.Half = min(p.Half, s.unreadable[0])
	}
	for len(s.buckets) > 0 && s.buckets[0].greatest < p.Half {
		s.buckets = s.buckets[1:]
	}
	if len(s.buckets) > 0 {
		p.Op = s.buckets[0].from
	}
	return p
}

// end returns the number after the last known half message.
func (s *halfSet) end() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.open.Last(); h != nil {
		return max(s.readHalf, h.Number+1)
	}
	return s.readHalf
}

// copyOut returns a copy of the half message that lookup finds.
func (s *halfSet) copyOut(lookup func(*halves.Set) *halves.Half) (halves.Half, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := lookup(s.open); h != nil {
		return *h, true
	}
	return halves.Half{}, false
}

// find returns the open copy of a half message's transaction.
func (s *halfSet) find(named halves.Half) (halves.Half, bool) {
	return s.copyOut(func(open *halves.Set) *halves.Half { return open.Find(&named) })
}

// copyOf returns the open copy that names a half message as its original.
func (s *halfSet) copyOf(number int64) (halves.Half, bool) {
	return s.copyOut(func(open *halves.Set) *halves.Half { return open.CopyOf(number) })
}

// from returns the first open half message at or after a number.
func (s *halfSet) from(number int64) (halves.Half, bool) {
	return s.copyOut(func(open *halves.Set) *halves.Half { return open.From(number) })
}

// recount sets the check count of an open half message, and whether its last question went unsent.
func (s *halfSet) recount(number int64, checks int, unsent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.open.Get(number); h != nil {
		h.Checks, h.Unsent = checks, unsent
	}
}

// all yields the half messages that have no outcome, by number. It holds no lock while the caller works.
func (s *halfSet) all() iter.Seq[halves.Half] {
	return func(yield func(halves.Half) bool) {
		for h, ok := s.undecidedFrom(0); ok && yield(h); {
			h, ok = s.undecidedFrom(h.Number + 1)
		}
	}
}

// undecidedFrom is from for the half messages without an outcome. It takes the lock once, because an op message removes both.
func (s *halfSet) undecidedFrom(number int64) (halves.Half, bool) {
	return s.copyOut(func(open *halves.Set) *halves.Half {
		h := open.From(number)
		for ; h != nil; h = open.From(h.Number + 1) {
			if _, ended := s.ends[h.Number]; !ended {
				break
			}
		}
		return h
	})
}

// commit remembers a commit until its op message is written.
func (s *halfSet) commit(number int64, res change.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends[number] = res
}

// drop removes a half message whose outcome lies at a physical offset.
func (s *halfSet) drop(number, outcome int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeEnded(number, outcome)
}

// committed returns the commit of a half message whose op message is still missing.
func (s *halfSet) committed(number int64) (change.Result, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	res, ok := s.ends[number]
	return res, ok
}

// outcomes returns the outcomes that lack their op messages, by number.
func (s *halfSet) outcomes() map[int64]change.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.ends, func(number int64, _ change.Result) bool { return s.open.Get(number) == nil }) // a copy has replaced it
	return maps.Clone(s.ends)
}
