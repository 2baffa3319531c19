package recovery

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// deletedTopics is the part of a decision about the topics that RocketMQ has deleted.
type deletedTopics struct {
	rules   *derive.Deletions // for this walk; nil after a trusted stop
	before  *derive.Deletions // rules, but with the undeleted topics
	unsaved bool              // the file lacks before
	undone  []string          // the topics that this opening brings back
	earlier deletedSpans      // the records that stay deleted in the queues of those topics
}

// undeleted returns the rules without the last deletion of the undone topics.
func (d *deletedTopics) undeleted() *derive.Deletions {
	rules := d.before.Without(d.undone)
	for k, sp := range d.earlier {
		rules.AddQueue(k, sp.restart-1, sp.newest)
	}
	return rules
}

// deletedSpan counts the walked records of a queue that belong to a deleted topic.
type deletedSpan struct {
	records     int64
	start, end  int64 // the physical offset of the first of them; one between the last of them and the next record
	first, last int64 // queue offsets
	restart     int64 // the physical offset at which the queue offsets last began again, or 0
	newest      int64 // the highest store time
}

func deletedSpanOf(r *commitlog.Record) deletedSpan {
	return deletedSpan{records: 1, start: r.PhysicalOffset, end: r.PhysicalOffset + 1, first: r.QueueOffset, last: r.QueueOffset, newest: r.StoreTimestamp}
}

type deletedSpans map[names.Queue]deletedSpan

func (all deletedSpans) add(k names.Queue, sp deletedSpan) {
	if old, ok := all[k]; ok {
		if sp.first <= old.last {
			old.restart = sp.start
		}
		sp.records, sp.start, sp.first = old.records+sp.records, old.start, old.first
		sp.restart, sp.newest = max(old.restart, sp.restart), max(old.newest, sp.newest)
	}
	all[k] = sp
}

// byTopic returns the number of records of each topic.
func (all deletedSpans) byTopic() map[string]int64 {
	records := map[string]int64{}
	for k, sp := range all {
		records[k.Topic] += sp.records
	}
	return records
}

// loadDeleted reads what earlier openings have recorded about deleted topics, and what RocketMQ has done since.
func (p *queuePlanner) loadDeleted() error {
	rules, err := derive.ReadDeletions(p.FS)
	if damage, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		p.d.warn(Warning{Kind: kinds.DamagedTable, File: damage.File, Text: damage.Err.Error()})
		err = nil
	}
	p.d.deleted = deletedTopics{rules: rules, before: rules, earlier: deletedSpans{}}
	return err
}

// reviseDeleted adapts the rules to the result of a walk, and reports whether the walk must be repeated.
func (p *queuePlanner) reviseDeleted() (again bool) {
	d := &p.d.deleted
	if d.rules.AfterRocketMQ() && len(p.d.recreated) > 0 {
		again = p.recordRecreated()
	}
	if again || d.undone != nil {
		d.rules = d.undeleted()
		return again
	}
	for topic := range p.w.deleted.byTopic() {
		if slices.Contains(p.opts.Undelete, topic) && !p.hasWalked(topic) {
			d.undone = append(d.undone, topic)
		}
	}
	for k, sp := range p.w.deleted {
		if sp.restart > 0 && slices.Contains(d.undone, k.Topic) { // two messages cannot share a queue offset
			d.earlier.add(k, sp)
		}
	}
	d.rules = d.undeleted()
	return d.undone != nil
}

// recordRecreated adds rules for the earlier records of topics that were created again, and reports whether any is new. The
// log alone would not prove them, once their queues are lost.
func (p *queuePlanner) recordRecreated() (added bool) {
	topics := map[string]derive.Recreation{}
	for k := range p.d.recreated {
		topics[k.Topic] = derive.Recreation{}
	}
	for q := range p.Queues.All() {
		k := names.Queue{Topic: q.Topic(), ID: q.ID()}
		if topic, recreated := topics[k.Topic]; recreated {
			if first, ok := p.firstUnit(k); ok {
				topic.Add(first, p.d.recreated[k] > 0)
				topics[k.Topic] = topic
			}
		}
	}
	for k, sp := range p.w.queues {
		at, last := sp.lastPhysical, sp.lastPhysical
		if first, restarts := p.d.recreated[k]; restarts && !sp.restart.inferred {
			at, last = first, first-1
		} else if p.Queues.Lookup(k.Topic, k.ID) != nil || !p.d.deleted.before.HasAbsent(k, last, topics[k.Topic]) {
			continue
		}
		if r, err := p.Log.Peek(at); err == nil && !names.IsSystem(k.Topic) && !names.IsLight(k.Topic) {
			added = p.d.deleted.before.AddQueue(k, last, r.StoreTimestamp) || added
		}
	}
	return added
}

// hasWalked reports whether a topic has walked records that are not deleted.
func (p *queuePlanner) hasWalked(topic string) bool {
	for k := range p.w.queues {
		if k.Topic == topic {
			return true
		}
	}
	return false
}

// planDeleted keeps the records of deleted topics from the replay, and reports them.
func (p *queuePlanner) planDeleted() {
	for k, sp := range p.w.deleted {
		p.d.recreated[k] = max(p.d.recreated[k], sp.end)
	}
	d, records := &p.d.deleted, p.w.deleted.byTopic()
	for _, topic := range p.opts.Undelete {
		if records[topic] > 0 && !slices.Contains(d.undone, topic) {
			p.d.Refused = refuse(kinds.DeletedTopic, path.Join(QueueDir, topic), 0,
				"topic %s has had messages since its deletion, and they have taken its queue offsets; nothing was changed: get the earlier ones with %v",
				topic, remedy.Run("export", "--removed", "--topic", topic))
			return
		}
		if !slices.Contains(d.undone, topic) {
			p.d.warn(Warning{Kind: kinds.DeletedTopic, File: path.Join(QueueDir, topic), Text: "nothing is brought back: the log has no " +
				"message that is left out because RocketMQ has deleted topic " + topic})
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(records)) {
		way := remedy.Run("recover", "--undelete", topic)
		if p.hasWalked(topic) {
			way = remedy.Run("export", "--removed", "--topic", topic)
		}
		p.d.warn(Warning{Kind: kinds.DeletedTopic, File: path.Join(QueueDir, topic), Text: fmt.Sprintf(
			"RocketMQ has deleted topic %s, so no queue gets its %s; to bring the messages back, run %s",
			topic, countOf(records[topic], "record", "records"), way.TextFor(remedy.Store{}))})
	}
	// The part of the log before the walk may have such records too, and a later walk must leave them out.
	needed := len(records) > 0 || len(d.undone) > 0 || p.d.Start > p.d.LogStart
	limited := d.before.Limit(p.d.LogStart, p.d.LogEnd)
	hasNewRules := needed && d.before.Inferred()
	d.unsaved = limited || hasNewRules
}

// saveDeleted writes the rules for deleted topics. A full disk must still open.
func (r *runner) saveDeleted() error {
	if !r.d.deleted.unsaved {
		return nil
	}
	err := r.d.deleted.before.Save(r.FS)
	if errors.Is(err, syscall.ENOSPC) {
		r.warn(Warning{Kind: kinds.DeletedTopic, File: layout.DeletedTopics, Text: "the disk has no room for this file, so the " +
			"messages of topics that RocketMQ has deleted may return after a crash; DeleteTopic then removes them"})
		return nil
	}
	return err
}

// saveUndeleted ends the rules for the undeleted topics, once their queues are complete and durable.
func (r *runner) saveUndeleted(live *Dispatcher) error {
	d := &r.d.deleted
	if len(d.undone) == 0 {
		return nil
	}
	if live.Offset() < r.d.LogEnd {
		return fmt.Errorf("bring back %s: %w; make room, and try again", strings.Join(d.undone, ", "), syscall.ENOSPC)
	}
	return d.undeleted().Save(r.FS)
}
