package stat

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Options configure [Run].
type Options struct {
	// Filter selects the records to count. The zero value selects all.
	Filter find.Filter
	// LogOnly skips the queue files and the index.
	LogOnly bool
	// Producers and Keys ask for those fields of [Result].
	Producers, Keys bool
	// Visit, if not nil, receives each record that Filter selects. It must not keep or change the record.
	Visit func(*read.LogRecord)
	// Progress, if not nil, is called periodically with the read and total bytes of the commit log.
	Progress func(done, total int64)

	behind *Backlog // nil unless Behind is the caller
}

// maxShares limits the names counted separately in each category. The rest count as Others.
const maxShares = 1 << 16

// Run reports what uses the space in a store, while identify.Run reports what the store is. It reads the log, the archives, the
// queues and the index once. It reports damage and read errors as findings and counts the rest. It fails only if
// ctx ends.
//
// Run needs a few hundred bytes for each of up to 65536 topics, queues, hours and tags, and 4 bytes per slot of one
// index file.
func Run(ctx context.Context, d *read.Dir, o Options, report func(finding.Finding)) (*Result, error) {
	id, unread := d.LineBestEffort()
	s := &counter{
		dir: d, o: o, report: report, groups: map[pops.Key]groupRows{}, archived: map[names.Queue]backlog.Span{},
		out: &Result{
			Line: read.LineName(id.Line), Clean: d.Clean(), At: time.Now().UnixMilli(),
			Index: []IndexUse{}, Lags: []GroupLag{},
		},
		topics: make(map[string]*topicShare), hours: make(map[int64]*Share), tags: make(map[string]*Share), seen: make(map[finding.Finding]bool),
	}
	if err := finding.Tolerate(ctx, ".", unread, s.reportOnce); err != nil {
		return nil, err
	}
	s.removals, unread = removal.ReadCatalog(ctx, d, report)
	if err := finding.Tolerate(ctx, derive.CommitLogDir, unread, s.reportOnce); err != nil {
		return nil, err
	}
	if err := finding.RunSteps(ctx, s.countLog, s.countUnits, s.countIndex, s.computeLags, s.countArchives, s.countWork); err != nil {
		return nil, err
	}
	s.sort()
	return s.out, nil
}

// counter is the state of one call of Run.
type counter struct {
	batches *read.BatchFinder
	batch   read.Batch // of the current record

	dir      *read.Dir
	o        Options
	report   func(finding.Finding)
	out      *Result
	removals *removal.Catalog
	kept     *kept.List
	ends     *read.Outlook
	topics   map[string]*topicShare
	groups   map[pops.Key]groupRows
	archived map[names.Queue]backlog.Span // the bounds of the queues that have an archive
	queues   int
	hours    map[int64]*Share
	tags     map[string]*Share
	sizes    [33]Share
	seen     map[finding.Finding]bool // read errors already reported, at most finding.MaxKept

	producers, keys ranking
	keyed           int64 // messages counted in keys
}

// reportOnce reports each distinct read error once.
func (s *counter) reportOnce(f finding.Finding) {
	if s.seen[f] {
		return
	}
	if len(s.seen) < finding.MaxKept {
		s.seen[f] = true
	}
	s.report(f)
}

type topicShare struct {
	Share
	queues map[int32]*queueShare
}

func newTopicShare(name string) *topicShare {
	return &topicShare{Name: name, queues: make(map[int32]*queueShare)}
}

// queueShare is a queue's share and the range of its queue offsets.
type queueShare struct {
	Share
	count, first, end int64
	floor             int64 // after the last removed record, which may have no unit yet
}

func (s *Share) add(r *read.LogRecord) {
	s.Records++
	s.Bytes += int64(r.Size)
	s.BodyBytes += int64(len(r.Body))
}

// countLog reads the commit log.
func (s *counter) countLog(ctx context.Context) error {
	segs, _, err := s.dir.Segments(finding.Ignore)
	if err != nil {
		return finding.Tolerate(ctx, derive.CommitLogDir, err, s.reportOnce)
	}
	use := &s.out.Log
	use.Files = len(segs)
	for i, seg := range segs {
		use.Bytes += seg.Length
		if i > 0 && seg.Start > segs[i-1].End() {
			use.Missing += seg.Start - segs[i-1].End()
		}
	}
	use.Start, use.End = storefs.StartOf(segs), storefs.StartOf(segs)
	s.kept, _ = s.dir.Kept() // the walk reports it
	s.out.Kept.Files, s.out.Kept.Bytes = len(s.kept.Files), s.kept.Bytes()
	var lost []finding.Finding // ranges without a record, at most finding.MaxKept
	inLog := func(f finding.Finding) {
		if f.From < f.To && f.Kind != finding.Gap && len(lost) < finding.MaxKept {
			lost = append(lost, f)
		}
		s.report(f)
	}
	s.batches = s.dir.BatchFinder()
	defer s.batches.Close()
	n, done := 0, int64(0)
	for r, err := range find.WithArchived(ctx, s.dir, s.dir.Log(ctx, read.LogRange{}, inLog), find.ArchiveOptions{Filter: s.o.Filter}, s.report) {
		if err == nil {
			s.batch, err = s.batches.OfWalk(&r)
		}
		if err != nil {
			if err := finding.Tolerate(ctx, derive.CommitLogDir, err, s.reportOnce); err != nil {
				return err
			}
			continue
		}
		if r.Archive == "" && !read.IsKept(&r) {
			use.End, done = r.PhysicalOffset+int64(r.Size), done+int64(r.Size)
		}
		n++
		if n%4096 == 0 && s.o.Progress != nil {
			s.o.Progress(done, use.Bytes)
		}
		if r.Damaged == "" {
			s.countRecord(&r)
		}
	}
	for _, f := range lost {
		n := max(0, min(f.To, use.End)-f.From)
		if f.Kind == finding.Zeros {
			use.Zeros += n
		}
		use.Damaged += n
	}
	for _, seg := range segs {
		use.Slack += max(0, seg.End()-max(seg.Start, use.End))
	}
	// The remaining bytes are blanks.
	use.Blanks = max(0, use.Bytes-use.Records-use.Damaged-use.Slack)
	return nil
}

// countRecord counts an intact record.
func (s *counter) countRecord(r *read.LogRecord) {
	_, removed := s.removals.RemovalOf(&r.Record)
	if read.IsKept(r) {
		s.out.Kept.RecordBytes += int64(r.Size)
	} else if r.Archive == "" {
		s.out.Log.Records += int64(r.Size)
		if removed {
			s.out.Log.Removed += int64(r.Size)
		}
	}
	if !s.rank(r) {
		return
	}
	s.out.Records++
	if r.Archive != "" {
		s.out.Archived.Records++
		s.out.Archived.Bytes += int64(r.Size)
	}
	if read.IsKept(r) {
		s.out.Kept.Records++
	}
	s.countTopic(r, removed)
	hour := r.StoreTimestamp / time.Hour.Milliseconds()
	h := s.hours[hour]
	if h == nil {
		h = addShare(s.hours, hour, -1, func(hour int64) *Share { return &Share{Name: hourName(hour)} })
	}
	h.add(r)
	s.sizes[bits.Len32(uint32(len(r.Body)))].add(r)
	s.countTag(r)
}

// addShare returns the share for a new key. Beyond maxShares, that is the share of the others.
func addShare[K comparable, S any](shares map[K]*S, key, others K, create func(K) *S) *S {
	if len(shares) >= maxShares {
		key = others
	}
	if shares[key] == nil {
		shares[key] = create(key)
	}
	return shares[key]
}

func hourName(hour int64) string {
	if hour < 0 || hour > 253402300799/3600 {
		return Others
	}
	return time.Unix(hour*3600, 0).UTC().Format("2006-01-02T15Z")
}

func (s *counter) countTag(r *read.LogRecord) {
	name := message.Lookup(r.Properties, message.PropertyTags)
	if len(name) == 0 {
		name = []byte(NoTag)
	}
	t := s.tags[string(name)]
	if t == nil {
		t = addShare(s.tags, string(name), Others, func(name string) *Share { return &Share{Name: name} })
	}
	t.add(r)
}

// countTopic counts a record for its topic and queue.
func (s *counter) countTopic(r *read.LogRecord, removed bool) {
	t := s.topics[string(r.Topic)]
	if t == nil {
		t = addShare(s.topics, string(r.Topic), Others, newTopicShare)
	}
	t.add(r)
	q := t.queues[r.QueueID]
	if q == nil {
		s.queues++
		if s.queues > maxShares {
			return
		}
		q = &queueShare{Name: t.Name + "/" + strconv.Itoa(int(r.QueueID))}
		t.queues[r.QueueID] = q
	}
	q.add(r)
	keptAlone := read.IsKept(r) && r.QueueOffset < s.kept.Queues[names.Queue{Topic: t.Name, ID: r.QueueID}].First
	if r.SysFlag.Queued() && s.batch.State != read.BatchUnfinished && r.Archive == "" && !keptAlone {
		if q.count == 0 {
			q.first = r.QueueOffset
		}
		n := int64(1)
		if r.SysFlag.Has(message.FlagInnerBatch) {
			n = int64(read.BatchUnitOf(r, 0).BatchSize)
		}
		q.count += n
		if removed {
			q.floor = r.QueueOffset + n
		}
		q.first, q.end = min(q.first, r.QueueOffset), max(q.end, r.QueueOffset+n)
	}
}

// countUnits reads the files of the consume queues.
func (s *counter) countUnits(ctx context.Context) error {
	if s.o.LogOnly {
		return nil
	}
	queues, _, err := s.dir.QueueTree(derive.QueueDir, read.QueueFilter{}, s.report)
	if err := finding.Tolerate(ctx, derive.QueueDir, err, s.reportOnce); err != nil {
		return err
	}
	use := &s.out.Queues
	use.Queues = len(queues)
	for _, q := range queues {
		use.Files += len(q.Segments)
		for _, seg := range q.Segments {
			use.Bytes += seg.Length
		}
	}
	for u := range finding.Readable(ctx, derive.QueueDir, s.dir.Queues(ctx, read.QueueFilter{}, finding.Ignore), s.reportOnce) {
		switch {
		case u.Batch != nil:
		case u.IsFiller():
			use.Fillers++
		default:
			use.Units++
		}
	}
	use.Slack = use.Bytes - (use.Fillers+use.Units)*consumequeue.UnitSize
	for _, t := range s.topics {
		for _, q := range t.queues {
			if n := q.end - q.first - q.count; n > 0 && s.o.Filter.Since == 0 && s.o.Filter.Until == 0 && s.o.Filter.Where == nil {
				use.Holes += n
			}
		}
	}
	return ctx.Err()
}

// countIndex reads the index files.
func (s *counter) countIndex(ctx context.Context) error {
	if s.o.LogOnly {
		return nil
	}
	for x := range finding.Readable(ctx, derive.IndexDir, indexfile.All(ctx, s.dir.Tree, s.report), s.reportOnce) {
		use := IndexUse{File: x.File, Slots: x.Shape.Slots, Room: max(x.Shape.Entries-1, 0), Keys: x.Keys()}
		if use.Room > 0 {
			use.Fill = float64(use.Keys) / float64(use.Room)
		}
		if x.Shape.Slots > 0 {
			chains := make([]int32, x.Shape.Slots) // bounded by the file's size
			for e, err := range x.Entries() {
				if err != nil {
					_ = finding.Tolerate(ctx, x.File, err, s.reportOnce) // the list of files ends with ctx
					break
				}
				slot := index.Slot(e.KeyHash, x.Shape.Slots)
				chains[slot]++
				if chains[slot] == 1 {
					use.UsedSlots++
				}
				use.LongestChain = max(use.LongestChain, chains[slot])
			}
		}
		s.out.Index = append(s.out.Index, use)
	}
	return ctx.Err()
}

// sort puts the shares into the result.
func (s *counter) sort() {
	s.out.Topics, s.out.ByQueue, s.out.Hours, s.out.Sizes, s.out.Tags = []Share{}, []Share{}, []Share{}, []Share{}, []Share{}
	for _, t := range s.topics {
		s.out.Topics = append(s.out.Topics, t.Share)
		for _, q := range t.queues {
			s.out.ByQueue = append(s.out.ByQueue, q.Share)
		}
	}
	for _, h := range s.hours {
		s.out.Hours = append(s.out.Hours, *h)
	}
	for i, size := range s.sizes {
		if size.Records > 0 {
			size.Name = sizeName(i)
			s.out.Sizes = append(s.out.Sizes, size)
		}
	}
	for _, t := range s.tags {
		s.out.Tags = append(s.out.Tags, *t)
	}
	s.out.Producers, s.out.Keys, s.out.Uncounted = s.producers.sorted(), s.keys.sorted(), max(s.producers.floor, s.keys.floor)
	for _, shares := range [][]Share{s.out.Topics, s.out.ByQueue, s.out.Tags} {
		slices.SortFunc(shares, byBytes)
	}
	slices.SortStableFunc(s.out.Lags, func(a, b GroupLag) int { return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(b.Missed, a.Missed)) })
	slices.SortFunc(s.out.Hours, func(a, b Share) int { return cmp.Compare(a.Name, b.Name) })
}

// sizeName names the size class of bodies whose length has n bits.
func sizeName(n int) string {
	if n == 0 {
		return "0"
	}
	return fmt.Sprintf("%d-%d", int64(1)<<(n-1), int64(1)<<n-1)
}
