package audit

import (
	"cmp"
	"context"
	"errors"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Tiered checks tiered storage, if the store has any. It continues after an error.
func Tiered(ctx context.Context, s *Store, o tiered.Options, report func(finding.Finding)) (res Result, failure error) {
	t := &tieredCheck{store: s, options: o}
	defer func() { _ = t.dir.Close() }() // only read
	failure = t.confirm(report, t.checkWhole)
	if t.dir == nil {
		return res, failure
	}
	res.Spans = map[Name]Span{}
	for _, n := range t.dir.Queues() {
		failure = errors.Join(failure, t.confirm(report, func() error { return t.checkQueue(ctx, n) }))
		if ctx.Err() != nil {
			return res, ctx.Err()
		}
		res.Records += t.records
		if t.span.First < t.span.End {
			res.Spans[n] = t.span
		}
	}
	return res, errors.Join(failure, t.confirm(report, func() error { return t.checkIndexes(ctx) }))
}

type tieredCheck struct {
	store   *Store
	options tiered.Options
	dir     *tiered.Dir

	findings // of the last part
	records  int64
	span     Span
}

// confirm checks a part. Beside a broker, which uploads and deletes files, it looks again before it reports a fault.
func (t *tieredCheck) confirm(report func(finding.Finding), part func() error) (err error) {
	for look := range looks {
		t.findings, t.records, t.span, err = nil, 0, (Span{}), nil
		if look > 0 || t.dir == nil {
			_ = t.dir.Close() // only read
			t.dir, err = tiered.Open(t.store.fsys, t.options)
		}
		if _, lost := errors.AsType[*tiered.NotFoundError](err); lost {
			t.addf(finding.NotRead, finding.Warning, tiered.MetadataFile, 0, "%v", err)
			err = nil
		} else if t.dir != nil {
			err = part()
		}
		sound := err == nil && !slices.ContainsFunc(t.findings, isFault)
		if sound || t.store.Clean() {
			break
		}
	}
	for _, f := range t.findings {
		report(f)
	}
	return err
}

func (t *tieredCheck) checkWhole() error {
	for _, n := range t.dir.Notices() {
		kind := finding.TieredLeftOver
		if n.File == tiered.MetadataFile {
			kind = finding.BadMetadata
		}
		t.addf(kind, finding.Warning, n.File, 0, "%s", n.Text)
	}
	return nil
}

// addNotices gives a kind to what the reader has found. other is for missing bytes that cost no message.
func (t *tieredCheck) addNotices(notices []tiered.Notice, other finding.Kind) {
	for _, n := range notices {
		kind, severity := other, finding.Error
		switch _, ours := tiered.ParsePath(filepath.ToSlash(n.File)); {
		case n.Loss:
			kind = finding.BadTieredFile
		case !ours:
			kind, severity = finding.TieredLeftOver, finding.Info
		case !strings.Contains(n.Text, "are missing"):
			kind, severity = finding.UnfinishedUpload, lagSeverity(t.store)
		}
		t.addf(kind, severity, n.File, 0, "%s", n.Text)
	}
}

func (t *tieredCheck) checkQueue(ctx context.Context, n tiered.Name) error {
	if !t.dir.Has(n) {
		return nil // deleted meanwhile
	}
	q, err := t.dir.Open(n)
	if err != nil {
		return err
	}
	files, ordinary := q.Files(), t.store.Queue(n)
	t.addNotices(q.Notices(), finding.BadTieredUnits)
	t.checkListed(files)
	if t.span.First, t.span.End = q.Bounds(); t.span.End > max(ordinary.End, t.span.First) {
		t.addf(finding.ArchiveAhead, lagSeverity(t.store), t.dir.Show(path.Join(t.dir.Root(), n.String())), 0,
			"it reaches queue offset %d, but the queue %s continues at %d", t.span.End-1, n, ordinary.End)
	}
	return q.Scan(t.span.First, t.span.End, 0, func(e *tiered.Entry) bool {
		t.records++
		t.checkEntry(e, files, ordinary)
		return ctx.Err() == nil
	})
}

// checkListed finds the bytes that the metadata lacks. RocketMQ takes the size of the last file from the disk.
func (t *tieredCheck) checkListed(files []tiered.File) {
	for i, f := range files {
		last := i == len(files)-1 || files[i+1].Kind != f.Kind
		switch size, listed := t.dir.Listed(f); {
		case !listed:
			t.addf(finding.BadMetadata, lagSeverity(t.store), t.dir.Show(f.Path), 0, "%s does not list the file", tiered.MetadataFile)
		case !last && size != f.Size && f.End() >= files[i+1].Start:
			t.addf(finding.BadMetadata, lagSeverity(t.store), t.dir.Show(f.Path), 0, "has %d bytes, but %s lists %d", f.Size, tiered.MetadataFile, size)
		}
	}
}

func (t *tieredCheck) checkEntry(e *tiered.Entry, files []tiered.File, ordinary Queue) {
	if bad, ok := errors.AsType[*mappedfile.CorruptError](e.Err); ok {
		t.addf(finding.BadTieredRecord, finding.Error, bad.File, bad.Offset, "%v", bad.Err)
		return
	}
	if e.BadUnit || e.TagsCode != tagsCode(&e.Record) && !consumequeue.IsExtAddress(e.TagsCode) {
		file, at := t.place(files, tiered.Units, e.QueueOffset*consumequeue.UnitSize)
		t.addf(finding.BadTieredUnits, finding.Error, file, at, "the unit of queue offset %d does not match its record at position %d", e.QueueOffset, e.Position)
	}
	if e.QueueOffset < ordinary.First {
		return
	}
	if original := ordinary.At(e.QueueOffset); original != nil && !isCopy(&e.Record, original) {
		file, at := t.place(files, tiered.Records, e.Position)
		t.addf(finding.BadTieredRecord, finding.Error, file, at, "queue offset %d differs from the record at %d of the commit log", e.QueueOffset, original.PhysicalOffset)
	}
}

func (t *tieredCheck) place(files []tiered.File, kind tiered.Kind, position int64) (file string, at int64) {
	for _, f := range files {
		if f.Kind == kind && f.Start <= position {
			file, at = f.Path, position-f.Start
		}
	}
	return t.dir.Show(file), at
}

func (t *tieredCheck) checkIndexes(ctx context.Context) error {
	files, notices, err := t.dir.Indexes()
	t.addNotices(notices, finding.BadTieredIndex)
	for _, f := range files {
		if f.Err == nil && ctx.Err() == nil {
			f.Err = f.With(func(r mappedfile.File) error { return f.CheckSlots(r) })
		}
		switch bad, ok := errors.AsType[*mappedfile.CorruptError](f.Err); {
		case !ok:
			err = cmp.Or(err, f.Err)
		case f.Local || t.isUploading(f):
			t.addf(finding.BadTieredIndex, lagSeverity(t.store), bad.File, bad.Offset, "%v", bad.Err)
		default:
			t.addf(finding.BadTieredIndex, finding.Error, bad.File, bad.Offset, "%v", bad.Err)
		}
	}
	return err
}

func (t *tieredCheck) isUploading(x tiered.IndexFile) bool {
	f, _ := tiered.ParsePath(x.Path)
	size, _ := t.dir.Listed(f)
	return size < x.Size
}
