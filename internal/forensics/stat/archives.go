package stat

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

// ArchiveUse describes the compaction log or the tiered storage of one queue.
type ArchiveUse struct {
	Kind    string `json:"kind"` // "compaction" or "tiered"
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Files   int    `json:"files"`
	Bytes   int64  `json:"bytes"`   // of the files
	Records int64  `json:"records"` // including those that the commit log has too
	// First and End are the queue offsets of the first record and after the last.
	First int64 `json:"first"`
	End   int64 `json:"end"`
	// MinOffset and MaxOffset are the bounds of the whole queue, with the commit log and without removed messages.
	MinOffset int64 `json:"minOffset"`
	MaxOffset int64 `json:"maxOffset"`
}

// Archived describes what a store keeps beyond its commit log.
type Archived struct {
	Queues []ArchiveUse `json:"queues"`
	// Records and Bytes count the selected messages that the commit log lacks. The shares of [Result] include them.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// IndexFiles and IndexBytes describe the index of tiered storage.
	IndexFiles int   `json:"indexFiles"`
	IndexBytes int64 `json:"indexBytes"`
}

// countArchives describes the archives, and corrects the lags of their queues.
func (s *counter) countArchives(ctx context.Context) (err error) {
	set, out := s.dir.Archives(), &s.out.Archived
	defer set.Close()
	lags := map[*archived.Queue][]*GroupLag{}
	for i, l := range s.out.Lags {
		if q := set.Queue(l.Topic, l.QueueID); q != nil {
			lags[q] = append(lags[q], &s.out.Lags[i])
		}
	}
	for _, q := range set.Queues {
		if find.AllowsQueue(&s.o.Filter, q.Topic, q.QueueID) {
			if err := finding.Tolerate(ctx, q.String(), s.countArchive(ctx, q, lags[q]), s.reportOnce); err != nil {
				return err
			}
		}
	}
	out.IndexFiles, out.IndexBytes, err = set.IndexUse()
	return finding.Tolerate(ctx, tiered.IndexDir, err, s.reportOnce)
}

func (s *counter) countArchive(ctx context.Context, q *archived.Queue, lags []*GroupLag) error {
	defer q.Close()
	_ = q.Open(func(error) {}) // the walk has reported what is wrong
	parts := q.Parts()
	end, err := s.dir.QueueEnd(ctx, q.Topic, q.QueueID)
	if len(parts) == 0 || err != nil {
		return err
	}
	first := max(end, q.End())
	end = first
	t := s.topics[q.Topic]
	logged := t != nil && t.queues[q.QueueID] != nil && t.queues[q.QueueID].count > 0
	if logged {
		first, end = t.queues[q.QueueID].first, max(end, t.queues[q.QueueID].end)
	}
	if p := parts[0]; p.Records > 0 && (p.Kind == archived.Compaction || p.First < first) {
		first = p.First
	}
	first = min(end, max(first, s.removals.ArchivedFrom(q.Name)))
	s.archived[names.Queue{Topic: q.Topic, ID: q.QueueID}] = backlog.Span{ID: q.QueueID, First: first, End: end}
	next := s.ends.Next(q.Topic, q.QueueID, end, !logged)
	for _, p := range parts {
		s.out.Archived.Queues = append(s.out.Archived.Queues, ArchiveUse{p.Kind, q.Topic, q.QueueID, p.Files, p.Bytes, p.Records, p.First, p.End, first, next})
	}
	from := make([]int64, len(lags))
	for i, l := range lags {
		from[i] = max(l.Offset, first)
	}
	gaps, err := q.Gaps(ctx, from)
	for i, l := range lags {
		l.End, l.Lag = next, max(0, end-from[i]-gaps[from[i]])
	}
	return err
}
