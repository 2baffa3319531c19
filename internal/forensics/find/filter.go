package find

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Filter selects records of the commit log. A field with its zero value matches every record.
type Filter struct {
	// Topic may name a light queue. Queue and the queue offsets then refer to that queue.
	Topic string
	Queue *int32
	Key   string // one of the KEYS, or the unique key
	Tag   string
	// AnyKey is Key for a long list: a record must have one of these keys. A search does not look them up in the index.
	AnyKey map[string]bool
	// UniqueKey is the value of UNIQ_KEY, the message id that clients of 4.x and later assign.
	UniqueKey string
	// ID is an offset message id or a unique key.
	ID string
	// FromQueueOffset (inclusive) and ToQueueOffset (exclusive) bound the queue offset.
	FromQueueOffset, ToQueueOffset int64
	// Properties lists required properties. An empty value matches any value.
	Properties map[string]string
	// Since and Until are inclusive bounds of the store time in ms.
	Since, Until int64
	// Transaction is the required transaction type. A pointer to 0 selects records outside transactions.
	Transaction *message.SysFlag
	// OneOf holds lists of alternatives, such as one filter for each of several topics. One filter of each list must match.
	OneOf [][]Filter
	// Where is called for the messages that match the other fields, and must return true. It receives each message of a
	// batch of 5.x, and the batch itself only if that cannot be unpacked. It must not keep or change the record.
	Where func(*commitlog.Record) bool
}

// Match reports whether the record r of d matches f. It uses the fields of a damaged record as they are. A batch of 5.x
// also matches if a message inside it does.
func Match(d *read.Dir, f *Filter, r *read.LogRecord) bool {
	if matchOne(d, f, r) {
		return true
	}
	return read.IsPacked(r) && AllowsTopic(f, string(r.Topic)) && len(Messages(d, f, r)) > 0
}

// AllowsTopic reports whether records of a topic can match f.
func AllowsTopic(f *Filter, topic string) bool {
	return (f.Topic == "" || f.Topic == topic) && f.eachListHas(func(other *Filter) bool { return AllowsTopic(other, topic) })
}

// AllowsQueue reports whether records of a queue can match f.
func AllowsQueue(f *Filter, topic string, id int32) bool {
	topicMatches := f.Topic == "" || f.Topic == topic
	queueMatches := f.Queue == nil || *f.Queue == id
	return topicMatches && queueMatches && f.eachListHas(func(other *Filter) bool { return AllowsQueue(other, topic, id) })
}

// eachListHas reports whether ok accepts a filter in each list of OneOf.
func (f *Filter) eachListHas(ok func(*Filter) bool) bool {
	for _, list := range f.OneOf {
		found := false
		for i := range list {
			found = found || ok(&list[i])
		}
		if !found {
			return false
		}
	}
	return true
}

// matchOne is Match without a look inside a batch.
func matchOne(d *read.Dir, f *Filter, r *read.LogRecord) bool {
	return (matchFields(d, f, r) || matchLight(d, f, r)) && f.passesWhere(r)
}

// matchLight is matchFields for the places of a record in the light queues that f names.
func matchLight(d *read.Dir, f *Filter, r *read.LogRecord) (found bool) {
	if !f.namesLight() {
		return false
	}
	derive.LightClaims(&r.Record, func(queue []byte, offset int64) {
		claim := *r
		claim.Record = derive.AsClaim(&r.Record, queue, offset)
		found = found || matchFields(d, f, &claim)
	})
	return found
}

// namesLight reports whether f or one of its alternatives names a light queue.
func (f *Filter) namesLight() bool {
	for _, list := range f.OneOf {
		for i := range list {
			if list[i].namesLight() {
				return true
			}
		}
	}
	return names.IsLight(f.Topic)
}

// passesWhere applies Where, if it is set.
func (f *Filter) passesWhere(r *read.LogRecord) bool {
	return f.Where == nil || read.Unpack(r) == nil && callWhere(f.Where, &r.Record)
}

// lentRecords holds the copies that callWhere passes on. BenchmarkMatchWhere shows the saved allocation.
var lentRecords = sync.Pool{New: func() any { return new(commitlog.Record) }}

// callWhere passes a copy of r. Passing r itself would move each record of every walk to the heap.
func callWhere(where func(*commitlog.Record) bool, r *commitlog.Record) bool {
	lent, _ := lentRecords.Get().(*commitlog.Record)
	*lent = *r
	ok := where(lent)
	*lent = commitlog.Record{}
	lentRecords.Put(lent)
	return ok
}

// matchFields is matchOne without Where.
func matchFields(d *read.Dir, f *Filter, r *read.LogRecord) bool {
	switch {
	case f.Topic != "" && f.Topic != string(r.Topic),
		f.Queue != nil && *f.Queue != r.QueueID,
		f.FromQueueOffset > 0 && read.LastQueueOffset(r) < f.FromQueueOffset,
		f.ToQueueOffset > 0 && r.QueueOffset >= f.ToQueueOffset,
		f.Since > 0 && r.StoreTimestamp < f.Since,
		f.Until > 0 && r.StoreTimestamp > f.Until,
		f.Transaction != nil && *f.Transaction != r.SysFlag.Transaction(),
		len(f.AnyKey) > 0 && !hasAnyKey(r, f.AnyKey),
		!f.eachListHas(func(other *Filter) bool { return matchFields(d, other, r) && other.passesWhere(r) }):
		return false
	case !f.needsProperties():
		return true
	case !bytes.Contains(r.Properties, []byte(f.Key)), !bytes.Contains(r.Properties, []byte(f.UniqueKey)), !bytes.Contains(r.Properties, []byte(f.Tag)):
		return false // without the cost of parsing
	}
	p := d.Properties(r.Properties)
	for name, want := range f.Properties {
		if value, ok := p[name]; !ok || want != "" && want != value {
			return false
		}
	}
	hasUniqueKey := func(key string) bool { return p[message.PropertyUniqueKey] == key || read.IDInBatch(r) == key }
	switch {
	case f.Tag != "" && p[message.PropertyTags] != f.Tag,
		f.Key != "" && !hasKey(p, f.Key) && read.IDInBatch(r) != f.Key,
		f.UniqueKey != "" && !hasUniqueKey(f.UniqueKey),
		f.ID != "" && !hasUniqueKey(f.ID) && !strings.EqualFold(r.ID(), f.ID):
		return false
	}
	return true
}

// needsProperties reports whether f has a condition for which a record's properties must be parsed.
func (f *Filter) needsProperties() bool {
	return f.Key != "" || f.Tag != "" || f.UniqueKey != "" || f.ID != "" || len(f.Properties) > 0
}

// hasKey reports whether key is one of the KEYS or the unique key.
func hasKey(p map[string]string, key string) bool {
	if p[message.PropertyUniqueKey] == key {
		return true
	}
	for k := range message.Keys(p[message.PropertyKeys]) {
		if k == key {
			return true
		}
	}
	return false
}

func hasAnyKey(r *read.LogRecord, keys map[string]bool) bool {
	for key := range bytes.SplitSeq(message.Lookup(r.Properties, message.PropertyKeys), []byte(" ")) {
		if keys[string(key)] {
			return true
		}
	}
	return keys[string(message.Lookup(r.Properties, message.PropertyUniqueKey))] || keys[read.IDInBatch(r)]
}

// Messages returns the messages in r that match f. An ordinary record is its own message. So is a batch of 5.x that cannot
// be unpacked, or that f selects by the batch's own id. The results are valid as long as r.
func Messages(d *read.Dir, f *Filter, r *read.LogRecord) []read.LogRecord {
	whole := matchOne(d, f, r)
	if !whole || f.ID == "" {
		if inner := slices.DeleteFunc(read.Unpack(r), func(m read.LogRecord) bool { return !matchOne(d, f, &m) }); len(inner) > 0 {
			return inner
		}
	}
	if whole {
		return []read.LogRecord{*r}
	}
	return nil
}
