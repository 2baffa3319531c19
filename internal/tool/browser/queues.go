package browser

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
)

// queueRow is one row of the list of queues.
type queueRow struct {
	read.QueueFiles
	First   int64
	OfBatch bool
}

// queueList is one page of the list of queues.
type queueList struct {
	Rows []queueRow
	Next int64
}

// queues lists the consume queues, and then the batch queues.
func (s *Server) queues(r *http.Request) (*View, error) {
	from, err := Number(r, "from", 63)
	if err != nil {
		return nil, err
	}
	var met damage
	var all []queueRow
	for _, root := range []string{derive.QueueDir, derive.BatchQueueDir} {
		found, _, err := s.dir.QueueTree(root, read.QueueFilter{}, met.add)
		if err != nil {
			met.add(unreadable(err))
		}
		for _, q := range found {
			all = append(all, queueRow{QueueFiles: q, OfBatch: root == derive.BatchQueueDir})
		}
	}
	var list queueList
	list.Rows, list.Next = pageOf(all, from, pageFiles)
	for i, q := range list.Rows {
		list.Rows[i].First = s.firstOffset(r.Context(), q)
	}
	command := s.Command("queues").noting("It lists the units of each queue.")
	return &View{Title: "Queues", template: "queues", content: list, damage: met, commands: []Command{command}}, nil
}

// firstOffset returns the queue offset at which the files of a queue begin.
func (s *Server) firstOffset(ctx context.Context, q queueRow) (first int64) {
	if !q.OfBatch {
		return s.dir.KeptOf(q.Topic, q.QueueID).Lower(storefs.StartOf(q.Segments) / consumequeue.UnitSize)
	}
	s.dir.WalkBatchQueue(ctx, q.QueueFiles, finding.Ignore, func(u read.QueueUnit, _ error) bool { // the queue's page reports damage
		first, _ = u.Offsets()
		return false
	})
	return first
}

// unitRow is a unit, and the gap before it.
type unitRow struct {
	read.QueueUnit
	From, Last     int64 // the queue offsets of its messages
	GapFrom, GapTo int64 // GapTo is inclusive, and below GapFrom if there is no gap
}

// unitList is the content of a queue's page.
type unitList struct {
	names.Queue
	Rows  []unitRow
	Floor int64 // the messages below it are removed
	Next  int64
}

// queue lists the units of a queue.
func (s *Server) queue(r *http.Request) (*View, error) {
	id, idErr := Number(r, "id", 32)
	from, err := Number(r, "from", 64)
	if err := cmp.Or(idErr, err); err != nil {
		return nil, err
	}
	list := unitList{Topic: s.queuedName(r.URL.Query().Get("topic")), ID: int32(id)}
	if list.Topic == "" {
		return nil, badRequest{"topic: the address must name a topic, as in /queue?topic=Orders&id=0"}
	}
	list.Floor = s.removals(r.Context()).Floors(list.Topic)[list.ID]
	var met damage
	for u, err := range s.units(r.Context(), list.Queue, from, met.add) {
		first, end := u.Offsets()
		if err != nil {
			met.add(unreadable(err))
		}
		if err != nil || end <= from {
			continue
		}
		if len(list.Rows) == pageRows {
			list.Next = from
			break
		}
		list.Rows = append(list.Rows, unitRow{u, first, end - 1, from, first - 1})
		from = end
	}
	command := s.Command("queues", "--topic", names.Show(list.Topic), "--queue", id)
	if s.dir.KeptOf(list.Topic, list.ID).End() > 0 {
		command = command.noting("It leaves out the messages that retention has kept.")
	}
	return &View{
		Title: fmt.Sprintf("Queue %s/%d", names.EscapeControls(names.Show(list.Topic)), id), template: "queue", content: list,
		damage: met, commands: []Command{command},
	}, nil
}

// queuedName returns the name of a topic's folder, which RocketMQ may have made without escapes.
func (s *Server) queuedName(text string) string {
	stored := names.Parse(text)
	if typed := names.Typed(stored); typed != stored && selection.QueuedTopics(s.dir)[typed] {
		return typed
	}
	return stored
}

// units yields the units of a queue, the kept ones first. It may begin before the queue offset from.
func (s *Server) units(ctx context.Context, q names.Queue, from int64, report func(finding.Finding)) iter.Seq2[read.QueueUnit, error] {
	return func(yield func(read.QueueUnit, error) bool) {
		for _, run := range s.dir.KeptOf(q.Topic, q.ID).Runs {
			for at := max(from, run.From); at < run.To && ctx.Err() == nil; at++ {
				u, ok, err := s.dir.UnitAt(q.Topic, q.ID, at)
				if isThere := ok && u.Valid() || err != nil; isThere && !yield(u, err) {
					return
				}
			}
		}
		only := read.QueueFilter{Topic: q.Topic, Queue: &q.ID}
		found, _, err := s.dir.QueueTree(derive.QueueDir, only, report)
		if err != nil && !yield(read.QueueUnit{}, err) {
			return
		}
		for _, files := range found {
			files.Segments = slices.DeleteFunc(files.Segments, func(seg derive.Segment) bool { return seg.End()/consumequeue.UnitSize <= from })
			if !s.dir.WalkQueue(ctx, files, report, yield) {
				return
			}
		}
		s.dir.BatchQueues(ctx, only, report, yield)
	}
}
