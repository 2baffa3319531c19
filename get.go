package rocketstore

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// GetStatus is the outcome of a Get. The names are those of the Java store.
type GetStatus int

// Values of [GetResult].Status.
const (
	Found               GetStatus = iota // records were found
	NoMatchedMessage                     // no scanned record passed the filter; continue at Next
	MessageWasRemoving                   // the records at this offset were deleted; continue at Next
	NoMatchedLogicQueue                  // there is no such queue
	NoMessageInQueue                     // the queue is empty
	OffsetTooSmall                       // Next is the smallest offset
	OffsetOverflowOne                    // the offset is the end of the queue: wait for the next message
	OffsetOverflowBadly                  // the offset is beyond the end; Next is the end
)

// String returns the name that the Java store uses.
func (s GetStatus) String() string {
	return [...]string{
		"FOUND", "NO_MATCHED_MESSAGE", "MESSAGE_WAS_REMOVING", "NO_MATCHED_LOGIC_QUEUE", "NO_MESSAGE_IN_QUEUE",
		"OFFSET_TOO_SMALL", "OFFSET_OVERFLOW_ONE", "OFFSET_OVERFLOW_BADLY",
	}[s]
}

// GetRequest asks for records of one queue.
type GetRequest struct {
	Topic   string
	QueueID int32
	Offset  int64 // queue offset of the first record
	// Max limits the number of records. Default 32.
	Max int
	// MaxBytes ends the result after the record that reaches this total size. Default 256 KiB.
	MaxBytes int
	// Filter selects records by tags code; nil selects all. The code is a hash, so also compare the tag itself.
	// It runs under a lock that [Store.Truncate] takes. If you use that, Filter must not call the store.
	Filter func(tagsCode int64) bool
	// Trust skips the CRC check of bodies, or all checks. Default commitlog.TrustNothing.
	Trust commitlog.Trust
}

// GetResult is the answer to a [GetRequest]. Its records are lent: their slices are the bytes of the log itself. Never
// write to them. A write crashes the process or damages the stored message. Change a [commitlog.Record.Clone] instead.
// A read crashes it too if the disk fails or another program cuts the file, unless it runs inside [mappedfile.Guard].
type GetResult struct {
	Status   GetStatus
	Next     int64 // queue offset for the next request
	Min, Max int64 // bounds of the queue; Max is the last offset plus one
	// Records point into the mapped log until Release. With commitlog.TrustAll only PhysicalOffset and Size are set.
	Records []commitlog.Record
	// Offsets are the queue offsets of Records, valid until Release. They differ from Record.QueueOffset in a light queue.
	Offsets []int64

	views []mappedfile.View // a later view may be part of an earlier view; records from an archive have none
	size  int               // bytes of the records
	spare *spare            // where the slices go on Release
	loan  uint64            // spare.returns when the result got it
}

// Raw returns the stored bytes of record i, valid until Release. Do not write to them.
func (r *GetResult) Raw(i int) []byte {
	if len(r.views) == 0 {
		return r.spare.archived.Raw[i]
	}
	return r.views[i].Bytes()[:r.Records[i].Size]
}

// Release returns the borrowed memory and empties the result. A second call does nothing, even on a copy of the result.
// Slices copied out before, such as a Body, become invalid: reading one may crash the process.
// Use [commitlog.Record.Clone] to keep a record.
func (r *GetResult) Release() {
	if used := r.spare; used != nil && used.returns.CompareAndSwap(r.loan, r.loan+1) {
		for i := range r.views {
			r.views[i].Release()
		}
		clear(r.views)
		clear(r.Records)
		used.records, used.offsets, used.views = r.Records[:0], r.Offsets[:0], r.views[:0]
		spares.Put(used)
	}
	r.views, r.Records, r.Offsets, r.spare = nil, nil, nil, nil
}

// spare holds the slices of a result between two Gets.
type spare struct {
	returns   atomic.Uint64 // counts the releases
	records   []commitlog.Record
	offsets   []int64
	views     []mappedfile.View
	selection selection // used only while records are collected
	archived  archive.Batch
}

// spares serves all stores. A pool inside a store would keep it alive for one collection after Close.
var spares = sync.Pool{New: func() any { return new(spare) }}

// maxScan limits how many units one Get scans while a filter or a gap skips them. Java's limit is 16,000 bytes.
const maxScan = 800

// Get lends the records that a queue has now, while [Store.Poll] waits for some and [Store.Messages] copies them. Call
// [GetResult.Release] when you are done. You must not write to the records' bytes. Queue offsets without a message are skipped.
// Deleted messages get a result of their own, with the status OffsetTooSmall or MessageWasRemoving.
//
// Get never serves a damaged record. If the first record is damaged, Get returns a [*mappedfile.CorruptError], and Next
// is the offset after it.
//
// An unknown queue has the status NoMatchedLogicQueue. If no message can have its topic or id, Get also returns an error that
// matches consumequeue.ErrName; see message.EscapeName.
//
// One call may miss the newest messages, and so may its Max. To find every earlier put, follow Next until it stays the same.
//
// In a group, Get and all other reads first repair the damage from other members, which may take seconds. While that is
// not possible yet, the error is [ErrNotMended], and Next stays at the message.
//
// While a full disk keeps messages out of the queues, a read at the end returns [ErrDiskFull] with the bounds so far.
func (s *Store) Get(ctx context.Context, req GetRequest) (GetResult, error) {
	if s.core().IsClosed() {
		return GetResult{}, ErrClosed
	}
	s.core().Cuts().RLock()
	defer s.core().Cuts().RUnlock()
	return s.get(ctx, req)
}

// get is Get for a caller that holds cuts for reading.
func (s *Store) get(ctx context.Context, req GetRequest) (GetResult, error) {
	if req.Max <= 0 {
		req.Max = 32
	}
	if req.MaxBytes <= 0 {
		req.MaxBytes = 256 << 10
	}
	q := s.core().Queues().Lookup(req.Topic, req.QueueID)
	if _, end := s.core().Stored(q); req.Offset >= end && !s.core().Mode().OnlyReads() {
		if err := s.core().WaitQueue(ctx, names.Queue{Topic: req.Topic, ID: req.QueueID}); err != nil {
			res := GetResult{Next: req.Offset}
			res.Min, res.Max = s.core().Stored(q)
			return res, err
		}
		q = s.core().Queues().Lookup(req.Topic, req.QueueID)
	}
	res := GetResult{Next: req.Offset}
	first, end := s.core().Stored(q)
	if req.Offset < first {
		if err := s.core().Reader().RepairMin(q); err != nil {
			res.Min, res.Max = s.core().WithGap(q, first, end)
			return res, err
		}
		first, end = s.core().Stored(q)
	}
	res.Min, res.Max = s.core().WithGap(q, first, end)
	res.Min = s.core().FirstFor(q, req.Offset, res.Min)
	old := s.core().ArchiveAt(q, req.Offset)
	switch {
	case q == nil:
		res.Status, res.Next = NoMatchedLogicQueue, 0
		return res, s.core().CheckName(req.Topic, req.QueueID)
	case res.Max == 0:
		res.Status, res.Next = NoMessageInQueue, 0
	case req.Offset < res.Min && old == nil:
		res.Status, res.Next = OffsetTooSmall, res.Min
	case req.Offset == res.Max:
		res.Status = OffsetOverflowOne
	case req.Offset > res.Max:
		res.Status, res.Next = OffsetOverflowBadly, res.Max
	case req.Offset >= end: // the gap at the end of the queue
		res.Status, res.Next = NoMatchedMessage, s.core().SkipGap(q, req.Offset)
		if res.Next == req.Offset {
			res.Status = OffsetOverflowOne
		}
	default:
		res.spare = spares.Get().(*spare)
		res.Records, res.Offsets, res.views, res.loan = res.spare.records, res.spare.offsets, res.spare.views, res.spare.returns.Load()
		var err error
		if old != nil {
			err = res.collectArchived(old, &req, end)
		} else {
			err = s.collect(q, &req, &res, end)
			if s.core().HasLeftLog(q, req.Offset) { // retention has overtaken the read
				res.Release()
				return s.get(ctx, req)
			} else if res.Status == MessageWasRemoving {
				res.Min = max(res.Min, min(res.Next, s.core().FirstKept(q)))
			}
		}
		if len(res.Records) == 0 { // an empty result needs no Release
			spares.Put(res.spare)
			res.Records, res.Offsets, res.views, res.spare = nil, nil, nil, nil
		}
		return res, err
	}
	return res, nil
}

// misses reports whether a reader at a queue offset has missed messages. Those that compaction has dropped do not count.
func (s *Store) misses(q QueueInfo, at int64) bool {
	return at < q.Min && s.core().ArchiveAt(s.core().Queues().Lookup(q.Topic, q.QueueID), at) == nil
}

// unitBatch is how many units are read at a time.
const unitBatch = 64

// collect fills a result from the units of a queue, up to the queue offset end.
func (s *Store) collect(q *consumequeue.Queue, req *GetRequest, res *GetResult, end int64) error {
	res.Status = NoMatchedMessage
	units := &res.spare.selection.room
	for most := int(min(int64(max(maxScan, req.Max)), end-res.Next)); most > 0; {
		want := min(unitBatch, most)
		if req.Filter == nil {
			want = min(want, req.Max-len(res.Records))
		}
		n, err := q.Read(res.Next, units[:want])
		if err != nil && len(res.Records) > 0 {
			return nil // the next Get starts here and returns the error
		}
		if err != nil {
			return res.handleDeleted(q, err)
		}
		if n == 0 {
			return nil
		}
		most -= n
		more := false
		err = mappedfile.Guard(derive.CommitLogDir, func() (err error) {
			more, err = s.addRecords(q, req, res, units[:n])
			return err
		})
		if err != nil && len(res.Records) > 0 {
			return nil // as above
		}
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// addRecords adds the records of units, which start at res.Next, and reports whether there is room for more.
// While it runs, records past len(res.Offsets) have been read ahead but not verified.
func (s *Store) addRecords(q *consumequeue.Queue, req *GetRequest, res *GetResult, units []consumequeue.Unit) (bool, error) {
	c := &res.spare.selection
	c.reset(units, req.Filter)
	defer func() {
		c.reset(nil, nil)
		res.dropAhead()
	}()
	for i := range units {
		at := res.Next
		if !c.wants(i) {
			if s.core().Reader().CanRepair() && !units[i].Valid() { // the filter has seen a damaged tags code
				return false, s.repairFiltered(q, res)
			}
			res.Next++
			continue
		}
		if len(res.Offsets) == len(res.Records) {
			s.readAhead(q, c, i, req, res)
		}
		err := s.verifyNext(q, at, &units[i], req.Trust, res)
		switch {
		case err != nil && len(res.Offsets) > 0:
			return false, nil // the next Get starts here and reports it
		case errors.Is(err, mappedfile.ErrOutOfRange):
			res.Status, res.Next = MessageWasRemoving, at+1
			continue
		case res.Status == MessageWasRemoving:
			return false, nil // a record or an error would hide the deletion
		case err != nil:
			if !errors.Is(err, ErrNotMended) {
				res.Next++
			}
			return false, err
		}
		res.Status, res.Next = Found, at+1
		res.Offsets = append(res.Offsets, at)
		res.size += int(units[i].Size)
		if len(res.Offsets) >= req.Max || res.size >= req.MaxBytes {
			return false, nil
		}
	}
	return true, nil
}

// repairFiltered repairs the invalid unit at res.Next, so that the next Get can filter it. It passes over a lost message.
func (s *Store) repairFiltered(q *consumequeue.Queue, res *GetResult) error {
	if len(res.Offsets) > 0 {
		return nil // the next Get starts here
	}
	_, v, err := s.core().Reader().RecordOf(q, res.Next, &consumequeue.Unit{})
	v.Release()
	if errors.Is(err, ErrCorrupt) {
		res.Next++
	}
	return err
}

// verifyNext checks the next record against its unit. If that fails, or readAhead stopped there, it reads the record to learn why.
func (s *Store) verifyNext(q *consumequeue.Queue, at int64, u *consumequeue.Unit, trust commitlog.Trust, res *GetResult) error {
	if n := len(res.Offsets); n < len(res.Records) {
		if trust == commitlog.TrustAll {
			return nil
		}
		if r := &res.Records[n]; s.core().Reader().CheckUnit(q, at, u, r) == nil && !s.core().Reader().Doubts(q, at, r) {
			return nil
		}
		res.dropAhead()
	}
	r, v, err := s.core().Reader().RecordOf(q, at, u)
	if err == nil {
		res.Records, res.views = append(res.Records, r), append(res.views, v)
	}
	return err
}

// readAhead reads the wanted records, starting at unit i, until the result is full or a record is unreadable.
func (s *Store) readAhead(q *consumequeue.Queue, c *selection, i int, req *GetRequest, res *GetResult) {
	n, size := 0, res.size
	for ; i < len(c.units) && len(res.Records)+n < req.Max && size < req.MaxBytes; i++ {
		u := &c.units[i]
		if !c.wants(i) {
			continue
		}
		if !u.Valid() {
			break
		}
		c.places[n] = commitlog.Place{Offset: u.PhysicalOffset, Size: u.Size}
		n++
		size += int(u.Size)
	}
	if cold := s.core().Reader().LastCold(c.places[:n]); cold >= 0 {
		s.core().Reader().ReadAhead(q, res.Next, cold, c.wantedTags())
	}
	res.Records, res.views = s.core().Log().ReadMany(c.places[:n], req.Trust, res.Records, res.views)
}

// dropAhead releases the records that were read ahead but not used.
func (r *GetResult) dropAhead() {
	n := len(r.Offsets)
	if n == len(r.Records) {
		return
	}
	for _, v := range r.views[n:] {
		v.Release()
	}
	clear(r.Records[n:])
	clear(r.views[n:])
	r.Records, r.views = r.Records[:n], r.views[:n]
}

// selection tracks which units of a batch pass the filter.
type selection struct {
	room   [unitBatch]consumequeue.Unit
	places [unitBatch]commitlog.Place
	tags   [unitBatch]int64
	units  []consumequeue.Unit // in room
	filter func(tagsCode int64) bool
	asked  int    // units that the filter has seen; it sees each once
	wanted uint64 // one bit per unit
}

func (c *selection) reset(units []consumequeue.Unit, filter func(int64) bool) {
	c.units, c.filter, c.asked, c.wanted = units, filter, 0, 0
}

// wants reports whether unit i passes the filter.
func (c *selection) wants(i int) bool {
	for ; c.asked <= i; c.asked++ {
		u := &c.units[c.asked]
		if u.IsFiller() {
			continue
		}
		if c.filter == nil || c.filter(u.TagsCode) {
			c.wanted |= 1 << c.asked
		}
	}
	return c.wanted>>i&1 != 0
}

// wantedTags returns the tags codes that have passed the filter, or nil if there is no filter.
func (c *selection) wantedTags() []int64 {
	if c.filter == nil {
		return nil
	}
	tags := c.tags[:0]
	for i, u := range c.units[:c.asked] {
		if c.wants(i) && !slices.Contains(tags, u.TagsCode) {
			tags = append(tags, u.TagsCode)
		}
	}
	return tags
}

// handleDeleted turns the error for a unit that retention has just deleted into OffsetTooSmall.
func (r *GetResult) handleDeleted(q *consumequeue.Queue, err error) error {
	first, _ := q.Bounds()
	if !errors.Is(err, mappedfile.ErrOutOfRange) || r.Next >= first {
		return err
	}
	r.Status, r.Next, r.Min = OffsetTooSmall, first, first
	return nil
}

// collectArchived is collect for an archive.
func (r *GetResult) collectArchived(a archive.Reader, req *GetRequest, end int64) (err error) {
	b := &r.spare.archived
	b.Reset(req.Max, req.MaxBytes, req.Filter)
	r.Status = NoMatchedMessage
	r.Next, err = a.Read(req.Offset, end, b)
	if len(b.Records) > 0 { // the next Get returns the error
		r.Status, r.Records, r.Offsets = Found, append(r.Records, b.Records...), append(r.Offsets, b.Offsets...)
		return nil
	}
	if errors.Is(err, ErrCorrupt) {
		r.Next++
	}
	return err
}
