package inspect

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/message"
)

// StatOptions configure [Dir.Stat].
type StatOptions struct {
	// Filter selects the records to count. The zero value selects all.
	Filter Filter
	// LogOnly skips the queue files and the index.
	LogOnly bool
	// Producers and Keys ask for those fields of [Stat].
	Producers, Keys bool
	// Progress, if not nil, is called periodically with the read and total bytes of the commit log.
	Progress func(done, total int64)
}

// Share is the part of the log that belongs to one topic, queue, hour, size class or tag.
type Share struct {
	Name      string `json:"name"`
	Records   int64  `json:"records"`
	Bytes     int64  `json:"bytes"`     // whole records
	BodyBytes int64  `json:"bodyBytes"` // as stored
}

// LogUse breaks down the bytes of the commit log. Records, Blanks, Damaged, Zeros and Slack add up to Bytes.
type LogUse struct {
	Files   int   `json:"files"`
	Bytes   int64 `json:"bytes"`
	Start   int64 `json:"start"`
	End     int64 `json:"end"`     // end of the last record
	Records int64 `json:"records"` // bytes in intact records
	Blanks  int64 `json:"blanks"`  // padding at the ends of segments
	Damaged int64 `json:"damaged"` // bytes in damaged ranges
	Zeros   int64 `json:"zeros"`   // zeroed ranges between records
	Slack   int64 `json:"slack"`   // unused space after the last record
	Missing int64 `json:"missing"` // gaps between segments
	// Removed is the part of Records that holds trimmed messages and those of deleted topics.
	Removed int64 `json:"removed,omitempty"`
}

// QueueUse summarizes the consume queue files.
type QueueUse struct {
	Queues  int   `json:"queues"`
	Files   int   `json:"files"`
	Bytes   int64 `json:"bytes"`
	Units   int64 `json:"units"`
	Fillers int64 `json:"fillers"`
	Slack   int64 `json:"slack"` // unused bytes
	// Holes counts the offsets inside a queue's range that no record has.
	Holes int64 `json:"holes"`
}

// IndexUse describes how full an index file is.
type IndexUse struct {
	File      string  `json:"file"`
	Slots     int32   `json:"slots"`
	UsedSlots int32   `json:"usedSlots"`
	Room      int32   `json:"room"` // entries that fit
	Keys      int32   `json:"keys"`
	Fill      float64 `json:"fill"` // Keys divided by Room
	// LongestChain is the largest number of entries in one slot. A query may have to read them all.
	LongestChain int32 `json:"longestChain"`
}

// GroupLag is a consumer group's backlog in one queue.
type GroupLag struct {
	Group   string `json:"group"`
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Offset  int64  `json:"offset"` // the stored offset: the next message to read
	End     int64  `json:"end"`    // the queue's next offset according to the log
	Lag     int64  `json:"lag"`    // without removed and compacted messages; 0 if Offset is past End
}

// Stat describes what uses the space in a store. Topics, ByQueue and Tags are sorted by bytes, largest first.
type Stat struct {
	Line     string     `json:"line"`
	Clean    bool       `json:"clean"`
	At       int64      `json:"at"`      // time of the inspection in ms
	Records  int64      `json:"records"` // records that matched the filter
	Log      LogUse     `json:"log"`
	Queues   QueueUse   `json:"queues"`
	Topics   []Share    `json:"topics"`
	ByQueue  []Share    `json:"byQueue"`
	Hours    []Share    `json:"hours"` // by store time in UTC, oldest first
	Sizes    []Share    `json:"sizes"` // by stored body size, smallest first
	Tags     []Share    `json:"tags"`
	Index    []IndexUse `json:"index"`
	Lags     []GroupLag `json:"lags"` // largest first
	Archived Archived   `json:"archived,omitzero"`
	// Producers has the senders' addresses without their ports. Keys counts a message for each of its keys. Both are sorted by
	// bytes, and keep only the largest shares if there are more than 65536.
	Producers []Share `json:"producers,omitempty"`
	Keys      []Share `json:"keys,omitempty"`
	// Uncounted is the most bytes that a share of Producers or Keys can lack, or an unlisted one can have. 0 means exact.
	Uncounted int64 `json:"uncounted,omitempty"`
}

// maxShares limits the names counted separately in each category. The rest count as Others.
const maxShares = 1 << 16

// Others names the share of everything that is not counted separately. NoTag names the share of records without a
// tag.
const (
	Others = "(others)"
	NoTag  = "(no tag)"
)

// Stat reads the log, the archives, the queues and the index once and summarizes them. It reports damage and read errors
// ([Unreadable]) as findings and counts the rest. It fails only if ctx ends.
//
// Stat needs a few hundred bytes for each of up to 65536 topics, queues, hours and tags, and 4 bytes per slot of one
// index file.
func (d *Dir) Stat(ctx context.Context, o StatOptions, report func(Finding)) (*Stat, error) {
	id, unread := d.lineBestEffort()
	s := &statCounter{
		dir: d, o: o, report: report,
		out: &Stat{
			Line: lineName(id.Line), Clean: !d.exists("abort"), At: time.Now().UnixMilli(),
			Index: []IndexUse{}, Lags: []GroupLag{},
		},
		topics: make(map[string]*topicShare), hours: make(map[int64]*Share), tags: make(map[string]*Share), seen: make(map[Finding]bool),
	}
	if err := s.handleError(ctx, ".", unread); err != nil {
		return nil, err
	}
	s.removals, unread = d.Catalog(ctx, report)
	if err := s.handleError(ctx, commitLogDir, unread); err != nil {
		return nil, err
	}
	if err := runSteps(ctx, s.countLog, s.countUnits, s.countIndex, s.computeLags, s.countArchives); err != nil {
		return nil, err
	}
	s.sort()
	return s.out, nil
}

// statCounter is one run of Stat.
type statCounter struct {
	batches *BatchFinder
	batch   Batch // of the current record

	dir      *Dir
	o        StatOptions
	report   func(Finding)
	out      *Stat
	removals *Catalog
	topics   map[string]*topicShare
	queues   int
	hours    map[int64]*Share
	tags     map[string]*Share
	sizes    [33]Share
	seen     map[Finding]bool // read errors already reported, at most maxFindings

	producers, keys ranking
	keyed           int64 // messages counted in keys
}

// handleError reports each distinct read error once. It returns only the error of ctx.
func (s *statCounter) handleError(ctx context.Context, where string, err error) error {
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	for _, f := range unreadable(where, err) {
		if !s.seen[f] {
			if len(s.seen) < maxFindings {
				s.seen[f] = true
			}
			s.report(f)
		}
	}
	return nil
}

type topicShare struct {
	Share
	queues map[int32]*queueShare
}

// queueShare is a queue's share and the range of its queue offsets.
type queueShare struct {
	Share
	count, first, end int64
	floor             int64 // after the last removed record, which may have no unit yet
}

func (s *Share) add(r *LogRecord) {
	s.Records++
	s.Bytes += int64(r.Size)
	s.BodyBytes += int64(len(r.Body))
}

// countLog reads the commit log.
func (s *statCounter) countLog(ctx context.Context) error {
	segs, _, err := s.dir.Segments(func(Finding) {})
	if err != nil {
		return s.handleError(ctx, commitLogDir, err)
	}
	use := &s.out.Log
	use.Files = len(segs)
	for i, seg := range segs {
		use.Bytes += seg.Length
		if i > 0 && seg.Start > segs[i-1].End() {
			use.Missing += seg.Start - segs[i-1].End()
		}
	}
	if len(segs) > 0 {
		use.Start, use.End = segs[0].Start, segs[0].Start
	}
	var lost []Finding // ranges without a record, at most maxFindings
	inLog := func(f Finding) {
		if f.From < f.To && f.Kind != Gap && len(lost) < maxFindings {
			lost = append(lost, f)
		}
		s.report(f)
	}
	s.batches = s.dir.BatchFinder()
	defer s.batches.Close()
	n, done := 0, int64(0)
	for r, err := range s.dir.WithArchived(ctx, s.dir.Log(ctx, LogRange{}, inLog), ArchiveOptions{Filter: s.o.Filter}, s.report) {
		if err == nil {
			s.batch, err = s.batches.ofWalk(&r)
		}
		if err != nil {
			if err := s.handleError(ctx, commitLogDir, err); err != nil {
				return err
			}
			continue
		}
		if r.Archive == "" {
			use.End, done = r.PhysicalOffset+int64(r.Size), done+int64(r.Size)
		}
		if n++; n%4096 == 0 && s.o.Progress != nil {
			s.o.Progress(done, use.Bytes)
		}
		if r.Damaged != "" {
			continue
		}
		s.countRecord(&r)
	}
	for _, f := range lost {
		n := max(0, min(f.To, use.End)-f.From)
		if f.Kind == Zeros {
			use.Zeros += n
		} else {
			use.Damaged += n
		}
	}
	for _, seg := range segs {
		switch {
		case seg.Start >= use.End:
			use.Slack += seg.Length
		case seg.End() > use.End:
			use.Slack += seg.End() - use.End
		}
	}
	// The remaining bytes are blanks.
	use.Blanks = max(0, use.Bytes-use.Records-use.Damaged-use.Zeros-use.Slack)
	return nil
}

// countRecord counts an intact record.
func (s *statCounter) countRecord(r *LogRecord) {
	_, removed := s.removals.RemovalOf(&r.Record)
	if r.Archive == "" {
		if s.out.Log.Records += int64(r.Size); removed {
			s.out.Log.Removed += int64(r.Size)
		}
	}
	if !s.rank(r) {
		return
	}
	if s.out.Records++; r.Archive != "" {
		s.out.Archived.Records++
		s.out.Archived.Bytes += int64(r.Size)
	}
	s.countTopic(r, removed)
	hour := r.StoreTimestamp / time.Hour.Milliseconds()
	h := s.hours[hour]
	if h == nil {
		if len(s.hours) >= maxShares {
			hour = -1
		}
		if h = s.hours[hour]; h == nil {
			h = &Share{Name: hourName(hour)}
			s.hours[hour] = h
		}
	}
	h.add(r)
	s.sizes[bits.Len32(uint32(len(r.Body)))].add(r)
	s.countTag(r)
}

func hourName(hour int64) string {
	if hour < 0 || hour > 253402300799/3600 {
		return Others
	}
	return time.Unix(hour*3600, 0).UTC().Format("2006-01-02T15Z")
}

func (s *statCounter) countTag(r *LogRecord) {
	name := message.Lookup(r.Properties, message.PropertyTags)
	if len(name) == 0 {
		name = []byte(NoTag)
	}
	t := s.tags[string(name)]
	if t == nil {
		if len(s.tags) >= maxShares {
			name = []byte(Others)
		}
		if t = s.tags[string(name)]; t == nil {
			t = &Share{Name: string(name)}
			s.tags[t.Name] = t
		}
	}
	t.add(r)
}

// countTopic counts a record for its topic and queue.
func (s *statCounter) countTopic(r *LogRecord, removed bool) {
	t := s.topics[string(r.Topic)]
	if t == nil {
		name := string(r.Topic)
		if len(s.topics) >= maxShares {
			name = Others
		}
		if t = s.topics[name]; t == nil {
			t = &topicShare{Share: Share{Name: name}, queues: make(map[int32]*queueShare)}
			s.topics[name] = t
		}
	}
	t.add(r)
	q := t.queues[r.QueueID]
	if q == nil {
		if s.queues++; s.queues > maxShares {
			return
		}
		q = &queueShare{Share: Share{Name: t.Name + "/" + strconv.Itoa(int(r.QueueID))}}
		t.queues[r.QueueID] = q
	}
	q.add(r)
	if r.SysFlag.Queued() && s.batch.State != BatchUnfinished && r.Archive == "" {
		if q.count == 0 {
			q.first = r.QueueOffset
		}
		n := int64(1)
		if r.SysFlag.Has(message.FlagInnerBatch) {
			n = int64(batchOf(r, 0).BatchSize)
		}
		if q.count += n; removed {
			q.floor = r.QueueOffset + n
		}
		q.first, q.end = min(q.first, r.QueueOffset), max(q.end, r.QueueOffset+n)
	}
}

// countUnits reads the files of the consume queues.
func (s *statCounter) countUnits(ctx context.Context) error {
	if s.o.LogOnly {
		return nil
	}
	queues, _, err := s.dir.queueTree(queueDir, QueueFilter{}, s.report)
	if err := s.handleError(ctx, queueDir, err); err != nil {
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
	used := int64(0)
	for u, err := range s.dir.Queues(ctx, QueueFilter{}, func(Finding) {}) {
		switch {
		case err != nil:
			if err := s.handleError(ctx, queueDir, err); err != nil {
				return err
			}
		case u.Batch != nil:
		case u.IsFiller():
			use.Fillers++
			used += 20
		default:
			use.Units++
			used += 20
		}
	}
	use.Slack = use.Bytes - used
	for _, t := range s.topics {
		for _, q := range t.queues {
			if n := q.end - q.first - q.count; n > 0 && s.o.Filter.Since == 0 && s.o.Filter.Until == 0 && s.o.Filter.Where == nil {
				use.Holes += n
			}
		}
	}
	return nil
}

// countIndex reads the index files.
func (s *statCounter) countIndex(ctx context.Context) error {
	if s.o.LogOnly {
		return nil
	}
	for x, err := range s.dir.IndexFiles(ctx, s.report) {
		if err != nil {
			if err := s.handleError(ctx, indexDir, err); err != nil {
				return err
			}
			continue
		}
		use := IndexUse{File: x.File, Slots: x.Shape.Slots, Room: max(x.Shape.Entries-1, 0), Keys: x.Keys()}
		if use.Room > 0 {
			use.Fill = float64(use.Keys) / float64(use.Room)
		}
		if x.Shape.Slots > 0 {
			chains := make([]int32, x.Shape.Slots) // bounded by the file's size
			for e, err := range x.Entries() {
				if err != nil {
					if err := s.handleError(ctx, x.File, err); err != nil {
						return err
					}
					break
				}
				slot := index.Slot(e.KeyHash, x.Shape.Slots)
				if chains[slot]++; chains[slot] == 1 {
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
func (s *statCounter) sort() {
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
	slices.SortStableFunc(s.out.Lags, func(a, b GroupLag) int { return cmp.Compare(b.Lag, a.Lag) })
	slices.SortFunc(s.out.Hours, func(a, b Share) int { return cmp.Compare(a.Name, b.Name) })
}

// sizeName names the size class of bodies whose length has n bits.
func sizeName(n int) string {
	if n == 0 {
		return "0"
	}
	return fmt.Sprintf("%d-%d", int64(1)<<(n-1), int64(1)<<n-1)
}
