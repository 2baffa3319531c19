package core

import (
	"context"
	"errors"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// deletingAttribute marks the entry of a topic during its deletion. The value is the physical offset of the topic's previous
// deletion, or 0.
const deletingAttribute = "rocketstore.deleting"

// Delete removes a topic with its messages and offsets.
//
// It marks the table's entries, lets the store delete the topic, and then removes the entries. The store's record decides:
// after a crash, the next start or leader removes either the entries or their marks.
func (c *Topics) Delete(ctx context.Context, who *Caller, name string) error {
	if err := c.admitManager(ctx, who, access.Topic, access.Delete, name); err != nil {
		return err
	}
	if c.isSystemTopic(name) || name == "" {
		return refusal.BadName.Errorf("The topic[%s] is conflict with system topic.", name)
	}
	lock := c.uses.of(name)
	lock.Lock()
	defer lock.Unlock()
	was := !c.topics.Lacks(name)
	if names.Readable(name) { // an edited table may list any name
		if err := c.deleteStored(context.WithoutCancel(ctx), name); err != nil {
			return err
		}
	}
	if err := c.topics.Remove(name); err != nil { // the store writes no record for a topic that it has nothing of
		return err
	}
	c.traffic.Forget(func(k rates.Key) bool { return k.Topic == name })
	c.audit(who, "topic deleted", "topic", name, "listed", was)
	if was {
		c.host.TopicsChanged()
	}
	return nil
}

// deleteStored deletes what the store has of a topic, and the entries of the topics that go with it.
func (c *Topics) deleteStored(ctx context.Context, name string) error {
	if err := c.deleteLite(ctx, name); err != nil {
		return err
	}
	c.popping.Drop(func(k pop.Key) bool { return k.Topic == name || jobs.RetryTopic(k.Topic, k.Group) == name })
	removals := c.parts().Removals()
	marks := map[string]int64{name: removals.DeletedAt(name)}
	for _, group := range c.store.ConsumerGroups(name) {
		retries := jobs.RetryTopic(name, group)
		marks[retries] = removals.DeletedAt(retries)
	}
	err := c.editMarked(marks, func(_ *config.Topics, name string, t *config.Topic) {
		t.Attributes.Set(deletingAttribute, strconv.FormatInt(marks[name], 10))
	})
	if meta.UnlessDiskFull(err) == nil || errors.Is(err, config.ErrTooLarge) { // the deletion makes room
		err = c.store.DeleteTopic(ctx, name)
	}
	failed := c.resolveMarks(ctx, marks)
	if err == nil {
		return meta.UnlessDiskFull(failed)
	}
	return err
}

// finishDeletions resolves the marks that a crash or an earlier leader has left.
func (c *Topics) finishDeletions(ctx context.Context) error {
	marks := map[string]int64{}
	for _, t := range c.topics.List(config.PermRead | config.PermWrite).Topics {
		if mark, ok := t.Attributes[deletingAttribute]; ok {
			marks[t.Name], _ = strconv.ParseInt(mark, 10, 64) // an edited value counts as 0
			c.log.Info("the deletion of a topic was interrupted; the topic goes if its messages are gone", "topic", t.Name)
		}
	}
	if len(marks) == 0 {
		return nil
	}
	return meta.UnlessDiskFull(c.resolveMarks(ctx, marks))
}

// resolveMarks removes the entries of the topics that the store has deleted since their marks, and unmarks the others.
// A topic that has had messages again stays, because an older release ignores the mark.
func (c *Topics) resolveMarks(ctx context.Context, marks map[string]int64) error {
	stays := map[string]bool{}
	for q, err := range c.store.Queues(ctx) { // it also waits until the store has applied all deletions
		if meta.UnlessDiskFull(err) != nil {
			return err
		}
		if _, marked := marks[q.Topic]; marked {
			stays[q.Topic] = true
		}
	}
	for name, previous := range marks {
		if at := c.parts().Removals().DeletedAt(name); at <= previous {
			stays[name] = true
		} else if err := c.store.WaitDurable(ctx, at); err != nil { // or a new topic of that name could get the old messages
			return err
		}
	}
	return c.editMarked(marks, func(file *config.Topics, name string, t *config.Topic) {
		t.Attributes.Delete(deletingAttribute)
		if !stays[name] {
			file.Table.Delete(name)
		}
	})
}

// editMarked calls edit for each listed topic among the marks, and saves the table.
func (c *Topics) editMarked(marks map[string]int64, edit func(file *config.Topics, name string, t *config.Topic)) error {
	return c.topics.Edit(func(file *config.Topics) (changed bool) {
		for name := range marks {
			if t, listed := file.Table.Get(name); listed {
				edit(file, name, t)
				changed = true
			}
		}
		return changed
	})
}
