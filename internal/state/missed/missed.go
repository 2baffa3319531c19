// Package missed counts the messages that retention has taken before a consumer group had finished them. An open store, the broker and
// the tools all ask it.
//
// An offset below the start of its queue shows such a loss, but only until the group reads on. It also shows losses that are none: a
// new group begins at 0, and a trim is no loss. So a store counts when it deletes, and keeps the sums in config/rocketstoreMissed.json.
// The file also says up to which start of the log they are complete.
//
// If the log starts later than that, someone else has deleted segments: RocketMQ, an earlier release, or an operator. Then the offsets
// are all there is, and [Table.CatchUp] adds what they show. For example, the file has 7 messages before offset 20, the group is at 12,
// and the queue now starts at 50. That adds 30.
package missed

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Loss is what a group has missed in one queue.
type Loss struct {
	Topic    string `json:"topic"`
	Group    string `json:"group"`
	QueueID  int32  `json:"queueId"`
	Messages int64  `json:"messages"`
	Before   int64  `json:"before"` // the queue offset up to which they are counted
}

// file is the content of layout.Missed.
type file struct {
	LogStart int64  `json:"logStart"` // the physical offset up to which the losses are complete
	Losses   []Loss `json:"losses"`
}

// Table holds the losses of a store. It is safe for concurrent use, and the zero value is empty.
type Table struct {
	saving sync.Mutex // held while the file is written

	mu       sync.Mutex
	logStart int64
	losses   map[pops.Key]map[int32]Loss
	changes  int64 // counts them
	saved    int64 // the value of changes that the file has
}

// Load reads the file of a store, which may be missing. After an error the table is empty, and can be used.
func Load(fsys mappedfile.FS) (*Table, error) {
	t := new(Table)
	b, err := safefile.Read(fsys, layout.Missed, layout.Limit(layout.Missed))
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return t, err
	}
	var f file
	if err := json.Unmarshal(b, &f); err != nil {
		return t, &mappedfile.CorruptError{File: layout.Missed, Err: err}
	}
	t.Add(f.LogStart, f.Losses...)
	t.saved = t.changes
	return t, nil
}

// Save writes the file if the table has changed.
func (t *Table) Save(fsys mappedfile.FS) error {
	t.saving.Lock()
	defer t.saving.Unlock()
	t.mu.Lock()
	f, changes, isSaved := file{t.logStart, t.list()}, t.changes, t.changes == t.saved
	t.mu.Unlock()
	if isSaved {
		return nil
	}
	b, err := json.Marshal(f)
	if err == nil {
		err = safefile.Replace[mappedfile.File](fsys, layout.Missed, b, 0o640)
	}
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.saved = changes
	return nil
}

// Add adds losses. With them the table is complete up to a start of the log, which may be 0.
func (t *Table) Add(logStart int64, losses ...Loss) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if logStart > t.logStart {
		t.logStart = logStart
		t.changes++
	}
	for _, l := range losses {
		if l.Messages > 0 {
			t.add(l)
		}
	}
}

func (t *Table) add(l Loss) {
	k := pops.Key{Topic: l.Topic, Name: l.Group}
	if t.losses == nil {
		t.losses = map[pops.Key]map[int32]Loss{}
	}
	if t.losses[k] == nil {
		t.losses[k] = map[int32]Loss{}
	}
	old := t.losses[k][l.QueueID]
	l.Messages, l.Before = l.Messages+old.Messages, max(l.Before, old.Before)
	t.losses[k][l.QueueID] = l
	t.changes++
}

// Counts reports whether the losses of a group in a topic are counted. The retries of a job count for the job's own topic.
func Counts(k pops.Key) bool {
	_, from := pops.KeyOf(k.Topic, k.Name)
	return from == pops.FromTopic && !names.OfStore(k.Topic) && !names.StoreGroup(k.Name)
}

// CatchUp adds the losses that the groups' offsets show, if the log starts later than the table knows. gone returns the queue offsets
// that have left a queue with their segments: those after its last trim, and before its first message.
func (t *Table) CatchUp(logStart int64, offsets []progress.Offset, gone func(names.Queue) (from, to int64)) {
	t.mu.Lock()
	isComplete := logStart <= t.logStart
	t.mu.Unlock()
	if isComplete {
		return
	}
	var losses []Loss
	for _, o := range offsets {
		k := pops.Key{Topic: o.Topic, Name: o.Group}
		if !Counts(k) || o.Offset < 0 {
			continue
		}
		from, to := gone(names.Queue{Topic: o.Topic, ID: o.QueueID})
		from = max(from, o.Offset, t.In(k, o.QueueID).Before)
		losses = append(losses, Loss{o.Topic, o.Group, o.QueueID, to - from, to})
	}
	t.Add(logStart, losses...)
}

// In returns what a group has missed in one queue.
func (t *Table) In(k pops.Key, id int32) Loss {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.losses[k][id]
}

// Of returns how many messages of a topic a group has missed.
func (t *Table) Of(k pops.Key) (n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.losses[k] {
		n += l.Messages
	}
	return n
}

// Forget drops the losses of the matching groups, which have ended. match must not call the table.
func (t *Table) Forget(match func(pops.Key) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k := range t.losses {
		if match(k) {
			delete(t.losses, k)
			t.changes++
		}
	}
}

// list returns all losses in order. It needs mu.
func (t *Table) list() []Loss {
	all := []Loss{}
	for _, queues := range t.losses {
		all = slices.AppendSeq(all, maps.Values(queues))
	}
	slices.SortFunc(all, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group), cmp.Compare(a.QueueID, b.QueueID))
	})
	return all
}
