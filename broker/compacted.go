package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/compactor"
	"github.com/rocketstore/rocketstore/internal/properties"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

func compactionSettings() []setting {
	return []setting{
		properties.Bool("enableCompaction", true, func(o *Options) *bool { return &o.noCompaction }),
		properties.Time("compactionScheduleInternal", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.Compaction.Every }),
		properties.Number("compactionMappedFileSize", 1, 1<<30, func(o *Options) *int64 { return &o.Store.Compaction.SegmentSize }),
		properties.Number("compactionCqMappedFileSize", 2*compactlog.UnitSize, 1<<28, func(o *Options) *int64 { return &o.Store.Compaction.QueueSegmentSize }),
	}
}

// effectiveCompaction returns settings that lead to the sizes of the store's files.
func (b *Broker) effectiveCompaction(c rocketstore.Compaction) rocketstore.Compaction {
	c.Every, c.SegmentSize, c.QueueSegmentSize = cmp.Or(c.Every, 15*time.Minute), cmp.Or(c.SegmentSize, 100<<20), cmp.Or(c.QueueSegmentSize, 10<<20)
	have := compactor.Of(b.store).Sizes()
	if set, _ := compactlog.SizesFor(c.SegmentSize, c.QueueSegmentSize); set != have {
		c.SegmentSize, c.QueueSegmentSize = have.Log-have.Units, have.Units // an exact multiple is rounded up
	}
	return c
}

func (b *Broker) isCompacted(topic string) bool { return compactor.Of(b.store).Has(topic) }

// restorePolicies gives the table the compacted topics that the store has found. It must precede every save, which would end them.
func (b *Broker) restorePolicies() error {
	service := compactor.Of(b.store)
	if names := service.Topics(); b.opts.noCompaction && b.member == nil && len(names) > 0 {
		return fmt.Errorf("%w: enableCompaction=false would lose the old messages of %s: remove the setting", ErrOptions, strings.Join(names, ", "))
	}
	_, err := b.topics.update(func() bool {
		restored := service.EnterMissing(b.topics.file.(*config.Topics))
		if len(restored) > 0 {
			b.opts.Logger.Warn("compacted topics are restored from their files: check their numbers of queues", "topics", restored)
		}
		return len(restored) > 0
	})
	return unlessDiskFull(err)
}

// editPolicies runs an edit of the table that may begin or end compacted topics. The store's own edits come here too.
// A new policy that is not saved is taken back: a group that refuses it would refuse every later table.
func (b *Broker) editPolicies(edit func(*config.Topics) bool) error {
	t, listed := b.topics, map[string]bool{}
	t.policyMu.Lock()
	defer t.policyMu.Unlock()
	defer b.registrar.changed()
	_, err := t.update(func() bool {
		for name := range t.entries.All() {
			listed[name] = true
		}
		return edit(t.file.(*config.Topics))
	})
	if err == nil {
		return nil
	}
	_, _ = t.update(func() bool { // the periodic save tries again
		var added []string
		for name, c := range t.entries.All() {
			if compactlog.IsCompacted(c) && !b.isCompacted(name) {
				if c.Attributes.Delete(compactlog.PolicyAttribute); !listed[name] {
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

// putWithPolicies saves topics of which some name a cleanup policy. Meanwhile no request can create, fill or delete them.
func (b *Broker) putWithPolicies(ctx context.Context, list []route.TopicConfig) error {
	locks := map[*sync.RWMutex]bool{}
	for _, t := range list {
		locks[b.uses.of(t.Name)] = true
	}
	for i := range b.uses { // in one order for all callers
		if lock := &b.uses[i]; locks[lock] {
			lock.Lock()
			defer lock.Unlock()
		}
	}
	fresh := map[string]bool{} // whether each new topic is compacted
	for _, t := range list {
		was, exists := fresh[t.Name]
		if old, ok := b.topics.get(t.Name); ok {
			was, exists = old.compacted, true
		}
		switch compacted, named := attributeChanges(t.Attributes).policy(); {
		case !exists:
			fresh[t.Name] = compacted
		case named && compacted != was:
			return fmt.Errorf("topic %s exists, and its %s cannot be changed: delete it first, or use a new topic", t.Name, compactlog.PolicyAttribute)
		}
	}
	if err := b.checkNewCompacted(ctx, fresh); err != nil {
		return err
	}
	return b.editPolicies(func(*config.Topics) bool { return b.topics.set(list) })
}

func (b *Broker) checkNewCompacted(ctx context.Context, topics map[string]bool) error {
	for name, compacted := range topics {
		switch {
		case !compacted:
		case b.opts.noCompaction:
			return fmt.Errorf("topic %s cannot be compacted, because this broker has enableCompaction=false", name)
		case systopic.Is(name), holdsForwarded(name), strings.HasPrefix(name, systopic.LightQueuePrefix):
			return fmt.Errorf("topic %s cannot be compacted, because it belongs to the broker or to a group", name)
		}
	}
	for q, err := range b.store.Queues(ctx) {
		if err != nil {
			return err
		}
		if topics[q.Topic] && q.Min < q.Max {
			return fmt.Errorf("the store has messages of an unlisted topic %s, which compaction could hide: delete it first, or use a new topic", q.Topic)
		}
	}
	return nil
}

// putTopics creates or updates topics, whose Attributes are changes.
func (b *Broker) putTopics(ctx context.Context, list []route.TopicConfig) error {
	if slices.ContainsFunc(list, func(t route.TopicConfig) bool {
		_, named := attributeChanges(t.Attributes).policy()
		return named
	}) {
		return b.putWithPolicies(ctx, list)
	}
	_, err := b.topics.update(func() bool { return b.topics.set(list) })
	return err
}

// checkKey refuses a message without a key for a compacted topic, with RocketMQ's remark.
func (b *Broker) checkKey(m *message.Message) error {
	if b.isCompacted(m.Topic) && strings.TrimFunc(m.Property(message.PropertyKeys), compactlog.IsBlank) == "" {
		return refused(remoting.MessageIllegal, "Required message key is missing")
	}
	return nil
}
