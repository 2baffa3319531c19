package core

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// restorePolicies gives the table the compacted topics that the store has found. It must precede every save, which would end them.
func (c *Topics) restorePolicies() error {
	service := c.parts().Compactor()
	if names := service.Topics(); c.settings().NoCompaction && c.member == nil && len(names) > 0 {
		return refusal.Invalid.Errorf("enableCompaction=false would lose the old messages of %s: remove the setting", strings.Join(names, ", "))
	}
	err := c.topics.Edit(func(file *config.Topics) bool {
		restored := service.EnterMissing(file)
		if len(restored) > 0 {
			c.log.Warn("compacted topics are restored from their files: check their numbers of queues", "topics", restored)
		}
		return len(restored) > 0
	})
	return meta.UnlessDiskFull(err)
}

// editPolicies runs an edit of the table that may begin or end compacted topics. The store's own edits come here too.
func (c *Topics) editPolicies(edit func(*config.Topics) bool) error {
	defer c.host.TopicsChanged()
	return c.topics.EditPolicies(edit)
}

// putWithPolicies saves topics of which some name a cleanup policy. Meanwhile no request can create, fill or delete them.
func (c *Topics) putWithPolicies(ctx context.Context, list []meta.TopicSpec) error {
	locks := map[*sync.RWMutex]bool{}
	for _, t := range list {
		locks[c.uses.of(t.Name)] = true
	}
	for i := range c.uses { // in one order for all callers
		if lock := &c.uses[i]; locks[lock] {
			lock.Lock()
			defer lock.Unlock()
		}
	}
	fresh := map[string]bool{} // whether each new topic is compacted
	for _, t := range list {
		was, exists := fresh[t.Name]
		if old, ok := c.topics.Get(t.Name); ok {
			was, exists = old.Compacted, true
		}
		switch compacted, named := meta.AttributeChanges(t.Attributes).Policy(); {
		case !exists:
			fresh[t.Name] = compacted
		case named && compacted != was:
			return fmt.Errorf("topic %s exists, and its %s cannot be changed: delete it first, or use a new topic", t.Name, compactlog.PolicyAttribute)
		}
	}
	if err := c.checkNewCompacted(ctx, fresh); err != nil {
		return err
	}
	maps.DeleteFunc(fresh, func(_ string, compacted bool) bool { return !compacted })
	return c.parts().Compactor().Admit(ctx, slices.Collect(maps.Keys(fresh)), func() error { return c.editPolicies(meta.Set(list)) })
}

func (c *Topics) checkNewCompacted(ctx context.Context, topics map[string]bool) error {
	for name, compacted := range topics {
		switch {
		case !compacted:
		case c.settings().NoCompaction:
			return fmt.Errorf("topic %s cannot be compacted, because this broker has enableCompaction=false", name)
		case names.IsSystem(name), origin.Derived(name):
			return fmt.Errorf("topic %s cannot be compacted, because it belongs to the broker or to a group", name)
		}
	}
	for q, err := range c.store.Queues(ctx) {
		if err != nil {
			return err
		}
		if topics[q.Topic] && q.Min < q.Max {
			return fmt.Errorf("the store has messages of an unlisted topic %s, which compaction could hide: delete it first, or use a new topic", q.Topic)
		}
	}
	return nil
}
