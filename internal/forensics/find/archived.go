package find

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/message"
)

// ArchiveOptions configure [WithArchived].
type ArchiveOptions struct {
	// Filter selects the archived messages. Its Where is left to the caller.
	Filter Filter
	// Range is the range of the walk. An archived message counts as lying where its queue unit points, or else before the log.
	Range read.LogRange
	// ByTime orders the messages that are older than the log by store time, instead of queue by queue.
	ByTime bool
	// OlderOnly yields only those messages, and does not start the walk.
	OlderOnly bool
	// Progress, if not nil, lets a later call continue where this one ends. It overrides Range.From for its queues.
	Progress ArchiveProgress
}

// ArchiveProgress holds the next queue offset of each archived queue, by "TOPIC/QUEUE". The end of an iteration updates it.
type ArchiveProgress map[string]int64

// Pass counts a record as handled. Use it for the record at which a loop breaks, or to save the progress during a loop.
func (p ArchiveProgress) Pass(r *read.LogRecord) {
	name := read.QueueOf(r)
	next, known := p[name]
	counts := r.Archive != "" || known && r.Damaged == ""
	if p != nil && counts {
		p[name] = max(next, r.QueueOffset+1)
	}
}

// WithArchived adds the messages of compaction logs and tiered storage to records from [read.Dir.Log] or a search such as [InLog].
// Each message appears once, and each queue is in order. Messages that are older than the log come first. The log's copy is
// preferred unless it is damaged. [read.Dir.Archives] names what is not read.
//
// An error means that something could not be read. The caller may continue.
func WithArchived(ctx context.Context, d *read.Dir, walk iter.Seq2[read.LogRecord, error], o ArchiveOptions, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return func(yield func(read.LogRecord, error) bool) {
		set := d.Archives()
		defer set.Close()
		queues := slices.DeleteFunc(slices.Clone(set.Queues), func(q *archived.Queue) bool { return !AllowsQueue(&o.Filter, q.Topic, q.QueueID) })
		if len(queues) == 0 {
			if !o.OlderOnly {
				walk(yield)
			}
			return
		}
		log := newLogProbe(ctx, d)
		defer log.close()
		m := newMerge(d, o, report, yield)
		m.Log, m.Queues = log, queues
		defer m.Close()
		if !m.Begin(ctx) || o.OlderOnly {
			return
		}
		log.close()          // retention may delete its segments during the walk
		var r read.LogRecord // declared here, so that it is allocated once
		var err error
		pass := func() bool { return yield(r, err) }
		for r, err = range walk {
			if !m.Meet(ctx, &r.Record, r.Damaged != "", pass) {
				return
			}
		}
		m.End(ctx)
	}
}

func newMerge(d *read.Dir, o ArchiveOptions, report func(finding.Finding), yield func(read.LogRecord, error) bool) *archived.Merge {
	f := &o.Filter
	f.Where = nil
	var candidate read.LogRecord
	list, _ := d.Kept() // the walk reports it
	return &archived.Merge{
		From: o.Range.From, To: o.Range.To, FromQueueOffset: f.FromQueueOffset, ToQueueOffset: f.ToQueueOffset,
		ByTime: o.ByTime, Since: f.Since, Progress: o.Progress,
		Match: func(r *commitlog.Record) bool {
			candidate.Record = *r
			_, inWalk := list.Queues[names.Queue{Topic: string(r.Topic), ID: r.QueueID}].At(r.QueueOffset)
			return !inWalk && Match(d, f, &candidate)
		},
		Report: func(err error) {
			kind := finding.BadFile
			if errors.Is(err, commitlog.ErrCRC) {
				kind = finding.BadCRC
			}
			damage, _ := finding.OfCorruption(err, kind)
			report(damage)
		},
		Yield: func(e *archived.Entry, err error) bool {
			if err != nil {
				return yield(read.LogRecord{}, err)
			}
			r := read.LogRecord{File: e.File, Record: e.Record, Archive: e.Kind, FileOffset: e.FileOffset}
			if e.Err != nil {
				r.Damaged = read.DamagedCRC
			}
			return yield(r, nil)
		},
	}
}

// Anywhere is [InLog] with the archives, or [ByPlace] if f names one queue offset. A search by key reads the archives of
// the topic in full.
func Anywhere(ctx context.Context, d *read.Dir, f Filter, o Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	hits, single := InLog(ctx, d, f, o, report), f.Queue != nil && f.ToQueueOffset == f.FromQueueOffset+1
	if single {
		hits = ByPlace(ctx, d, f.Topic, *f.Queue, f.FromQueueOffset, o, report)
	}
	_, at, err := message.ParseOffsetID(f.ID)
	if err == nil {
		if r, ok, _ := d.RecordAt(at, finding.Ignore); ok && strings.EqualFold(r.ID(), f.ID) {
			return hits // it names a place in the log
		}
	}
	if single && f.ToQueueOffset <= 0 {
		return hits
	}
	return func(yield func(read.LogRecord, error) bool) {
		found := false
		unlessFound := func(yield func(read.LogRecord, error) bool) {
			if !single || !found { // the unit of an expired message would cause a scan of the log
				hits(yield)
			}
		}
		for r, err := range WithArchived(ctx, d, unlessFound, ArchiveOptions{Filter: f}, report) {
			found = found || err == nil
			if (r.Archive == "" || Match(d, &f, &r)) && !yield(r, err) {
				return
			}
		}
	}
}
