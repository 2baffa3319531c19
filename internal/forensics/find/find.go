package find

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/moved"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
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

// Options configure [InLog].
type Options struct {
	// MaxScan limits the fallback scan to this many bytes at the end of the log. 0 means the whole log.
	MaxScan int64
	// IndexOnly leaves out the fallback scan of a search by key or id.
	IndexOnly bool
	// Looked, if not nil, is updated during the search.
	Looked *Looked
	// Unpack yields the matching messages inside a batch of 5.x instead of its record; see [Messages].
	Unpack bool

	homeTopic string // optional; limits an index lookup to this topic and those that hold copies of its messages
}

// InLog yields the records that match f, in log order. It first tries the physical offset inside an offset message
// id. Then it looks up the key, unique key or id in the index, for f.Topic or for every topic with queues. If
// neither finds a record, it scans the last o.MaxScan bytes of the log.
//
// An error means that something could not be read. The caller may continue.
func InLog(ctx context.Context, d *read.Dir, f Filter, o Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return func(yield func(read.LogRecord, error) bool) {
		newSearch(d, &f, o, report, yield).run(func(s *search) error {
			err := s.byOffset()
			if err == nil && !s.found && d.HasPushdown() {
				return s.keyByPushdown(ctx)
			}
			if err == nil && !s.found {
				err = s.byIndex(ctx, o.homeTopic)
			}
			if err == nil && !s.found && !o.IndexOnly {
				err = s.byScan(ctx, o.MaxScan)
			}
			return err
		})
	}
}

// CopiesOf yields the records with a unique key, of which one is known to be in a topic. Its index lookup covers only the
// topics that may hold that message, and so does its search of the archives.
func CopiesOf(ctx context.Context, d *read.Dir, unique, topic string, o Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	if !read.HoldsCopies(topic) {
		o.homeTopic = topic
	}
	f := Filter{UniqueKey: unique}
	hits := InLog(ctx, d, f, o, report)
	if o.homeTopic != "" {
		set := d.Archives()
		defer set.Close()
		f.OneOf = make([][]Filter, 1)
		for _, q := range set.Queues {
			if read.HoldsCopies(q.Topic) {
				f.OneOf[0] = append(f.OneOf[0], Filter{Topic: q.Topic})
			}
		}
	}
	return WithArchived(ctx, d, hits, ArchiveOptions{Filter: f}, report)
}

// search is the state of one search.
type search struct {
	dir    *read.Dir
	filter *Filter
	looked *Looked
	report func(finding.Finding)
	yield  func(read.LogRecord, error) bool
	unpack bool
	found  bool
	// keptDone is set once the kept files have answered a search by key. A scan then reads only the log.
	keptDone bool
}

func newSearch(d *read.Dir, f *Filter, o Options, report func(finding.Finding), yield func(read.LogRecord, error) bool) *search {
	s := &search{dir: d, filter: f, looked: o.Looked, report: report, yield: yield, unpack: o.Unpack}
	if s.looked == nil {
		s.looked = &Looked{}
	}
	*s.looked = Looked{At: time.Now().UnixMilli()}
	return s
}

// run calls a search strategy and yields the error that ended it.
func (s *search) run(strategy func(*search) error) {
	if err := strategy(s); err != nil && !errors.Is(err, finding.ErrStop) {
		s.yield(read.LogRecord{}, err)
	}
}

// emit yields a record or an error.
func (s *search) emit(r read.LogRecord, err error) error {
	s.found = s.found || err == nil
	if err == nil && s.unpack && read.IsPacked(&r) {
		for _, m := range Messages(s.dir, s.filter, &r) {
			if !s.yield(m, nil) {
				return finding.ErrStop
			}
		}
		return nil
	}
	if !s.yield(r, err) {
		return finding.ErrStop
	}
	return nil
}

// byOffset reads the record that an offset message id points to.
func (s *search) byOffset() error {
	id, err := currentID(s.dir, s.filter.ID)
	if err != nil && !s.yield(read.LogRecord{}, err) {
		return finding.ErrStop
	}
	s.filter.ID = id
	host, off, err := message.ParseOffsetID(id)
	if err != nil || off < 0 {
		return nil //nolint:nilerr // the id is a unique key or empty
	}
	r, ok, err := s.dir.RecordAt(off, s.report)
	if err != nil {
		return s.emit(read.LogRecord{}, err)
	}
	if ok && r.StoreHost == host && Match(s.dir, s.filter, &r) {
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
	if s.filter.Topic == "" || names.IsLight(s.filter.Topic) { // the index has a record under its own topic
		var err error
		if topics, err = s.dir.Topics(); err != nil {
			if err := s.emit(read.LogRecord{}, err); err != nil {
				return err
			}
		}
	}
	if homeTopic != "" {
		topics = slices.DeleteFunc(topics, func(topic string) bool { return topic != homeTopic && !read.HoldsCopies(topic) })
	}
	offsets, err := lookUpKey(ctx, s.dir, key, topics, s.looked, s.report)
	indexAnswers := len(offsets) > 0
	if indexAnswers { // without a hit, the scan covers the batches
		offsets, err = withBatches(ctx, s.dir, offsets, topics)
	}
	if err != nil {
		if err := s.emit(read.LogRecord{}, err); err != nil {
			return err
		}
	}
	keptHits, err := s.dir.KeptHits(topics, key)
	if err != nil {
		if err := s.emit(read.LogRecord{}, err); err != nil {
			return err
		}
	}
	offsets = slices.Compact(slices.Sorted(slices.Values(append(offsets, keptHits...))))
	records := s.dir.HitReader()
	defer records.Close()
	for ; len(offsets) > 0 && ctx.Err() == nil; offsets = offsets[1:] {
		r, ok, err := records.ReadFirst(offsets, s.report)
		if err == nil && (!ok || !Match(s.dir, s.filter, &r)) {
			continue
		}
		if err := s.emit(read.Clone(&r), err); err != nil {
			return err
		}
	}
	if s.found && !indexAnswers { // the log may have further matches
		s.found, s.keptDone = false, true
	}
	return ctx.Err()
}

// byScan reads the last bytes of the log. If that is all of it, the kept records count too.
func (s *search) byScan(ctx context.Context, limit int64) error {
	segs, _, err := s.dir.Segments(finding.Ignore)
	if err != nil || len(segs) == 0 {
		return err
	}
	l := s.looked
	l.LogStart, l.LogEnd = segs[0].Start, segs[len(segs)-1].End()
	l.From = l.LogStart
	if limit > 0 && l.LogEnd-limit > l.From {
		end, err := s.dir.DataEnd(ctx, segs)
		if err != nil {
			return err
		}
		l.From = max(end-limit, l.LogStart)
	}
	l.To = l.From
	limits := read.LogRange{From: l.From}
	if l.From == l.LogStart && !s.keptDone {
		limits.From = 0
	}
	for r, err := range s.dir.Log(ctx, limits, s.report) {
		if err == nil {
			l.To = max(l.To, r.PhysicalOffset+int64(r.Size))
			if !Match(s.dir, s.filter, &r) {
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
func lookUpKey(ctx context.Context, d *read.Dir, key string, topics []string, looked *Looked, report func(finding.Finding)) ([]int64, error) {
	hashes := make([]int32, len(topics))
	for i, topic := range topics {
		hashes[i] = index.KeyHash(topic, key)
	}
	var offsets []int64
	for x, err := range indexfile.All(ctx, d.Tree, report) {
		if err != nil {
			return nil, fmt.Errorf("search the index: %w", err)
		}
		looked.IndexFiles++
		for off, err := range indexfile.LookUp(x, hashes) {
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

// withBatches adds the records in the topics' batch queues to the hits of the index, which lacks the keys inside a batch.
// Like lookUpKey, it returns none if there are more than maxHits.
func withBatches(ctx context.Context, d *read.Dir, hits []int64, topics []string) ([]int64, error) {
	folders, err := d.List(derive.BatchQueueDir)
	for _, folder := range folders {
		if err != nil || !slices.Contains(topics, folder.Name) {
			continue
		}
		d.BatchQueues(ctx, read.QueueFilter{Topic: folder.Name}, finding.Ignore, func(u read.QueueUnit, failed error) bool {
			hits, err = append(hits, u.PhysicalOffset), failed
			return err == nil && len(hits) <= maxHits
		})
	}
	if err != nil || len(hits) > maxHits {
		return nil, err
	}
	slices.Sort(hits)
	return slices.Compact(hits), nil
}

// maxHits is the number of index hits above which a search scans the log instead.
const maxHits = 1 << 20

// currentID translates an offset message id from before a conversion. It returns any other id unchanged.
func currentID(d *read.Dir, id string) (string, error) {
	host, old, err := message.ParseOffsetID(id)
	if err != nil {
		return id, nil //nolint:nilerr // the id is a unique key
	}
	now, err := moved.Resolve(d.Mapped(), old)
	if now != old {
		id = message.OffsetID(host, now)
	}
	return id, err
}
