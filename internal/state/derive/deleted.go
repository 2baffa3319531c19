package derive

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Deletions says which records get no unit in their own queue, because RocketMQ has deleted their topic. RocketMQ removes the
// queues and the settings of such a topic, but keeps its records. They stay readable by id and key, as in RocketMQ.
//
// The evidence is gone once this module writes to the store, so layout.DeletedTopics keeps it as JSON. A takeover lists the topics
// that were not deleted. That needs no pass over the log. A nil Deletions has no record.
type Deletions struct {
	file     deletionsFile
	foreign  bool // see AfterRocketMQ
	inferred bool // see Inferred
}

type deletionsFile struct {
	Takeovers []takeover                 `json:"takeovers,omitempty"`
	Queues    map[string]map[int32]bound `json:"queues,omitempty"` // by topic and id
}

// bound selects the early records of a log. The time protects new records where a program has cut the log and left the file alone.
type bound struct {
	Before int64 `json:"before"` // physical offset
	Until  int64 `json:"until"`  // store time in ms, inclusive
}

func (b bound) has(r *commitlog.Record) bool {
	return r.PhysicalOffset < b.Before && r.StoreTimestamp <= b.Until
}

// takeover describes a store as RocketMQ has left it. The records within the bound are deleted, except those of some topics.
type takeover struct {
	bound
	Kept map[string]bool `json:"kept"`
}

// LoadDeletions reads only the file. If that is damaged, it returns an empty result and a [*mappedfile.CorruptError].
func LoadDeletions(fsys mappedfile.FS) (*Deletions, error) {
	b, err := safefile.Read(fsys, layout.DeletedTopics, layout.Limit(layout.DeletedTopics))
	if errors.Is(err, fs.ErrNotExist) {
		return &Deletions{}, nil
	} else if err != nil {
		return &Deletions{}, err
	}
	d := &Deletions{}
	err = json.Unmarshal(b, &d.file)
	if slices.ContainsFunc(d.file.Takeovers, func(t takeover) bool { return !t.Kept[names.SelfTestTopic] }) {
		err = errors.New("a takeover lacks its list of topics")
	}
	if err != nil {
		return &Deletions{}, &mappedfile.CorruptError{
			File: layout.DeletedTopics, Err: fmt.Errorf("%w; topics that RocketMQ has deleted may return: restore the file, or remove it", err),
		}
	}
	return d, nil
}

// Save replaces the file atomically and durably. It removes a file that would be empty.
func (d *Deletions) Save(fsys mappedfile.FS) error {
	if len(d.file.Takeovers)+len(d.file.Queues) == 0 {
		return safefile.Remove(fsys, layout.DeletedTopics)
	}
	b, err := json.MarshalIndent(d.file, "", "\t")
	if err != nil {
		return err
	}
	if err := fsys.MkdirAll(ConfigDir, 0o750); err != nil {
		return err
	}
	return safefile.Replace[mappedfile.File](fsys, layout.DeletedTopics, b, 0o640)
}

// Has reports whether a record belongs to a deleted topic. Many goroutines may call it.
func (d *Deletions) Has(r *commitlog.Record) bool {
	if d == nil || !r.SysFlag.Queued() {
		return false
	}
	for i := range d.file.Takeovers {
		if t := &d.file.Takeovers[i]; t.has(r) && !t.Kept[string(r.Topic)] && isDeletable(string(r.Topic), r.QueueID) {
			return true
		}
	}
	b, ok := d.file.Queues[string(r.Topic)][r.QueueID]
	return ok && b.has(r)
}

// Recreation collects where the queues of one topic begin. A topic that RocketMQ creates again starts its queues at offset 0.
type Recreation struct {
	first           int64 // the lowest physical offset in a first unit
	found, restarts bool
}

// Add records the physical offset in a queue's first unit. restarts is true if that unit has offset 0, and the log has earlier
// records of the queue.
func (t *Recreation) Add(first int64, restarts bool) {
	if !t.found || first < t.first {
		t.first = first
	}
	t.found, t.restarts = true, t.restarts || restarts
}

// HasAbsent reports whether a queue without files was deleted with its topic: RocketMQ has created the topic again after the
// queue's last record, which has the physical offset last. After another writer, the queue counts as lost.
func (d *Deletions) HasAbsent(q names.Queue, last int64, topic Recreation) bool {
	return d.foreign && topic.restarts && last <= topic.first && isDeletable(q.Topic, q.ID)
}

// isDeletable reports whether a broker keeps both settings and a queue for a topic, until an administrator deletes it.
func isDeletable(topic string, id int32) bool {
	return !names.IsSystem(topic) && !names.IsLight(topic) && consumequeue.CheckName(topic, id) == nil
}

// AfterRocketMQ reports whether RocketMQ was the last writer of the store.
func (d *Deletions) AfterRocketMQ() bool { return d.foreign }

// Inferred reports whether there are rules that the file lacks.
func (d *Deletions) Inferred() bool { return d.inferred }

// AddQueue records that a queue's records are deleted, up to the one with a physical offset and a store time. It reports
// whether that is new.
func (d *Deletions) AddQueue(q names.Queue, last, storeTime int64) bool {
	old := d.file.Queues[q.Topic][q.ID]
	if last < old.Before {
		return false
	}
	if d.file.Queues == nil {
		d.file.Queues = map[string]map[int32]bound{}
	}
	if d.file.Queues[q.Topic] == nil {
		d.file.Queues[q.Topic] = map[int32]bound{}
	}
	d.file.Queues[q.Topic][q.ID] = bound{last + 1, max(old.Until, storeTime)}
	d.inferred = true
	return true
}

// Without returns the rules without the deletions of some topics.
func (d *Deletions) Without(topics []string) *Deletions {
	if len(topics) == 0 {
		return d
	}
	rest := *d
	rest.file = deletionsFile{slices.Clone(d.file.Takeovers), maps.Clone(d.file.Queues)}
	for _, topic := range topics {
		delete(rest.file.Queues, topic)
		for i := range rest.file.Takeovers {
			t := &rest.file.Takeovers[i]
			t.Kept = maps.Clone(t.Kept)
			t.Kept[topic] = true
		}
	}
	return &rest
}

// Limit fits the rules to the bounds of the log, so that they never apply to later records. It reports whether a rule of the
// file has changed.
func (d *Deletions) Limit(start, end int64) (changed bool) {
	fit := func(b *bound) (expired bool) {
		saved := b.Before != math.MaxInt64
		fits := start < b.Before && b.Before <= end
		if saved && !fits {
			changed = true
		}
		b.Before = min(b.Before, end)
		return b.Before <= start
	}
	for i := len(d.file.Takeovers) - 1; i >= 0; i-- {
		if fit(&d.file.Takeovers[i].bound) {
			d.file.Takeovers = slices.Delete(d.file.Takeovers, i, i+1)
		}
	}
	for topic, queues := range d.file.Queues {
		for id, b := range queues {
			expired := fit(&b)
			queues[id] = b
			if expired {
				delete(queues, id)
			}
		}
		if len(queues) == 0 {
			delete(d.file.Queues, topic)
		}
	}
	return changed
}

// EditDeletions lets edit change the rules of a store's file, and saves them if edit returns true. It replaces a damaged file.
func EditDeletions(fsys mappedfile.FS, edit func(*Deletions) bool) error {
	d, err := LoadDeletions(fsys)
	if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	if edit(d) {
		return d.Save(fsys)
	}
	return SyncDirs(fsys, ConfigDir) // an earlier call may have failed after its rename
}
