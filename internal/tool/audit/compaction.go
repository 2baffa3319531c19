package audit

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// looks is how often a fault must show in a running store. A write in progress looks like damage once.
const looks = 3

// Compaction checks the folder compaction/. It continues after an error.
func Compaction(ctx context.Context, s *Store, report func(finding.Finding)) (res Result, failure error) {
	c, err := openCompaction(s)
	if err != nil {
		return res, err
	}
	for _, n := range c.dir.Notices() {
		report(finding.Finding{Kind: finding.BadPositions, Severity: finding.Warning, File: n.File, Text: n.Text})
	}
	if text := readAt(s.fsys, archive.LossFile, 0, 4096); len(text) > 0 {
		report(finding.Finding{Kind: finding.LostEarlier, Severity: finding.Error, File: archive.LossFile, Text: archive.DescribeLoss(string(text))})
	}
	res.Spans = map[Name]Span{}
	for _, n := range c.queues() {
		q, err := c.check(ctx, n)
		for look := 1; look < looks && slices.ContainsFunc(q.findings, isFault) && !s.Clean(); look++ {
			if c, err = openCompaction(s); err != nil {
				return res, err
			}
			q, err = c.check(ctx, n)
		}
		failure = errors.Join(failure, err)
		if ctx.Err() != nil {
			break
		}
		for _, f := range q.findings {
			report(f)
		}
		res.Records += q.records
		if q.span.End > 0 {
			res.Spans[n] = Span{0, q.span.End} // a read at any offset below finds every key
		}
	}
	return res, failure
}

type compaction struct {
	store  *Store
	dir    *archive.PinnedDir
	topics []string
}

func openCompaction(s *Store) (*compaction, error) {
	dir, err := archive.OpenPinned(s.fsys)
	if err != nil {
		return nil, err
	}
	topics, err := compacted.Topics(s.fsys)
	return &compaction{s, dir, topics}, err
}

// queues lists the queues that have a compaction log, or should have one.
func (c *compaction) queues() []Name {
	names := slices.Clone(c.dir.Queues())
	for _, topic := range c.topics {
		ids, _ := c.store.dir.QueueIDs(topic) // see Store
		for _, id := range ids {
			names = append(names, Name{Topic: topic, QueueID: id})
		}
	}
	slices.SortFunc(names, Name.Compare)
	return slices.Compact(names)
}

// checkedLog is the result for one queue.
type checkedLog struct {
	findings
	records, covered int64
	span             Span
	former           bool
	missing          []int64
}

func (c *compaction) check(ctx context.Context, n Name) (q checkedLog, _ error) {
	folder := archive.Folders(n)[0]
	if !slices.Contains(c.topics, n.Topic) {
		if slices.Contains(c.dir.Queues(), n) {
			q.addf(finding.CompactionLeftOver, finding.Warning, folder, 0, "config/topics.json does not list %s as a compacted topic", n.Topic)
		}
		return q, nil
	}
	if !c.store.Clean() {
		files, err := c.dir.Pin(n)
		if err != nil {
			return q, err
		}
		defer files.Close()
	}
	l, err := c.dir.Open(n)
	if bad, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		q.addf(finding.BadCompactionLayout, finding.Error, bad.File, bad.Offset, "%v", bad.Err)
		return q, nil
	} else if errors.Is(err, fs.ErrNotExist) {
		q.addf(finding.BadCompactionLayout, finding.Error, folder, 0, "%v", err)
		return q, nil
	} else if err != nil {
		return q, err
	}
	defer func() { _ = l.Close() }() // only read
	q.span.First, q.span.End = l.Bounds()
	q.covered = l.Covered()
	c.checkFiles(n, l, &q.findings)
	return q, c.checkRecords(ctx, n, l, &q)
}

func (c *compaction) checkFiles(n Name, l *compactlog.Log, out *findings) {
	folders, files := archive.Folders(n), l.Files()
	for _, notice := range l.Notices() {
		switch {
		case notice.Loss:
			out.addf(finding.BadCompactionLog, finding.Error, notice.File, 0, "%s", notice.Text)
		case notice.File == folders[0]:
			out.addf(finding.UnfinishedRound, c.roundSeverity(notice.File), notice.File, 0, "%s", notice.Text)
		case len(files) > 0 && notice.File == files[len(files)-1].Units && !c.store.Clean():
			out.addf(finding.BadCompactedUnits, finding.Info, notice.File, 0, "%s", notice.Text)
		default:
			out.addf(finding.BadCompactedUnits, finding.Error, notice.File, 0, "%s", notice.Text)
		}
	}
	switch _, end := l.Bounds(); {
	case len(*out) > 0:
	case len(files) > 0 && files[0].Start > 0 && readAt(c.store.fsys, layout.Marker, 0, 1) == nil: // only our trims remove it
		out.addf(finding.BadCompactionLog, finding.Error, path.Join(folders[0], mappedfile.SegmentName(0)), 0, "missing, with the queue offsets below %d", files[0].First)
	case !c.store.Clean():
	case c.dir.Covered(n) > end && c.dir.Covered(n) > c.store.Floor(n): // a removal may have failed to drop the position
		out.addf(finding.BadCompactionLog, finding.Error, folders[0], 0, "has nothing from queue offset %d on, although a round has reached %d", end, c.dir.Covered(n)-1)
	case len(files) > 0:
		c.checkEnd(files[len(files)-1], out)
	}
	for _, dir := range folders[:2] {
		entries, _ := c.store.fsys.ReadDir(dir) // opening the log has read it
		for _, e := range entries {
			if _, ok := mappedfile.ParseSegmentName(strings.TrimSuffix(e.Name(), ".delete")); !ok && !e.IsDir() && e.Name() != archive.PlanFile {
				out.addf(mappedfile.ForeignFile, finding.Warning, path.Join(dir, e.Name()), 0, "not a file of a compaction log")
			}
		}
	}
}

// checkEnd looks at the newest pair of a stopped store, where opening takes anything for the trace of a crash.
func (c *compaction) checkEnd(last compactlog.File, out *findings) {
	at := int64(last.Records-1) * compactlog.UnitSize
	if u, ok := compactlog.DecodeUnit(readAt(c.store.fsys, last.Units, at, compactlog.UnitSize)); !ok || u.QueueOffset != last.End-1 {
		out.addf(finding.BadCompactedUnits, finding.Error, last.Units, at, "the unit of queue offset %d is missing or wrong", last.End-1)
	}
	if last.Full {
		next := path.Join(path.Dir(last.Log), mappedfile.SegmentName(last.Start+c.dir.Sizes().Log))
		out.addf(finding.BadCompactionLog, finding.Error, next, 0, "missing or empty, with the queue offsets from %d on", last.End)
	}
}

// roundSeverity tells a swap of files that has stopped from one that is under way. Pinning has already waited for its end, which
// is enough for RocketMQ's. Ours also waits for the disk.
func (c *compaction) roundSeverity(folder string) finding.Severity {
	entries, _ := c.store.fsys.ReadDir(folder) // opening the log has read it
	units, _ := c.store.fsys.ReadDir(compactlog.UnitRoot + strings.TrimPrefix(folder, compactlog.LogRoot))
	for _, e := range append(entries, units...) {
		info, err := e.Info()
		leftByRocketMQ := strings.HasSuffix(e.Name(), ".delete")
		stalePlan := e.Name() == archive.PlanFile && err == nil && time.Since(info.ModTime()) > time.Minute
		if leftByRocketMQ || stalePlan {
			return finding.Warning
		}
	}
	return lagSeverity(c.store)
}

func (c *compaction) checkRecords(ctx context.Context, n Name, l *compactlog.Log, q *checkedLog) (err error) {
	with := comparison{log: l, queue: c.store.Queue(n), sizes: c.dir.Sizes()}
	q.missing, err = with.missing(ctx, func() int64 { return c.store.Floor(n) })
	if !c.store.Clean() && len(with.findings) < maxFindings {
		for i := range with.torn {
			with.findings[len(with.findings)-1-i].Severity = finding.Info
		}
	}
	folder := archive.Folders(n)[0]
	inside, _ := slices.BinarySearch(q.missing, q.span.End)
	q.notCopied(finding.Error, folder, q.missing[:inside])
	q.notCopied(lagSeverity(c.store), folder, q.missing[inside:])
	if q.span.End > with.queue.End {
		q.addf(finding.ArchiveAhead, lagSeverity(c.store), folder, 0, "it reaches queue offset %d, but the queue %s continues at %d", q.span.End-1, n, with.queue.End)
	}
	q.findings, q.records, q.former = append(q.findings, with.findings...), with.records, with.former
	return err
}

func (q *checkedLog) notCopied(severity finding.Severity, folder string, offsets []int64) {
	if n := len(offsets); n > 0 {
		q.addf(finding.NotCopied, severity, folder, 0, "keys whose last message is only in the commit log: %d, at queue offsets from %d to %d", n, offsets[0], offsets[n-1])
	}
}

// cause returns an error without its place.
func cause(err error) error {
	if bad, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		return bad.Err
	}
	return err
}

// readAt returns what it can read of some bytes of a file.
func readAt(fsys mappedfile.FS, name string, at int64, n int) []byte {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // only read
	b := make([]byte, n)
	n, _ = f.ReadAt(b, at)
	return b[:n]
}
