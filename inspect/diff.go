package inspect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// The kinds that [Diff] reports.
const (
	// OnlyHere: an item is missing from the second store. File and Offset refer to the first store.
	OnlyHere Kind = "only in the first"
	// OnlyThere: an item is missing from the first store. File and Offset refer to the second store.
	OnlyThere Kind = "only in the second"
	// Differs: an item has different content in the two stores. File and Offset refer to the first store.
	Differs Kind = "different"
)

// DiffOptions configure [Diff].
type DiffOptions struct {
	// Max limits the listed differences of each kind. A finding of kind [More] counts the rest. Default 1000; negative
	// means 1048576.
	Max int
}

// Fingerprint summarizes the content of one queue. Equal fingerprints mean equal content.
type Fingerprint struct {
	Queue string `json:"queue"` // "topic/id", or the name of another structure
	Count int64  `json:"count"`
	Bytes int64  `json:"bytes"`
	First int64  `json:"first"` // lowest queue offset or item number
	End   int64  `json:"end"`   // one past the highest
	// Sum is the sum of the xxhash of each item's content, so that the order in the log does not matter.
	Sum uint64 `json:"sum"`
}

// DiffResult summarizes the comparison of two stores.
type DiffResult struct {
	At    int64 `json:"at"` // time of the comparison in ms
	Equal int   `json:"equal"`
	// Different are the fingerprints that differ, in the first store and in the second.
	Different [][2]Fingerprint `json:"different"`
	// Compared names the structures that both have.
	Compared []string `json:"compared"`
	// Findings counts the differences, without those of severity Info.
	Findings int64 `json:"findings"`
	// Files lists the differences in config files and the checkpoint.
	Files []FileDiff `json:"files"`
}

// diffBuckets is the number of hash buckets. The second pass keeps only the items in buckets that differ.
const diffBuckets = 1 << 16

// maxDiffItems limits the items that the second pass keeps per store.
const maxDiffItems = 1 << 20

// item is one message, unit, entry or state record, reduced to a hash.
type item struct {
	queue  string
	number int64 // queue offset, index of the unit, number of the record
	hash   uint64
	bytes  int64
	file   string
	offset int64
}

// structure is a comparable part of a store, such as its messages or its index.
type structure struct {
	name  string
	items func(context.Context, *Dir, func(item) error) error
	has   func(*Dir) bool
}

// Diff compares the content of two stores. It reports the differences and any damage in either log.
//
// Messages are matched by queue and queue offset; their physical offset, store time and hosts are ignored. Queue units,
// index entries, state records and redo units are compared if both stores have them. Their physical offsets count too,
// unless the two logs hold the messages at different positions. Config files and the checkpoint are compared by value.
// Differences in consumer progress and the checkpoint have severity [Info], because they change constantly.
//
// Diff compares fingerprints first, and single items only where those differ. It needs a few hundred bytes per queue
// and per such item, for up to 1048576 items.
func Diff(ctx context.Context, a, b *Dir, o DiffOptions, report func(Finding)) (*DiffResult, error) {
	switch {
	case o.Max == 0:
		o.Max = 1000
	case o.Max < 0:
		o.Max = maxDiffItems
	}
	d := &differ{a: a, b: b, o: o, report: report, seen: make(map[storeFinding]bool), out: &DiffResult{At: time.Now().UnixMilli(), Different: [][2]Fingerprint{}, Compared: []string{}, Files: []FileDiff{}}}
	for _, dir := range []*Dir{a, b} {
		if _, err := ReadRebuilt(dir.fsys); errors.Is(err, ErrInterrupted) {
			d.damageReporter(dir)(Finding{Kind: BadFile, Severity: Warning, File: RebuiltFile, Text: err.Error() + "; repeat it to resume it"})
		}
	}
	places := true
	if a.hasLog() && b.hasLog() {
		if err := d.compare(ctx, messages(d.damageReporter)); err != nil {
			return nil, err
		}
		if err := d.values(ctx); err != nil {
			return nil, err
		}
		var err error
		if places, err = d.samePlaces(); err != nil {
			return nil, err
		}
	}
	// A store with a log should have its transaction files, so their absence is a difference.
	inLog := a.HasStateTable() || b.HasStateTable()
	for _, s := range []structure{queueUnits(places), indexEntries(places), stateRecords(places, inLog), redoUnits(places, inLog)} {
		if s.has(a) && s.has(b) {
			if err := d.compare(ctx, s); err != nil {
				return nil, err
			}
		}
	}
	return d.out, d.files(ctx)
}

// differ is one run of Diff.
type differ struct {
	a, b   *Dir
	o      DiffOptions
	report func(Finding)
	out    *DiffResult
	last   [2]item // the last message of each log
	seen   map[storeFinding]bool
}

// storeFinding is a finding about one of the two stores.
type storeFinding struct {
	dir     *Dir
	finding Finding
}

// damageReporter returns a function that reports damage and names the store. It drops repeats from the second pass.
func (d *differ) damageReporter(dir *Dir) func(Finding) {
	return func(f Finding) {
		key := storeFinding{dir, f}
		if d.seen[key] || len(d.seen) >= maxFindings {
			return
		}
		d.seen[key] = true
		in := "in the second: "
		if dir == d.a {
			in = "in the first: "
		}
		f.Text = in + f.Text
		d.report(f)
	}
}

// prints are the fingerprints of one structure of one store.
type prints struct {
	queues  map[string]*Fingerprint
	buckets [diffBuckets]uint64
	last    item
}

func bucketOf(i *item) uint64 {
	return (xxhash.Sum64String(i.queue) + uint64(i.matchKey())>>6*0x9E3779B97F4A7C15) >> 48 % diffBuckets
}

// fingerprints computes the fingerprints of a structure.
func fingerprints(ctx context.Context, d *Dir, s structure) (*prints, error) {
	p := &prints{queues: make(map[string]*Fingerprint)}
	return p, s.items(ctx, d, func(i item) error {
		f := p.queues[i.queue]
		if f == nil {
			f = &Fingerprint{Queue: i.queue, First: i.number}
			p.queues[i.queue] = f
		}
		f.Count++
		f.Bytes += i.bytes
		f.First, f.End = min(f.First, i.number), max(f.End, i.number+1)
		f.Sum += i.hash
		p.buckets[bucketOf(&i)] += i.hash
		if !isArchiveFile(i.file) {
			p.last = i
		}
		return nil
	})
}

// compare compares one structure.
func (d *differ) compare(ctx context.Context, s structure) error {
	d.out.Compared = append(d.out.Compared, s.name)
	here, err := fingerprints(ctx, d.a, s)
	if err != nil {
		return err
	}
	there, err := fingerprints(ctx, d.b, s)
	if err != nil {
		return err
	}
	if s.name == logMessages {
		d.last = [2]item{here.last, there.last}
	}
	names := make(map[string]bool)
	for name := range here.queues {
		names[name] = true
	}
	for name := range there.queues {
		names[name] = true
	}
	differ := make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		pair := [2]Fingerprint{{Queue: name}, {Queue: name}}
		if f := here.queues[name]; f != nil {
			pair[0] = *f
		}
		if f := there.queues[name]; f != nil {
			pair[1] = *f
		}
		if pair[0] == pair[1] {
			d.out.Equal++
			continue
		}
		differ[name] = true
		d.out.Different = append(d.out.Different, pair)
	}
	if len(differ) == 0 {
		return nil
	}
	suspect := func(i *item) bool {
		return differ[i.queue] && here.buckets[bucketOf(i)] != there.buckets[bucketOf(i)]
	}
	return d.items(ctx, s, suspect)
}

// items compares the suspect items one by one.
func (d *differ) items(ctx context.Context, s structure, suspect func(*item) bool) error {
	left, more, err := suspects(ctx, d.a, s, suspect)
	if err != nil {
		return err
	}
	right, moreRight, err := suspects(ctx, d.b, s, suspect)
	if err != nil {
		return err
	}
	found := make(map[Kind]int)
	emit := func(k Kind, i *item, text string) {
		d.out.Findings++
		if found[k]++; found[k] <= d.o.Max {
			d.report(Finding{Kind: k, Severity: Warning, File: i.file, Offset: i.offset, Text: fmt.Sprintf("%s: %s", itemName(s.name, i), text)})
		}
	}
	for len(left) > 0 || len(right) > 0 {
		order := 0
		switch {
		case len(left) == 0:
			order = 1
		case len(right) == 0:
			order = -1
		default:
			order = byPlace(left[0], right[0])
		}
		switch {
		case order < 0:
			emit(OnlyHere, &left[0], "the second does not have it")
			left = left[1:]
		case order > 0:
			emit(OnlyThere, &right[0], "the first does not have it")
			right = right[1:]
		default:
			if left[0].hash != right[0].hash {
				emit(Differs, &left[0], fmt.Sprintf("different content in the second, at %s, offset %d", right[0].file, right[0].offset))
			}
			left, right = left[1:], right[1:]
		}
	}
	for _, k := range []Kind{OnlyHere, OnlyThere, Differs} {
		if n := found[k] - d.o.Max; n > 0 {
			d.report(Finding{Kind: More, Severity: Info, File: s.name, Text: fmt.Sprintf("%d more of kind %s", n, k)})
		}
	}
	if n := more + moreRight; n > 0 {
		d.out.Findings += n
		d.report(Finding{Kind: More, Severity: Warning, File: s.name, Text: fmt.Sprintf("%d more items that may differ were not compared one by one", n)})
	}
	return nil
}

func itemName(structure string, i *item) string {
	if !strings.Contains(i.queue, "/") {
		return fmt.Sprintf("entry %d of the %s", i.number, i.queue)
	}
	return fmt.Sprintf("%s %s, %d", structure, i.queue, i.number)
}

func byPlace(a, b item) int {
	return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.matchKey(), b.matchKey()))
}

// suspects returns the items that may differ, sorted. More counts those beyond maxDiffItems.
func suspects(ctx context.Context, d *Dir, s structure, suspect func(*item) bool) (found []item, more int64, err error) {
	err = s.items(ctx, d, func(i item) error {
		switch {
		case !suspect(&i):
		case len(found) == maxDiffItems:
			more++
		default:
			found = append(found, i)
		}
		return nil
	})
	slices.SortFunc(found, func(a, b item) int { return cmp.Or(byPlace(a, b), cmp.Compare(a.hash, b.hash)) })
	return found, more, err
}

// samePlaces reports whether both logs use the same physical offsets, as replicas do. It tests the last message of
// each log.
func (d *differ) samePlaces() (bool, error) {
	for _, try := range []struct {
		last item
		in   *Dir
	}{{d.last[0], d.b}, {d.last[1], d.a}} {
		if try.last.file == "" {
			return true, nil // an empty log
		}
		start, _ := mappedfile.ParseSegmentName(path.Base(try.last.file))
		r, ok, err := try.in.RecordAt(start+try.last.offset, func(Finding) {})
		if err != nil {
			return false, err
		}
		if ok && queueOf(&r) == try.last.queue && r.QueueOffset == try.last.number {
			return true, nil
		}
	}
	return false, nil
}

// queueOf returns the queue name under which a record is compared.
func queueOf(r *LogRecord) string {
	queue := string(r.Topic) + "/" + strconv.Itoa(int(r.QueueID))
	if !r.SysFlag.Queued() {
		queue += " (transactions)" // numbered by the state table
	}
	return queue
}

// logMessages is the structure that is compared first.
const logMessages = "messages"

// messages returns the structure of the records in the log and in the archives.
func messages(report func(*Dir) func(Finding)) structure {
	var h xxhash.Digest
	var head []byte
	return structure{logMessages, func(ctx context.Context, d *Dir, f func(item) error) error {
		for r, err := range d.WithArchived(ctx, d.Log(ctx, LogRange{}, report(d)), ArchiveOptions{}, report(d)) {
			if err != nil {
				return err
			}
			if r.Damaged != "" {
				continue
			}
			head = head[:0]
			for _, n := range []int64{int64(r.Flag), int64(r.SysFlag), r.BornTimestamp, int64(r.ReconsumeTimes), int64(r.BodyCRC), int64(len(r.Body))} {
				head = binary.BigEndian.AppendUint64(head, uint64(n))
			}
			p := withoutCRC(r.Properties)
			h.Reset()
			_, _ = h.Write(head)
			_, _ = h.Write(r.Body)
			_, _ = h.Write(p)
			file, offset := r.place()
			if err := f(item{queueOf(&r), r.QueueOffset, h.Sum64(), int64(r.Size), file, offset}); err != nil {
				return err
			}
		}
		return nil
	}, func(d *Dir) bool { return d.hasLog() }}
}

// withoutCRC strips the trailing CRC property, which depends on the record's physical offset.
func withoutCRC(p []byte) []byte {
	if n := len(p) - commitlog.PropertyCRCSize; n >= 0 && bytes.HasPrefix(p[n:], []byte(message.PropertyCRC32+"\x01")) {
		return p[:n]
	}
	return p
}

func hashOf(numbers ...int64) uint64 {
	var b [64]byte
	buf := b[:0]
	for _, n := range numbers {
		buf = binary.BigEndian.AppendUint64(buf, uint64(n))
	}
	return xxhash.Sum64(buf)
}

// offsetIf returns off if physical offsets are compared, and 0 otherwise.
func offsetIf(places bool, off int64) int64 {
	if places {
		return off
	}
	return 0
}

func queueUnits(places bool) structure {
	return structure{"queue units", func(ctx context.Context, d *Dir, f func(item) error) error {
		for u, err := range d.Queues(ctx, QueueFilter{}, func(Finding) {}) {
			if err != nil {
				return err
			}
			if u.IsFiller() {
				continue
			}
			hash := hashOf(offsetIf(places, u.PhysicalOffset), int64(u.Size), u.TagsCode)
			if u.Batch != nil {
				hash += hashOf(u.Batch.BaseOffset, int64(u.Batch.BatchSize), u.Batch.StoreTime)
			}
			if err := f(item{u.Topic + "/" + strconv.Itoa(int(u.QueueID)), u.Index, hash, int64(u.Size), u.File, u.Offset}); err != nil {
				return err
			}
		}
		return nil
	}, func(d *Dir) bool { return d.exists(queueDir) || d.exists(batchQueueDir) }}
}

// hasTransactions returns a test for whether to compare a store's 3.1 transactions. With inLog, a log is enough.
func hasTransactions(inLog bool) func(*Dir) bool {
	return func(d *Dir) bool { return d.exists(transactionDir) || inLog && d.hasLog() }
}

func stateRecords(places, inLog bool) structure {
	return structure{"state records", func(ctx context.Context, d *Dir, f func(item) error) error {
		for r, err := range d.StateTable(ctx, func(Finding) {}) {
			if err != nil {
				return err
			}
			hash := hashOf(offsetIf(places, r.CommitOffset), int64(r.Size), int64(r.GroupHash), int64(r.State))
			if err := f(item{"state table", r.Number, hash, 24, r.File, r.Offset}); err != nil {
				return err
			}
		}
		return nil
	}, hasTransactions(inLog)}
}

func redoUnits(places, inLog bool) structure {
	return structure{"redo units", func(ctx context.Context, d *Dir, f func(item) error) error {
		for u, err := range d.RedoLog(ctx, func(Finding) {}) {
			if err != nil {
				return err
			}
			tags := u.TagsCode
			if at, ends := u.Resolves(); ends {
				tags = offsetIf(places, at)
			}
			if err := f(item{"redo log", u.Index, hashOf(offsetIf(places, u.PhysicalOffset), int64(u.Size), tags), 20, u.File, u.Offset}); err != nil {
				return err
			}
		}
		return nil
	}, hasTransactions(inLog)}
}
