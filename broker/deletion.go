package broker

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// topicUses keeps the deletion of a topic apart from the requests that store its messages and offsets. Those hold the topic's
// lock for reading, from their look at the table until they have written. Topics share locks, so a request takes only one.
type topicUses [256]sync.RWMutex

// of returns a topic's lock. A group's retries and dead letters have the same one, because a request may write to either.
func (u *topicUses) of(topic string) *sync.RWMutex {
	name, retry := strings.CutPrefix(topic, systopic.RetryPrefix)
	if !retry {
		name = strings.TrimPrefix(topic, systopic.DeadLetterPrefix)
	}
	var hash byte
	for i := range len(name) {
		hash = 31*hash + name[i]
	}
	return &u[hash]
}

// enter locks a topic for reading, and returns the lock.
func (u *topicUses) enter(topic string) *sync.RWMutex {
	lock := u.of(topic)
	lock.RLock()
	return lock
}

// deleteTopic serves 215. The messages go before the table's entry, so a crash in between leaves an empty topic that is still
// listed. In the other order, a new topic of the same name would get the old messages.
func (b *Broker) deleteTopic(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	name := f.Text("topic")
	err := f.Err()
	if err != nil {
		return nil, err
	}
	if b.isSystemTopic(name) || name == "" {
		return req.Refuse(b.invalidParameter(), "The topic[%s] is conflict with system topic.", name), nil
	}
	lock := b.uses.of(name)
	lock.Lock()
	defer lock.Unlock()
	was := !b.topics.lacks(name)  // the store removes the entry of a compacted topic
	if message.ValidTopic(name) { // an edited table may list any name
		err = b.store.DeleteTopic(context.WithoutCancel(ctx), name)
	}
	resp := req.Reply(remoting.Success)
	if b.member != nil && errors.Is(err, errors.ErrUnsupported) && !b.isCompacted(name) { // compaction files would stay for good
		const kept = "the topic's messages and offsets stay; delete it again when all members can remove them"
		b.opts.Logger.Warn(kept, "topic", name, "err", err)
		resp.Remark = kept + ": " + err.Error()
	} else if err != nil {
		return nil, err
	}
	if _, err := b.topics.remove(name); err != nil {
		return nil, err
	}
	b.flows.forget(func(k flowKey) bool { return k.topic == name })
	b.audit(c, req, "topic deleted", "topic", name, "listed", was)
	if was {
		b.registrar.changed()
	}
	return resp, nil
}
