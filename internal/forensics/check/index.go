package check

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// indexChecker compares the key index with the log. Entries are in log order, so both are read once.
type indexChecker struct {
	dir   *read.Dir
	out   *reporter
	log   *checkedLog
	loss  *tally
	slack int64 // see timeSlack

	lastOffset int64 // highest physical offset in any header
	entries    *follower[indexItem]
	files      int
	started    bool // an entry has matched a record
	unread     bool // a file was unreadable, so missing keys are not reported
	// Runs of records without entries: between two entries, before the first, and after the last.
	missing, before, after *absence
	want                   []int32 // key hashes of the current record that are not matched yet
	wanted                 []int32 // backing array of want
	current                *read.LogRecord
	warmed                 int32 // keeps the compiler from removing the reads in warm
	bases                  [256]topicBase
	each                   func(*indexItem) // compares an entry with the current record
}

// indexItem is an index entry. Number 0 marks the end of its file.
type indexItem struct {
	file   *checkedIndexFile
	number int32
	slot   int32 // set only if the file's chains are checked
	index.Entry
}

// checkedIndexFile holds the state of one index file during the comparison.
type checkedIndexFile struct {
	name    string
	rolled  bool // another index file precedes this one, or may have until it expired
	header  index.Header
	shape   index.Shape
	newest  []int32 // newest entry by slot; nil above maxSlots
	used    int32   // slots in use
	entries int32
	zeros   int32 // first of the trailing zero entries that the header counts, or 0
	begin   int64 // store time that the entries' times count from
	// The records of the first and last entry. An offset is -1 if that entry matched no record.
	firstOff, lastOff   int64
	firstTime, lastTime int64
}

// maxSlots is the largest slot count for which chains are checked. Each slot takes 4 bytes of memory.
const maxSlots = 1 << 24

func newIndexChecker(d *read.Dir, out *reporter, log *checkedLog, loss *tally, slack int64) *indexChecker {
	x := &indexChecker{dir: d, out: out, log: log, loss: loss, slack: slack}
	x.each = func(i *indexItem) { x.compare(x.current, i) }
	x.readHeaders()
	x.entries = followBatches(x.items, func(i *indexItem) int64 {
		if i.number == 0 {
			return math.MaxInt64
		}
		return i.PhysicalOffset
	}, x.unmatched)
	x.entries.mark = func(i *indexItem) bool { return i.number == 0 }
	x.entries.ahead = x.warm
	return x
}

// warm loads the slots of upcoming entries into the CPU cache. Loading them together overlaps the memory waits,
// which makes BenchmarkCheck 10% faster.
func (c *indexChecker) warm(items []indexItem) {
	for i := range items {
		if it := &items[i]; it.number > 0 && it.file.newest != nil {
			it.slot = index.Slot(it.KeyHash, it.file.shape.Slots)
			c.warmed += it.file.newest[it.slot]
		}
	}
}

// readHeaders sets lastOffset and checks that the files are in log order.
func (c *indexChecker) readHeaders() {
	names, err := indexfile.List(c.dir.Tree, finding.Ignore)
	if err != nil {
		return // items reports the error
	}
	var last index.Header
	lastName, begin := "", int64(0)
	for _, n := range names {
		f, err := c.dir.Open(path.Join(derive.IndexDir, n.Name))
		if err != nil {
			continue
		}
		var b [index.HeaderSize]byte
		_, err = f.ReadAt(b[:], 0)
		f.Close()
		if h, bad := index.DecodeHeader(b[:]); err == nil && bad == nil && h != (index.Header{}) { // a new file has zeros
			c.lastOffset = max(c.lastOffset, h.EndOffset)
			f := finding.Finding{Kind: finding.WrongHeader, Severity: finding.Warning, File: path.Join(derive.IndexDir, n.Name), Offset: 16, Found: finding.Decimal(h.BeginOffset)}
			switch {
			case lastName != "" && h.BeginOffset < begin:
				f.Expected = fmt.Sprintf("at least %d", begin)
				f.Text = fmt.Sprintf("the file starts at log offset %d, before the older file %s: were they swapped?", h.BeginOffset, lastName)
				c.out.report(f)
			case lastName != "" && h.Keys() > 0 && h.BeginOffset < last.EndOffset && h.EndOffset <= last.EndOffset:
				f.Expected = fmt.Sprintf("at least %d", last.EndOffset)
				f.Text = fmt.Sprintf("the file covers nothing after the older file %s: is it a copy?", lastName)
				c.out.report(f)
			}
			last, lastName, begin = h, n.Name, max(begin, h.BeginOffset)
		}
	}
}

// items yields the entries of all files, with an end mark after each file.
func (c *indexChecker) items(yield func([]indexItem, error) bool) {
	items := make([]indexItem, followWindow)
	for x, err := range indexfile.All(context.Background(), c.dir.Tree, c.out.report) {
		if err != nil {
			c.unread = true
			if !yield(nil, err) {
				return
			}
			continue
		}
		f := &checkedIndexFile{name: x.File, rolled: c.files > 0 || x.BeginOffset > 0, header: x.Header, shape: x.Shape, begin: x.BeginTimestamp, firstOff: -1, lastOff: -1}
		if x.Shape.Slots > 0 && x.Shape.Slots <= maxSlots {
			f.newest = make([]int32, x.Shape.Slots)
		}
		c.files++
		c.log.stats.IndexFiles++
		if f.newest != nil {
			indexfile.Mute(x) // checkChain reports broken chains more precisely
		}
		for batch, err := range indexfile.EntryBatches(x, followWindow) {
			for i := range batch {
				items[i] = indexItem{file: f, number: batch[i].Number, Entry: batch[i].Entry}
			}
			if n := len(batch); n > 0 {
				c.log.stats.Entries += int64(n)
				f.entries = batch[n-1].Number
			}
			if !yield(items[:len(batch)], err) {
				return
			}
		}
		if !yield([]indexItem{{file: f}}, nil) {
			return
		}
	}
}

// record compares the keys of a record.
func (c *indexChecker) record(r *read.LogRecord, unique, keys []byte) error {
	c.hashKeys(r.Topic, unique, keys)
	keyless := len(c.want) == 0
	c.current = r
	found, err := c.entries.match(r.PhysicalOffset, c.each)
	c.started = c.started || found
	switch {
	case err != nil, keyless:
		return err
	case len(c.want) > 0:
		return c.addMissing(r)
	}
	c.closeMissing()
	return nil
}

// topicBase caches the hash prefix that all keys of a topic share.
type topicBase struct {
	topic []byte
	base  int32
}

// base returns the hash of topic + "#". The cache pays off in BenchmarkCheck.
func (c *indexChecker) base(topic []byte) int32 {
	if len(topic) == 0 {
		return message.HashString("#")
	}
	known := &c.bases[(len(topic)+31*int(topic[len(topic)-1]))%len(c.bases)]
	if !bytes.Equal(known.topic, topic) {
		known.topic, known.base = append(known.topic[:0], topic...), message.HashMore(message.HashMore(0, topic), "#")
	}
	return known.base
}

// hashKeys puts the hashes of a record's keys into c.want.
func (c *indexChecker) hashKeys(topic, unique, keys []byte) {
	c.want = c.wanted[:0]
	if len(unique)+len(keys) == 0 {
		return
	}
	base := c.base(topic)
	if len(unique) > 0 {
		c.want = append(c.want, message.HashMore(base, unique))
	}
	for k := range bytes.SplitSeq(keys, []byte(" ")) {
		if len(k) > 0 {
			c.want = append(c.want, message.HashMore(base, k))
		}
	}
	c.wanted = c.want
}

// sameHash reports whether a stored hash matches a key's hash. 3.1 stores it signed, 4.x as an absolute value.
func sameHash(stored, hash int32) bool { return stored == hash || stored == message.AbsHash(hash) }

// compare compares an entry with its record and removes the matched hash from c.want.
func (c *indexChecker) compare(r *read.LogRecord, i *indexItem) {
	hash := i.KeyHash
	if len(c.want) > 0 && sameHash(i.KeyHash, c.want[0]) { // the common case
		c.want = c.want[1:]
	} else if k := slices.IndexFunc(c.want, func(h int32) bool { return sameHash(i.KeyHash, h) }); k >= 0 {
		c.want = slices.Delete(c.want, k, k+1)
	} else if !c.hasKeyHash(r, i.KeyHash) {
		f := finding.Finding{
			Kind: finding.WrongEntry, Severity: finding.Error, File: i.file.name, Offset: i.file.pos(i.number),
			Expected: "no entry", Found: hashText(i.KeyHash),
			Text: fmt.Sprintf("entry %d points to the record at %d, which has no such key", i.number, r.PhysicalOffset),
		}
		// Assume that the entry was meant for the next unmatched key.
		if len(c.want) > 0 {
			f.Expected, hash = hashText(c.want[0]), c.want[0]
			c.want = slices.Delete(c.want, 0, 1)
			c.loss.notIndexed[string(r.Topic)]++
		}
		c.out.report(f)
	}
	c.checkChain(i, hash)
	c.compareTime(r, i)
}

// hasKeyHash reports whether any key of the record, indexed or not, has the stored hash.
func (c *indexChecker) hasKeyHash(r *read.LogRecord, stored int32) bool {
	base := c.base(r.Topic)
	if sameHash(stored, message.HashMore(base, message.Lookup(r.Properties, message.PropertyUniqueKey))) {
		return true
	}
	// 5.5 also indexes the tag, as "topic#T#tag".
	if tag := message.Lookup(r.Properties, message.PropertyTags); len(tag) > 0 && sameHash(stored, message.HashMore(message.HashMore(base, index.TagPrefix), tag)) {
		return true
	}
	for k := range message.Keys(string(message.Lookup(r.Properties, message.PropertyKeys))) {
		if sameHash(stored, message.HashMore(base, k)) {
			return true
		}
	}
	return false
}

// compareTime compares an entry's time, in seconds since the start of its file, with the record's store time.
func (c *indexChecker) compareTime(r *read.LogRecord, i *indexItem) {
	f := i.file
	if i.number == 1 {
		f.firstOff, f.firstTime, f.begin = r.PhysicalOffset, r.StoreTimestamp, r.StoreTimestamp
	}
	f.lastOff, f.lastTime = r.PhysicalOffset, r.StoreTimestamp
	if i.number == 1 && f.rolled {
		return // this time counts from the end of the previous file
	}
	millis := max(0, r.StoreTimestamp-f.begin)
	first := min(millis, math.MaxInt32) / 1000 // 3.1 to 4.x
	last := min(millis/1000, math.MaxInt32)    // 5.x
	have := int64(i.TimeDiff)
	near := c.slack / 1000
	nearFirst := first-near <= have && have <= first+near
	if nearFirst || have == last {
		return
	}
	c.out.report(finding.Finding{
		Kind: finding.WrongEntry, Severity: finding.Error, File: f.name, Offset: f.pos(i.number) + 12,
		Expected: fmt.Sprintf("%d s", last), Found: fmt.Sprintf("%d s", have),
		Text: fmt.Sprintf("the time of entry %d does not match its record at %d", i.number, r.PhysicalOffset),
	})
}

// addMissing records that a record's keys have no entries.
func (c *indexChecker) addMissing(r *read.LogRecord) error {
	next, err := c.entries.front()
	if err != nil {
		return err
	}
	into := &c.missing
	switch {
	case next == nil:
		into = &c.after
	case !c.started:
		into = &c.before
	}
	if *into == nil {
		*into = &absence{From: r.PhysicalOffset}
		if next != nil {
			(*into).File, (*into).Offset = next.file.name, next.file.pos(next.number)
		} else {
			(*into).File = r.File
		}
	}
	m := *into
	m.To = r.PhysicalOffset + int64(r.Size)
	m.Records++
	m.Keys += int64(len(c.want))
	m.countTopic(r.Topic)
	return nil
}

// closeMissing reports the current run of missing keys.
func (c *indexChecker) closeMissing() {
	m := c.missing
	c.missing = nil
	if m == nil || c.unread {
		return
	}
	c.loss.countNotIndexed(m.Topics)
	c.out.report(finding.Finding{
		Kind: finding.MissingKeys, Severity: finding.Warning, File: m.File, Offset: m.Offset, From: m.From, To: m.To,
		Text: fmt.Sprintf("%s of %s from %d on are not in the index", finding.Count(m.Keys, "key", "keys"), finding.Count(m.Records, "record", "records"), m.From),
	})
}

func (c *indexChecker) finish(ctx context.Context) error {
	if err := c.out.handleError(ctx, c.entries.drain()); err != nil {
		return err
	}
	c.closeMissing()
	if c.unread {
		return nil
	}
	if m := c.before; m != nil {
		c.loss.countNotIndexed(m.Topics)
		c.out.report(finding.Finding{
			Kind: finding.MissingKeys, Severity: finding.Warning, File: m.File, From: m.From, To: m.To,
			Text: fmt.Sprintf("the index starts after %s with keys; %s", finding.Count(m.Records, "record", "records"), finding.Count(m.Keys, "key is not found", "keys are not found")),
		})
	}
	if m := c.after; m != nil {
		severity := c.severityOfLag(m)
		if severity != finding.Info {
			c.loss.countNotIndexed(m.Topics)
		}
		c.out.report(finding.Finding{
			Kind: finding.IndexBehind, Severity: severity, File: derive.IndexDir, From: m.From, To: m.To,
			Text: fmt.Sprintf("%s of %s at the end of the log are not in the index", finding.Count(m.Keys, "key", "keys"), finding.Count(m.Records, "record", "records")),
		})
	}
	return nil
}

// severityOfLag returns the severity of the records after the last entry.
func (c *indexChecker) severityOfLag(m *absence) finding.Severity {
	indexedByRocketMQ := func() bool { return c.dir.Checkpoint().Index != 0 && c.log.afterRocketMQ() }
	if c.files == 0 && !indexedByRocketMQ() {
		return finding.Info // the index may be switched off
	}
	return c.log.lagSeverity(m.File)
}

func (c *indexChecker) close() { c.entries.stop() }

func hashText(h int32) string { return fmt.Sprintf("key hash %d", h) }

// pos returns the file offset of an entry.
func (f *checkedIndexFile) pos(number int32) int64 { return indexfile.EntryPos(f.shape, number) }
