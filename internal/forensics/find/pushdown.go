package find

import (
	"context"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/message"
)

// Narrow returns a Dir whose walks may leave out the records that do not match f.
func Narrow(d *read.Dir, f *Filter) *read.Dir { return d.Narrow(new(f.query(f.namesLight()))) }

// maxPushdownKeys limits the keys of a query, which are tried one by one.
const maxPushdownKeys = 1024

// query returns a query that allows each match of f. If light is true, queue ids and offsets may be those of a light queue.
func (f *Filter) query(light bool) pushdown.Query {
	q := pushdown.Query{Since: f.Since, Until: f.Until, Key: f.Key}
	if !light {
		q.Queue, q.FromQueueOffset, q.ToQueueOffset = f.Queue, f.FromQueueOffset, f.ToQueueOffset
	}
	if names.IsLight(f.Topic) {
		q.OneOf = append(q.OneOf, []pushdown.Query{{Topic: pushdown.Named(f.Topic)}, {Key: f.Topic}})
	} else if f.Topic != "" {
		q.Topic = pushdown.Named(f.Topic)
	}
	if f.ID != "" {
		either := []pushdown.Query{{Key: f.ID}}
		if _, at, err := message.ParseOffsetID(f.ID); err == nil {
			either = append(either, pushdown.Query{At: &at})
		}
		q.OneOf = append(q.OneOf, either)
	}
	if n := len(f.AnyKey); n > 0 && n <= maxPushdownKeys {
		keys := make([]pushdown.Query, 0, n)
		for key := range f.AnyKey {
			keys = append(keys, pushdown.Query{Key: key})
		}
		q.OneOf = append(q.OneOf, keys)
	}
	for _, filters := range f.OneOf {
		list := make([]pushdown.Query, len(filters))
		for i := range filters {
			list[i] = filters[i].query(light)
		}
		q.OneOf = append(q.OneOf, list)
	}
	return q
}

// eachMatch passes the matches in a log with pushdown to use, and emits the errors.
func (s *search) eachMatch(ctx context.Context, use func(read.LogRecord) error) error {
	for r, err := range Narrow(s.dir, s.filter).Log(ctx, read.LogRange{}, s.report) {
		if err != nil {
			err = s.emit(r, err)
		} else if Match(s.dir, s.filter, &r) {
			err = use(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keyByPushdown emits the matches that the index would have. Without any, it emits all, as a scan would.
func (s *search) keyByPushdown(ctx context.Context) error {
	rules, others := s.dir.Rules(), false
	err := s.eachMatch(ctx, func(r read.LogRecord) error {
		if index.Indexed(rules, r.SysFlag) {
			return s.emit(r, nil)
		}
		others = true
		return nil
	})
	if err != nil || s.found || !others {
		return err
	}
	return s.eachMatch(ctx, func(r read.LogRecord) error { return s.emit(r, nil) })
}

// placeByPushdown stands in for a queue. If several records claim the place, it takes the one to which an opening gives the unit.
func (s *search) placeByPushdown(ctx context.Context) error {
	var matches []read.LogRecord
	err := s.eachMatch(ctx, func(r read.LogRecord) error {
		if len(matches) > 0 && !matches[0].SysFlag.Queued() && r.SysFlag.Queued() {
			matches = nil
		}
		if len(matches) == 0 || matches[0].SysFlag.Queued() == r.SysFlag.Queued() {
			matches = append(matches, read.Clone(&r))
		}
		return nil
	})
	f := s.filter
	if err == nil && len(matches) > 1 {
		queues := s.dir.Source()
		defer queues.Close()
		if r, _ := queues.Record(f.Topic, *f.Queue, f.FromQueueOffset); r != nil { // otherwise all are shown
			matches = []read.LogRecord{*queues.LastRead()}
		}
	}
	for ; err == nil && len(matches) > 0; matches = matches[1:] {
		err = s.emit(matches[0], nil)
	}
	return err
}
