package selection

import (
	"cmp"
	"context"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/message"
)

// The limits of a survey.
const (
	maxSurveyed = 256 << 20 // bytes of records
	maxNames    = 1 << 16   // of each kind
)

// nameSet holds a bounded number of names.
type nameSet map[string]bool

func (s nameSet) add(name []byte) {
	if len(name) > 0 && len(s) < maxNames && !s[string(name)] {
		s[string(name)] = true
	}
}

// survey describes what a store has, as far as that explains a selection.
type survey struct {
	topics, tags nameSet
	first, last  int64  // store times in ms
	end          int64  // physical offset after the last record
	matched      []bool // for each list of the filter: a message passes it
	complete     bool   // every record was read
	damaged      bool   // the log has damage
	skipped      bool   // fillers have replaced damage
}

// IsBackup reports whether each read of d is a download.
func IsBackup(d *read.Dir) bool {
	_, ok := d.FS.(pushdown.Log)
	return ok
}

// QueuedTopics returns the topics that have a folder of queues.
func QueuedTopics(d *read.Dir) map[string]bool {
	topics := nameSet{}
	for _, root := range []string{derive.QueueDir, derive.BatchQueueDir} {
		entries, _ := fs.ReadDir(d.FS, root) // a store need not have queues
		for _, e := range entries {
			topics[e.Name()] = true
		}
	}
	return topics
}

// listedTopics returns the topics that are known without a look at the log.
func listedTopics(d *read.Dir) nameSet {
	topics := QueuedTopics(d)
	for name := range pending.LoadTables(d, finding.Ignore).Topics.Table.All() {
		topics[name] = true
	}
	set := d.Archives()
	defer set.Close()
	for _, q := range set.Queues {
		topics[q.Topic] = true
	}
	return topics
}

// survey reads a small store whole. Of a large one it reads budget bytes and the last segment.
func (s *Selection) survey(ctx context.Context, d *read.Dir, budget int64) *survey {
	v := &survey{topics: listedTopics(d), tags: nameSet{}, matched: make([]bool, len(s.flags)), complete: true}
	var r read.LogRecord // declared here, so that it is allocated once
	var err error
	var one find.Filter
	for r, err = range find.WithArchived(ctx, d, d.Log(ctx, read.LogRange{}, v.addFinding), find.ArchiveOptions{ByTime: true}, finding.Ignore) {
		if err != nil || budget < 0 {
			v.complete = false
			v.readEnd(ctx, d)
			break
		}
		budget -= int64(r.Size)
		v.add(&r)
		for i := range v.matched {
			one.OneOf = s.Filter.OneOf[i : i+1]
			v.matched[i] = v.matched[i] || find.Match(d, &one, &r)
		}
		if s.Expr != nil {
			s.Expr.RecordFields(&r.Record)
		}
	}
	return v
}

func (v *survey) addFinding(f finding.Finding) {
	v.damaged = v.damaged || f.Severity == finding.Error
}

func (v *survey) add(r *read.LogRecord) {
	v.skipped = v.skipped || string(r.Topic) == derive.LostTopic
	v.topics.add(r.Topic)
	v.topics.add(message.Lookup(r.Properties, message.PropertyRealTopic))
	derive.LightClaims(&r.Record, func(queue []byte, _ int64) { v.topics.add(queue) })
	v.tags.add(message.Lookup(r.Properties, message.PropertyTags))
	if r.Damaged == "" {
		v.first, v.last = min(cmp.Or(v.first, r.StoreTimestamp), r.StoreTimestamp), max(v.last, r.StoreTimestamp)
	}
	if r.Archive == "" {
		v.end = r.PhysicalOffset + int64(r.Size)
	}
}

// readEnd adds the last segment that has records.
func (v *survey) readEnd(ctx context.Context, d *read.Dir) {
	segments, _, _ := d.Segments(finding.Ignore) // the search has reported the error
	for _, seg := range slices.Backward(segments) {
		for r, err := range d.Log(ctx, read.LogRange{From: max(seg.Start, v.end)}, finding.Ignore) {
			if err == nil {
				v.add(&r)
			}
		}
		if v.end > seg.Start {
			return
		}
	}
}
