package workload

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// queue holds the queue offsets [first, end) that are known to be in the log.
type queue struct {
	first, end int64
	segments   []derive.Segment
	searched   bool // the units have widened the bounds of the sampled records
}

// listQueues adds the queues of the sampled topics that had no record in the sample.
func (s *sampler) listQueues() {
	all, err := s.dir.QueueFiles(read.QueueFilter{})
	if err != nil {
		s.notef("some consume queues cannot be listed, so queues and lags may be too low")
	}
	unsampled := 0
	for _, files := range all {
		if t := s.topics[files.Topic]; t != nil {
			t.queue(files.QueueID).segments = files.Segments
		} else if !names.Added(files.Topic) {
			unsampled++
		}
	}
	if unsampled > 0 {
		s.notef("left out %d queues and their groups, because their topics have no message in the sample", unsampled)
	}
}

// groups returns the groups that lag most. A group that reads several topics counts once for each.
func (s *sampler) groups(ctx context.Context) []Group {
	ctx, cancel := context.WithTimeout(ctx, phaseTime)
	defer cancel()
	offsets, removals, err := s.readProgress(ctx)
	var groups []Group
	for key, table := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		t := s.topics[topic]
		if t == nil || names.StoreGroup(group) || strings.HasPrefix(group, names.GroupPrefix) {
			continue
		}
		g, floors := Group{Topic: t.alias}, removals.Floors(topic)
		for id, offset := range table.All() {
			if q := t.queues[id]; q != nil {
				err = cmp.Or(err, s.searchBounds(ctx, topic, id, q)) // one damaged queue must not hide the lag of the others
				g.Lag = min(g.Lag+min(max(q.end-max(offset, q.first, floors[id]), 0), maxLag), maxLag)
			}
		}
		groups = append(groups, g)
	}
	if err != nil {
		s.notef(`groups may be missing and lags wrong: their files are damaged or too slow to read; see "storectl stat"`)
	}
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Topic, b.Topic)) })
	if len(groups) > listed {
		s.notef("kept the %d of %d groups that lag most", listed, len(groups))
		groups = groups[:listed]
	}
	for i := range groups {
		groups[i].Name = "g" + strconv.Itoa(i+1)
	}
	return groups
}

// readProgress returns as much as it could read, also with an error. After a crash it may have to walk the log.
func (s *sampler) readProgress(ctx context.Context) (*config.ConsumerOffsets, *removal.Catalog, error) {
	ctx, cancel := context.WithTimeout(ctx, phaseTime/2)
	defer cancel()
	offsets := &config.ConsumerOffsets{}
	_, loadErr := config.Load(mappedfile.IOFS(s.dir.FS), offsets)
	batchErr := s.dir.ApplyBatchOffsets(ctx, offsets)
	removals, err := removal.ReadCatalog(ctx, s.dir, finding.Ignore)
	return offsets, removals, errors.Join(loadErr, batchErr, err)
}

// searchBounds widens a queue's bounds by binary searches over its units.
func (s *sampler) searchBounds(ctx context.Context, topic string, id int32, q *queue) (err error) {
	if q.searched {
		return nil
	}
	q.searched = true
	unit := func(offset int64) (exists, inLog bool) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return false, false
		}
		var u read.QueueUnit
		u, exists, err = s.dir.UnitAt(topic, id, offset)
		exists = exists && u.Valid()
		return exists, exists && !u.IsFiller() && u.PhysicalOffset >= s.segments[0].Start
	}
	missing := func(offset int64) bool { exists, _ := unit(offset); return !exists }
	for _, seg := range slices.Backward(q.segments) {
		if start := seg.Start / consumequeue.UnitSize; !missing(start) {
			q.end = max(q.end, start)
			break
		}
	}
	reach := 1
	for reach < 1<<30 && !missing(q.end+int64(reach)-1) {
		reach *= 2
	}
	q.end += int64(sort.Search(reach-1, func(i int) bool { return missing(q.end + int64(i)) }))
	q.first = int64(sort.Search(int(min(q.first, q.end)), func(i int) bool { _, inLog := unit(int64(i)); return inLog }))
	return err
}
