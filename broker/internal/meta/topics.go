package meta

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// MaxTopicLength limits the topic names of clients, in bytes.
const MaxTopicLength = 127

// MaxQueues bounds the queues of a topic.
const MaxQueues = 1 << 16

// Topic holds the topic settings that operations use.
type Topic struct {
	ReadQueues, WriteQueues, Perm, SysFlag int32
	Order, Compacted                       bool
	Unsaved                                bool // see [Topics.Confirm]

	Type string // the attribute message.type; empty means NORMAL
}

// Topics is config/topics.json in memory.
type Topics struct {
	table[config.Topics, config.Topic]
	unsaved  map[string]int64 // the edits that have added topics which the file may lack; guarded by mu
	policyMu sync.Mutex       // held by EditPolicies; before saveMu

	// Light makes light queues exist without an entry. Set it before the first use.
	Light bool

	quota    func() Quota
	groups   *ConsumerGroups
	creators *Creators
	counted  *census // guarded by mu
}

// NewTopics returns an empty table.
func NewTopics() *Topics {
	file := &config.Topics{}
	return &Topics{
		file: file, header: &file.Header, entries: &file.Table, unsaved: map[string]int64{}, quota: noQuota, creators: NewCreators(),
	}
}

// Hidden reports whether no client may read a topic or set offsets in it, even if the table lists it.
func Hidden(name string) bool { return names.Added(name) }

// Get returns a topic that clients may use.
func (t *Topics) Get(name string) (Topic, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	c, ok := t.entries.Get(name)
	if !ok && t.Light && names.ValidLight(name) {
		return Topic{ReadQueues: 1, WriteQueues: 1, Perm: config.PermRead | config.PermWrite}, true
	}
	if !ok || Hidden(name) {
		return Topic{}, false
	}
	kind, _ := c.Attributes.Get("message.type")
	return Topic{
		ReadQueues: c.ReadQueues, WriteQueues: c.WriteQueues, Perm: c.Perm, SysFlag: c.SysFlag, Order: c.Order, Compacted: compactlog.IsCompacted(c),
		Unsaved: t.unsaved[name] > 0, Type: kind,
	}, true
}

// Serves reports whether Get finds a topic.
func (t *Topics) Serves(name string) bool {
	_, ok := t.Get(name)
	return ok
}

// Ensure returns a topic, and reports whether it had to create it.
func (t *Topics) Ensure(by share.Owner, name string, queues int32) (found Topic, made bool, err error) {
	if found, ok := t.Get(name); ok && !found.Unsaved {
		return found, false, nil
	}
	return t.Add(by, PlainTopic(strings.Clone(name), queues)) // do not retain the request header
}

// PlainTopic returns a readable and writable topic.
func PlainTopic(name string, queues int32) *config.Topic {
	c := config.NewTopic(name)
	c.ReadQueues, c.WriteQueues, c.Perm = queues, queues, config.PermRead|config.PermWrite
	return c
}

// CreateAll creates the missing topics, whatever the quota, and reports whether there were any.
func (t *Topics) CreateAll(list []*config.Topic) (bool, error) {
	if !t.lacksAny(list) {
		return false, nil
	}
	return t.update(func() (changed bool) {
		for _, c := range list {
			changed = t.addMissing(c.Name, c) || changed
		}
		return changed
	})
}

// Widen makes at least some queues of each listed topic readable. Producers keep their queues, so the order of a key holds.
func (t *Topics) Widen(queues map[string]int32) error {
	return t.Edit(func(table *config.Topics) (changed bool) {
		for name, c := range table.Table.All() {
			if c.ReadQueues < queues[name] {
				c.ReadQueues, changed = queues[name], true
			}
		}
		return changed
	})
}

// CreateRetries is CreateAll for the retry topics of consumers that join. They may stay unsaved until their first message.
func (t *Topics) CreateRetries(list []*config.Topic) (bool, error) {
	if !t.lacksAny(list) {
		return false, nil // every heartbeat comes here, and waiting for the write lock would hold up sends
	}
	return t.updateSoon(func() (changed bool) {
		for _, c := range list {
			if t.addMissing(c.Name, c) {
				t.unsaved[c.Name], changed = t.edits+1, true
			}
		}
		return changed
	})
}

func (t *Topics) lacksAny(list []*config.Topic) bool {
	return slices.ContainsFunc(list, func(c *config.Topic) bool { return t.Lacks(c.Name) })
}

// Inherit creates a topic from a template topic. It returns the zero topic if the template does not allow that.
func (t *Topics) Inherit(by share.Owner, name, from string, queues int32) (found Topic, made bool, err error) {
	parent, ok := t.Get(from)
	if !ok || parent.Perm&config.PermInherit == 0 || from == name {
		return Topic{}, false, nil
	}
	c := config.NewTopic(strings.Clone(name))
	n := max(min(queues, parent.WriteQueues), 0)
	c.ReadQueues, c.WriteQueues, c.Perm, c.SysFlag = n, n, parent.Perm&^config.PermInherit, parent.SysFlag
	return t.Add(by, c)
}

// Add creates a topic for a message, unless it exists, and saves it. The quota applies.
func (t *Topics) Add(by share.Owner, c *config.Topic) (found Topic, made bool, err error) {
	var refused error
	full := false
	made = t.apply(func() bool {
		if refused = t.takeRoom(by, c.Name); refused != nil {
			return false
		}
		added := t.addMissing(c.Name, c)
		full = t.mayHave(t.quota(), 0)
		if added {
			t.unsaved[c.Name] = t.edits + 1
		} else if t.unsaved[c.Name] == 0 {
			t.unsaved[c.Name] = t.edits
		}
		return added
	})
	if refused != nil {
		return Topic{}, false, refused
	}
	t.creators.SaveIf(full)
	if err = t.Confirm(c.Name); err != nil {
		err = fmt.Errorf("topic %s: %w", c.Name, err)
	}
	found, _ = t.Get(c.Name)
	return found, made, err
}

// Confirm saves a new topic. No message may go to it before that, because it would have no route after a crash.
// The topic may be that of a new group, so Confirm saves the groups too.
func (t *Topics) Confirm(name string) error {
	t.mu.RLock()
	edit := t.unsaved[name]
	t.mu.RUnlock()
	if err := t.saveUpTo(edit); err != nil {
		return err
	}
	if t.groups != nil {
		_ = t.groups.SaveEdits() // the message can do without; the periodic save reports a failure
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.unsaved, name)
	return nil
}

// Remove deletes a topic and saves the file.
func (t *Topics) Remove(name string) error {
	t.creators.forget(topicKey + name)
	return t.table.Remove(name)
}

// Touch advances the version, so that name servers read the topics again.
func (t *Topics) Touch() error { return t.Edit(func(*config.Topics) bool { return true }) }

// SetOrder marks exactly the given topics as ordered.
func (t *Topics) SetOrder(ordered map[string]string) error {
	return t.Edit(func(*config.Topics) (changed bool) {
		for name, c := range t.entries.All() {
			if _, want := ordered[name]; want != c.Order {
				c.Order, changed = want, true
			}
		}
		return changed
	})
}

// EditPolicies is Edit for a change that may begin or end compacted topics. A new policy that is not saved is taken back,
// because a group that refuses it would refuse every later table.
func (t *Topics) EditPolicies(edit func(*config.Topics) bool) error {
	listed := map[string]bool{}
	t.policyMu.Lock()
	defer t.policyMu.Unlock()
	_, err := t.update(func() bool {
		for name := range t.entries.All() {
			listed[name] = true
		}
		return edit(t.file)
	})
	if err == nil {
		return nil
	}
	_, _ = t.update(func() bool { // the periodic save tries again
		var added []string
		for name, c := range t.entries.All() {
			if compactlog.IsCompacted(c) && !(*assembly.Store)(t.store).Compactor().Has(name) {
				c.Attributes.Delete(compactlog.PolicyAttribute)
				if !listed[name] {
					added = append(added, name)
				}
			}
		}
		for _, name := range added {
			t.entries.Delete(name)
		}
		return true
	})
	return err
}

// Complete reports whether a broker has written the table. Otherwise the store may have topics that it does not list.
func (t *Topics) Complete() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.entries.Len() > 0 && !names.PartialTable(t.entries.Get)
}
