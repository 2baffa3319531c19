package inspect

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/beyond"
	"github.com/rocketstore/rocketstore/internal/tiered"
	"github.com/rocketstore/rocketstore/message"
)

// Compaction opens the compaction logs for reading, as they are now. A store without any has no queues there.
func (d *Dir) Compaction() (*compactlog.Dir, error) {
	return compactlog.Open(d.mapped(), compactlog.Options{ReadOnly: true})
}

// Tiered opens tiered storage as it is now, inside the store or in TieredDir. It returns nil for a store without any, and an
// error if its folder is not found. The caller closes the result, even nil.
func (d *Dir) Tiered() (*tiered.Dir, error) {
	return tiered.Open(d.mapped(), tiered.Options{Dir: d.TieredDir})
}

// Archives lists what the store keeps beyond its commit log, and the parts of that which cannot be read. The caller closes the result.
func (d *Dir) Archives() *beyond.Set { return beyond.Find(d.mapped(), d.TieredDir) }

// ArchiveOptions configure [Dir.WithArchived].
type ArchiveOptions struct {
	// Filter selects the archived messages. Its Where is left to the caller.
	Filter Filter
	// Range is the range of the walk. An archived message counts as lying where its queue unit points, or else before the log.
	Range LogRange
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
func (p ArchiveProgress) Pass(r *LogRecord) {
	name := queueOf(r)
	if next, known := p[name]; p != nil && (r.Archive != "" || known && r.Damaged == "") {
		p[name] = max(next, r.QueueOffset+1)
	}
}

// WithArchived adds the messages of compaction logs and tiered storage to records from [Dir.Log] or a search such as [Dir.Find].
// Each message appears once, and each queue is in order. Messages that are older than the log come first. The log's copy is
// preferred unless it is damaged. [Dir.Archives] names what is not read.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) WithArchived(ctx context.Context, walk iter.Seq2[LogRecord, error], o ArchiveOptions, report func(Finding)) iter.Seq2[LogRecord, error] {
	return func(yield func(LogRecord, error) bool) {
		set := d.Archives()
		defer set.Close()
		queues := slices.DeleteFunc(slices.Clone(set.Queues), func(q *beyond.Queue) bool { return !o.Filter.allowsQueue(q.Topic, q.QueueID) })
		if len(queues) == 0 {
			if !o.OlderOnly {
				walk(yield)
			}
			return
		}
		log := d.newLogProbe(ctx)
		defer log.close()
		m := d.newMerge(o, report, yield)
		m.Log, m.Queues = log, queues
		defer m.Close()
		if !m.Begin(ctx) || o.OlderOnly {
			return
		}
		log.close()     // retention may delete its segments during the walk
		var r LogRecord // declared here, so that it is allocated once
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

func (d *Dir) newMerge(o ArchiveOptions, report func(Finding), yield func(LogRecord, error) bool) *beyond.Merge {
	f := &o.Filter
	f.Where = nil
	var candidate LogRecord
	return &beyond.Merge{
		From: o.Range.From, To: o.Range.To, FromQueueOffset: f.FromQueueOffset, ToQueueOffset: f.ToQueueOffset,
		ByTime: o.ByTime, Since: f.Since, Progress: o.Progress,
		Match: func(r *commitlog.Record) bool {
			candidate.Record = *r
			return d.Match(f, &candidate)
		},
		Report: func(err error) {
			kind := BadFile
			if errors.Is(err, commitlog.ErrCRC) {
				kind = BadCRC
			}
			finding, _ := corruption(err, kind)
			report(finding)
		},
		Yield: func(e *beyond.Entry, err error) bool {
			if err != nil {
				return yield(LogRecord{}, err)
			}
			r := LogRecord{File: e.File, Record: e.Record, Archive: e.Kind, FileOffset: e.FileOffset}
			if e.Err != nil {
				r.Damaged = DamagedCRC
			}
			return yield(r, nil)
		},
	}
}

// Search is [Dir.Find] with the archives, or [Dir.ByPlace] if f names one queue offset. A search by key reads the archives of
// the topic in full.
func (d *Dir) Search(ctx context.Context, f Filter, o FindOptions, report func(Finding)) iter.Seq2[LogRecord, error] {
	hits, single := d.Find(ctx, f, o, report), f.Queue != nil && f.ToQueueOffset == f.FromQueueOffset+1
	if single {
		hits = d.ByPlace(ctx, f.Topic, *f.Queue, f.FromQueueOffset, o, report)
	}
	_, at, err := message.ParseOffsetID(f.ID)
	if err == nil {
		if r, ok, _ := d.RecordAt(at, func(Finding) {}); ok && strings.EqualFold(r.ID(), f.ID) {
			return hits // it names a place in the log
		}
	}
	if single && f.ToQueueOffset <= 0 {
		return hits
	}
	return func(yield func(LogRecord, error) bool) {
		found := false
		unlessFound := func(yield func(LogRecord, error) bool) {
			if !single || !found { // the unit of an expired message would cause a scan of the log
				hits(yield)
			}
		}
		for r, err := range d.WithArchived(ctx, unlessFound, ArchiveOptions{Filter: f}, report) {
			if found = found || err == nil; (r.Archive == "" || d.Match(&f, &r)) && !yield(r, err) {
				return
			}
		}
	}
}

// isArchiveFile reports whether a record's file is a compaction log or belongs to tiered storage.
func isArchiveFile(file string) bool {
	return strings.HasPrefix(file, compactlog.LogRoot) || strings.Contains(file, string(tiered.Records))
}
