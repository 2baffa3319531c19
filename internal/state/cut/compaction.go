package cut

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Undeleted returns the topics that were compacted at the place of the cut, and deleted later.
func (p *Plan) Undeleted() (topics []compacted.Deleted) {
	seen := map[string]bool{}
	for _, e := range p.removals {
		if e.Kind != catalog.DeleteTopic || seen[e.Name] {
			continue
		}
		seen[e.Name] = true
		if was, ok := compacted.ParseDeleted(e.Name, e.Value); ok {
			topics = append(topics, was)
		}
	}
	return topics
}

func (p *Plan) planDeletions(context.Context) error {
	for _, was := range p.Undeleted() {
		if was.Oldest < p.Log.Start() {
			p.gonef("the expired keys of the compacted topic %s, which its deletion has removed", was.Topic)
			continue
		}
		for _, e := range p.removals { // the deletion knows nothing of the keys that a trim took before it
			if e.Kind != catalog.Trim || e.Name != was.Topic {
				continue
			}
			a, err := p.archiveOf(compactlog.Name{Topic: e.Name, QueueID: e.QueueID}, 0, 0, func(int64) int64 { return 0 })
			p.addGone(a.Gone)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Topics returns the store's table of topics with the policies that the cut brings back, or nil if there are none.
func (p *Plan) Topics(line string) (*config.Topics, error) {
	if len(p.Undeleted()) == 0 {
		return nil, nil
	}
	table := &config.Topics{Line: line}
	if _, err := config.Load(p.Log.FS, table); err != nil {
		return nil, fmt.Errorf("the cut makes %s a compacted topic again, so correct or restore this file first: %w", p.Undeleted()[0].Topic, err)
	}
	for _, was := range p.Undeleted() {
		compacted.Enter(table, was.Topic, was.Queues)
	}
	return table, nil
}

// Archive is what a cut does to one compaction log.
type Archive struct {
	Name compactlog.Name
	// From is the queue offset from which the copies go. The store copies the messages again that the commit log keeps.
	From int64
	// Gone is like [Plan].Gone, or empty.
	Gone string
}

// Empties reports whether no copy stays. The store must then forget where the log began, or it would take that for lost files.
func (a Archive) Empties(log *compactlog.Log) bool {
	first, _ := log.Bounds()
	return a.From <= first
}

// ArchiveOf decides about one compaction log, which may have no files.
func (p *Plan) ArchiveOf(name compactlog.Name, log *compactlog.Log) (Archive, error) {
	oldest, end := log.Bounds()
	return p.archiveOf(name, oldest, end, func(floor int64) int64 { return CoveredOf(log, floor) })
}

func (p *Plan) archiveOf(name compactlog.Name, oldest, end int64, coveredAbove func(floor int64) int64) (Archive, error) {
	a, q := Archive{Name: name, From: math.MaxInt64}, names.Queue{Topic: name.Topic, ID: name.QueueID}
	cut := p.Queues.FirstCut(q)
	if !p.removesFrom(q, -1) && cut >= end {
		return a, p.Queues.Err()
	}
	first := p.Queues.Oldest(q)
	floor, err := p.floorAfter(q, first)
	expired, covered := p.Log.Start() > 0 && first > floor, coveredAbove(floor)
	switch {
	case cut < covered && expired:
		a.From = covered // the later values are better than none
		a.Gone = fmt.Sprintf("earlier values of the compacted queue %s: a round has covered queue offset %d, and those that it dropped have expired",
			name, cut)
	case cut < covered, p.removesFrom(q, first): // the dropped messages come back from the commit log
		a.From = first
	default:
		a.From = cut
	}
	lacksOldCopies := oldest > floor || end == 0
	undoesTrim := p.trims(q) && p.removesFrom(q, floor)
	if expired && a.Gone == "" && lacksOldCopies && undoesTrim {
		a.Gone = fmt.Sprintf("the expired keys of the compacted queue %s, which a trim has removed", name)
	}
	if err != nil {
		return a, err
	}
	return a, p.Queues.Err()
}

// removesFrom reports whether a removal that is cut has reached past a queue offset.
func (p *Plan) removesFrom(q names.Queue, at int64) bool {
	return slices.ContainsFunc(p.removals, func(e catalog.Entry) bool {
		if e.Name != q.Topic {
			return false
		}
		trimsPast := e.QueueID == q.ID && e.Before > at
		return e.Kind == catalog.DeleteTopic || trimsPast
	})
}

func (p *Plan) trims(q names.Queue) bool {
	return slices.ContainsFunc(p.removals, func(e catalog.Entry) bool { return e.Kind == catalog.Trim && e.Name == q.Topic && e.QueueID == q.ID })
}

// CoveredOf returns the queue offset below which rounds may have dropped values. If the position is lost, a gap shows a round.
func CoveredOf(log *compactlog.Log, floor int64) int64 {
	oldest, end := log.Bounds()
	var records int64
	for _, f := range log.Files() {
		records += int64(f.Records)
	}
	lacksRecords := records < end-min(oldest, floor)
	hasGap := oldest > floor || records < end-oldest // at its start, or further on
	if log.Covered() == 0 && lacksRecords && hasGap {
		return end
	}
	return log.Covered()
}

// floorAfter returns the queue offset below which the messages of a queue stay removed.
func (p *Plan) floorAfter(q names.Queue, first int64) (floor int64, err error) {
	after, err := p.catalogAfter()
	if err != nil {
		return 0, err
	}
	for _, e := range after.RemovalsOf(q.Topic, q.ID) {
		if e.Kind == catalog.Trim {
			floor = max(floor, e.Before)
		} else if e.Kind == catalog.DeleteTopic && e.At >= p.Log.Start() { // the log has all that came later
			floor = max(floor, first)
		}
	}
	return floor, nil
}

// catalogAfter returns the catalog as it is after the cut.
func (p *Plan) catalogAfter() (*catalog.Table, error) {
	if p.after != nil {
		return p.after, nil
	}
	t, err := Loss{Log: p.Log, Covers: func(physical int64) bool { return physical >= p.At }}.load()
	if err != nil {
		return nil, err
	}
	first, end := p.Queues.Bounds(names.CatalogTopic, 0)
	for at := max(first, t.Last.Next); at < end; at++ {
		r, err := state.Intact(p.Queues, names.CatalogTopic, 0, at)
		if err != nil {
			return nil, err
		}
		if r == nil || r.PhysicalOffset >= p.At {
			continue
		}
		if decoded, err := catalog.Decode(r); err == nil {
			t.Apply(decoded)
		}
	}
	p.after = t
	return t, nil
}

// Archives decides about the compaction logs of a closed store, and calls use for each that changes. It adds to Gone.
func (p *Plan) Archives(readOnly bool, use func(Archive, *compactlog.Log) error) error {
	dir, err := compactlog.Open(p.Log.FS, compactlog.Options{ReadOnly: readOnly})
	if err != nil {
		return p.passDamage(err)
	}
	if len(dir.Queues()) == 0 && len(p.removals) == 0 {
		return nil
	}
	topics, err := compacted.Topics(p.Log.FS)
	if err != nil {
		return p.passDamage(err)
	}
	queues := slices.Clone(dir.Queues())
	for _, e := range p.removals { // a trim may have taken all files of its queue
		if name := (compactlog.Name{Topic: e.Name, QueueID: e.QueueID}); e.Kind == catalog.Trim && slices.Contains(topics, e.Name) && !slices.Contains(queues, name) {
			queues = append(queues, name)
		}
	}
	for _, name := range queues {
		if err == nil && slices.Contains(topics, name.Topic) {
			err = p.passDamage(p.withArchive(dir, name, use))
		}
	}
	return err
}

// passDamage lets a cut go on without a damaged compaction log, whose repair needs a sound commit log.
func (p *Plan) passDamage(err error) error {
	if !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	p.addGone(fmt.Sprintf("the earlier state of a compacted topic, which keeps its copies of the cut messages: %v", err))
	return nil
}

func (p *Plan) addGone(text string) {
	if text != "" && !slices.Contains(p.Gone, text) {
		p.Gone = append(p.Gone, text)
	}
}

func (p *Plan) withArchive(dir *compactlog.Dir, name compactlog.Name, use func(Archive, *compactlog.Log) error) error {
	log, err := dir.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // a change is durable by then
	a, err := p.ArchiveOf(name, log)
	p.addGone(a.Gone)
	if _, end := log.Bounds(); err != nil || a.From >= end {
		return err
	}
	return use(a, log)
}
