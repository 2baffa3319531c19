package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/message"
)

// Looked describes how much of the store a search covered.
type Looked struct {
	IndexFiles int `json:"indexFiles"` // index files searched
	// From and To bound the part of the commit log that was scanned because the index had no hit. Both are 0 without a
	// scan.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// LogStart and LogEnd are the bounds of the log's segments at that time.
	LogStart int64 `json:"logStart"`
	LogEnd   int64 `json:"logEnd"`
	At       int64 `json:"at"` // time of the search in ms
}

// Scanned reports whether the log was scanned.
func (l *Looked) Scanned() bool { return l.To > l.From }

// String describes the search in words.
func (l *Looked) String() string {
	switch {
	case !l.Scanned():
		return fmt.Sprintf("searched %d index files", l.IndexFiles)
	case l.From > l.LogStart:
		return fmt.Sprintf("searched %d index files and the log from %d to %d; the log begins at %d", l.IndexFiles, l.From, l.To, l.LogStart)
	}
	return fmt.Sprintf("searched %d index files and the whole log, %d to %d", l.IndexFiles, l.From, l.To)
}

// FindOptions configure [Dir.Find].
type FindOptions struct {
	// MaxScan limits the fallback scan to this many bytes at the end of the log. 0 means the whole log.
	MaxScan int64
	// Looked, if not nil, is updated during the search.
	Looked *Looked
	// Unpack yields the matching messages inside a batch of 5.x instead of its record; see [Dir.Messages].
	Unpack bool

	homeTopic string // optional; limits an index lookup to this topic and those that hold copies of its messages
}

// Find yields the records that match f, in log order. It first tries the physical offset inside an offset message
// id. Then it looks up the key, unique key or id in the index, for f.Topic or for every topic with queues. If
// neither finds a record, it scans the last o.MaxScan bytes of the log.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) Find(ctx context.Context, f Filter, o FindOptions, report func(Finding)) iter.Seq2[LogRecord, error] {
	return func(yield func(LogRecord, error) bool) {
		d.newSearch(&f, o, report, yield).run(func(s *search) error {
			err := s.byOffset()
			if err == nil && !s.found {
				err = s.byIndex(ctx, o.homeTopic)
			}
			if err == nil && !s.found {
				err = s.byScan(ctx, o.MaxScan)
			}
			return err
		})
	}
}

// search is one run of Find.
type search struct {
	dir    *Dir
	filter *Filter
	looked *Looked
	report func(Finding)
	yield  func(LogRecord, error) bool
	unpack bool
	found  bool
}

func (d *Dir) newSearch(f *Filter, o FindOptions, report func(Finding), yield func(LogRecord, error) bool) *search {
	s := &search{dir: d, filter: f, looked: o.Looked, report: report, yield: yield, unpack: o.Unpack}
	if s.looked == nil {
		s.looked = &Looked{}
	}
	*s.looked = Looked{At: time.Now().UnixMilli()}
	return s
}

// run calls a search strategy and yields the error that ended it.
func (s *search) run(strategy func(*search) error) {
	if err := strategy(s); err != nil && !errors.Is(err, errStop) {
		s.yield(LogRecord{}, err)
	}
}

// emit yields a record or an error.
func (s *search) emit(r LogRecord, err error) error {
	s.found = s.found || err == nil
	if err == nil && s.unpack && r.isPacked() {
		for _, m := range s.dir.Messages(s.filter, &r) {
			if !s.yield(m, nil) {
				return errStop
			}
		}
		return nil
	}
	if !s.yield(r, err) {
		return errStop
	}
	return nil
}

// byOffset reads the record that an offset message id points to.
func (s *search) byOffset() error {
	id, err := s.dir.currentID(s.filter.ID)
	if err != nil && !s.yield(LogRecord{}, err) {
		return errStop
	}
	s.filter.ID = id
	host, off, err := message.ParseOffsetID(id)
	if err != nil || off < 0 {
		return nil //nolint:nilerr // the id is a unique key or empty
	}
	r, ok, err := s.dir.RecordAt(off, s.report)
	if err != nil {
		return s.emit(LogRecord{}, err)
	}
	if ok && r.StoreHost == host && s.dir.Match(s.filter, &r) {
		return s.emit(r, nil)
	}
	return nil
}

// byIndex looks up the filter's key in the index.
func (s *search) byIndex(ctx context.Context, homeTopic string) error {
	key := cmp.Or(s.filter.Key, s.filter.UniqueKey, s.filter.ID)
	if key == "" {
		return nil
	}
	topics := []string{s.filter.Topic}
	if s.filter.Topic == "" {
		var err error
		if topics, err = s.dir.topics(); err != nil {
			if err := s.emit(LogRecord{}, err); err != nil {
				return err
			}
		}
	}
	if homeTopic != "" {
		topics = slices.DeleteFunc(topics, func(topic string) bool { return topic != homeTopic && !holdsCopies(topic) })
	}
	offsets, err := s.dir.lookUpKey(ctx, key, topics, s.looked, s.report)
	if len(offsets) > 0 { // without a hit, the scan covers the batches
		offsets, err = s.dir.withBatches(ctx, offsets, topics)
	}
	if err != nil {
		if err := s.emit(LogRecord{}, err); err != nil {
			return err
		}
	}
	records := hitReader{recordReader: recordReader{dir: s.dir}}
	defer records.close()
	for ; len(offsets) > 0 && ctx.Err() == nil; offsets = offsets[1:] {
		r, ok, err := records.readFirst(offsets, s.report)
		if err == nil && (!ok || !s.dir.Match(s.filter, &r)) {
			continue
		}
		if err := s.emit(r.clone(), err); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// byScan reads the last bytes of the log.
func (s *search) byScan(ctx context.Context, limit int64) error {
	segs, _, err := s.dir.Segments(func(Finding) {})
	if err != nil || len(segs) == 0 {
		return err
	}
	l := s.looked
	l.LogStart, l.LogEnd = segs[0].Start, segs[len(segs)-1].End()
	l.From = l.LogStart
	if limit > 0 && l.LogEnd-limit > l.From {
		end, err := s.dir.dataEnd(ctx, segs)
		if err != nil {
			return err
		}
		l.From = max(end-limit, l.LogStart)
	}
	l.To = l.From
	for r, err := range s.dir.Log(ctx, LogRange{From: l.From}, s.report) {
		if err == nil {
			l.To = r.PhysicalOffset + int64(r.Size)
			if !s.dir.Match(s.filter, &r) {
				continue
			}
		}
		if err := s.emit(r, err); err != nil {
			return err
		}
	}
	return nil
}

// lookUpKey returns the sorted, distinct offsets that the index has for a key in any of the topics. It returns none
// if there are more than maxHits.
func (d *Dir) lookUpKey(ctx context.Context, key string, topics []string, looked *Looked, report func(Finding)) ([]int64, error) {
	hashes := make([]int32, len(topics))
	for i, topic := range topics {
		hashes[i] = index.KeyHash(topic, key)
	}
	var offsets []int64
	for x, err := range d.IndexFiles(ctx, report) {
		if err != nil {
			return nil, fmt.Errorf("search the index: %w", err)
		}
		looked.IndexFiles++
		for off, err := range x.lookUp(hashes) {
			if err != nil {
				return nil, err
			}
			if offsets = append(offsets, off); len(offsets) > maxHits {
				return nil, nil
			}
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets), nil
}
