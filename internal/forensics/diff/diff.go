package diff

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The kinds that [Run] reports.
const (
	// OnlyHere: an item is missing from the second store. File and Offset refer to the first store.
	OnlyHere finding.Kind = "only in the first"
	// OnlyThere: an item is missing from the first store. File and Offset refer to the second store.
	OnlyThere finding.Kind = "only in the second"
	// Differs: an item has different content in the two stores. File and Offset refer to the first store.
	Differs finding.Kind = "different"
	// ConfigDiffers: a config file has different values in the two stores.
	ConfigDiffers finding.Kind = "config differs"
	// CheckpointDiffers: the checkpoints hold different times.
	CheckpointDiffers finding.Kind = "checkpoint differs"
)

// Options configure [Run].
type Options struct {
	// Max limits the listed differences of each kind. A finding of kind [finding.More] counts the rest. Default 1000; negative
	// means 1048576.
	Max int
	// FingerprintsOnly skips the search for the single items that differ. They are then neither reported nor counted as findings.
	FingerprintsOnly bool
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

// Result summarizes the comparison of two stores.
type Result struct {
	At    int64 `json:"at"` // time of the comparison in ms
	Equal int   `json:"equal"`
	// Different are the fingerprints that differ, in the first store and in the second.
	Different [][2]Fingerprint `json:"different"`
	// Compared names the structures that both have.
	Compared []string `json:"compared"`
	// Findings counts the differences, without those of severity Info.
	Findings int64 `json:"findings"`
	// Files lists the differences in config files and the checkpoint.
	Files []File `json:"files"`
}

// diffBuckets is the number of hash buckets. The second pass keeps only the items in buckets that differ.
const diffBuckets = 1 << 16

// maxDiffItems limits the items that the second pass keeps per store.
const maxDiffItems = 1 << 20

// Run compares the content of two stores. It reports the differences and any damage in either log.
//
// Messages are matched by queue and queue offset; their physical offset, store time and hosts are ignored. Queue units,
// index entries, state records and redo units are compared if both stores have them. Their physical offsets count too,
// unless the two logs hold the messages at different positions. Config files and the checkpoint are compared by value.
// Differences in consumer progress and the checkpoint have severity info, because they change constantly.
//
// Run compares fingerprints first, and single items only where those differ. It needs a few hundred bytes per queue
// and per such item, for up to 1048576 items.
func Run(ctx context.Context, a, b *read.Dir, o Options, report func(finding.Finding)) (*Result, error) {
	switch {
	case o.Max == 0:
		o.Max = 1000
	case o.Max < 0:
		o.Max = maxDiffItems
	}
	d := &differ{a: a, b: b, o: o, report: report, seen: make(map[storeFinding]bool), out: &Result{At: time.Now().UnixMilli(), Different: [][2]Fingerprint{}, Compared: []string{}, Files: []File{}}}
	for _, dir := range []*read.Dir{a, b} {
		if _, err := rebuild.ReadPart(dir.FS); errors.Is(err, rebuild.ErrInterrupted) {
			d.damageReporter(dir)(finding.Finding{
				Kind: finding.BadFile, Severity: finding.Warning, File: rebuild.SummaryFile,
				Text: err.Error() + "; repeat it to resume it",
			})
		}
	}
	places := true
	if a.HasLog() && b.HasLog() {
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

// differ is the state of one call of Run.
type differ struct {
	a, b   *read.Dir
	o      Options
	report func(finding.Finding)
	out    *Result
	last   [2]item // the last message of each log
	seen   map[storeFinding]bool
}

// storeFinding is a finding about one of the two stores.
type storeFinding struct {
	dir     *read.Dir
	finding finding.Finding
}

// damageReporter returns a function that reports damage and names the store. It drops repeats from the second pass.
func (d *differ) damageReporter(dir *read.Dir) func(finding.Finding) {
	return func(f finding.Finding) {
		key := storeFinding{dir, f}
		if d.seen[key] || len(d.seen) >= finding.MaxKept {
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
func fingerprints(ctx context.Context, d *read.Dir, s structure) (*prints, error) {
	p := &prints{queues: make(map[string]*Fingerprint)}
	return p, s.items(ctx, d, func(i item) {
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
	both := maps.Clone(here.queues)
	maps.Copy(both, there.queues)
	differ := make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		pair := [2]Fingerprint{{Queue: name}, {Queue: name}}
		for side, p := range []*prints{here, there} {
			if f := p.queues[name]; f != nil {
				pair[side] = *f
			}
		}
		if pair[0] == pair[1] {
			d.out.Equal++
			continue
		}
		differ[name] = true
		d.out.Different = append(d.out.Different, pair)
	}
	if len(differ) == 0 || d.o.FingerprintsOnly {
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
	found := make(map[finding.Kind]int)
	emit := func(k finding.Kind, i *item, text string) {
		d.out.Findings++
		found[k]++
		if found[k] <= d.o.Max {
			d.report(finding.Finding{
				Kind: k, Severity: finding.Warning, File: i.file, Offset: i.offset,
				Text: fmt.Sprintf("%s: %s", itemName(s.name, i), text),
			})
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
	for _, k := range []finding.Kind{OnlyHere, OnlyThere, Differs} {
		if n := found[k] - d.o.Max; n > 0 {
			d.report(finding.Finding{Kind: finding.More, Severity: finding.Info, File: s.name, Text: fmt.Sprintf("%d more of kind %s", n, k)})
		}
	}
	if n := more + moreRight; n > 0 {
		d.out.Findings += n
		d.report(finding.Finding{
			Kind: finding.More, Severity: finding.Warning, File: s.name,
			Text: fmt.Sprintf("%d more items that may differ were not compared one by one", n),
		})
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
func suspects(ctx context.Context, d *read.Dir, s structure, suspect func(*item) bool) (found []item, more int64, err error) {
	err = s.items(ctx, d, func(i item) {
		switch {
		case !suspect(&i):
		case len(found) == maxDiffItems:
			more++
		default:
			found = append(found, i)
		}
	})
	slices.SortFunc(found, func(a, b item) int { return cmp.Or(byPlace(a, b), cmp.Compare(a.hash, b.hash)) })
	return found, more, err
}

// samePlaces reports whether both logs use the same physical offsets, as replicas do. It tests the last message of
// each log.
func (d *differ) samePlaces() (bool, error) {
	for _, try := range []struct {
		last item
		in   *read.Dir
	}{{d.last[0], d.b}, {d.last[1], d.a}} {
		if try.last.file == "" {
			return true, nil // an empty log
		}
		start, _ := mappedfile.ParseSegmentName(path.Base(try.last.file))
		r, ok, err := try.in.RecordAt(start+try.last.offset, finding.Ignore)
		if err != nil {
			return false, err
		}
		if ok && read.QueueOf(&r) == try.last.queue && r.QueueOffset == try.last.number {
			return true, nil
		}
	}
	return false, nil
}

// isArchiveFile reports whether a record's file is a compaction log or a kept file, or belongs to tiered storage.
func isArchiveFile(file string) bool {
	return strings.HasPrefix(file, compactlog.LogRoot) || strings.Contains(file, string(tiered.Records)) || layout.IsKept(file)
}
