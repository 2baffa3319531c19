package broker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// queueName names a queue of this broker.
type queueName struct {
	topic string
	id    int32
}

// lock reserves a queue for one ordered consumer.
type lock struct {
	client string
	until  time.Time
}

// locks holds the queue locks by group. Locks survive a restart, because a client keeps consuming while the broker is
// down. Each lock is saved before it is granted.
type locks struct {
	timeout time.Duration
	file    config.QueueLocks // as loaded at startup

	saveMu  sync.Mutex // held while the file is written; before mu
	mu      sync.Mutex
	held    map[string]map[queueName]lock
	unsaved bool // held differs from the file
}

func newLocks(timeout time.Duration) *locks {
	return &locks{timeout: timeout, held: map[string]map[queueName]lock{}}
}

// clientLockTime is how long clients keep consuming after their last successful lock renewal.
const clientLockTime = 30 * time.Second

// restore reinstates the saved locks for as long as their clients may consume without a renewal.
func (l *locks) restore(now time.Time) {
	until := now.Add(min(clientLockTime, l.timeout))
	for key, client := range l.file.Table.All() {
		if topic, group, id, ok := config.SplitLockKey(key); ok {
			l.of(group)[queueName{topic, id}] = lock{client, until}
		}
	}
}

// save writes the locks if they have changed.
func (l *locks) save(s *rocketstore.Store) error {
	l.saveMu.Lock()
	defer l.saveMu.Unlock()
	table := l.table(time.Now())
	if table == nil {
		return nil
	}
	err := s.SaveTable(table)
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unsaved = true
	}
	return err
}

// table drops expired locks and returns the rest, or nil if the file is up to date.
func (l *locks) table(now time.Time) *config.QueueLocks {
	l.mu.Lock()
	defer l.mu.Unlock()
	table := &config.QueueLocks{}
	for group, held := range l.held {
		for q, have := range held {
			if !now.Before(have.until) {
				delete(held, q)
				l.unsaved = true
				continue
			}
			table.Table.Set(config.LockKey(q.topic, group, q.id), have.client)
		}
		if len(held) == 0 {
			delete(l.held, group)
		}
	}
	if !l.unsaved {
		return nil
	}
	l.unsaved = false
	return table
}

// of returns the locks of a group. The caller holds mu.
func (l *locks) of(group string) map[queueName]lock {
	if l.held[group] == nil {
		l.held[group] = map[queueName]lock{}
	}
	return l.held[group]
}

// acquire locks or renews queues and returns those that the client now holds. The caller saves the locks before it
// responds.
func (l *locks) acquire(group, client string, queues []brokerQueue, now time.Time) (got []brokerQueue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := l.of(group)
	for _, q := range queues {
		have := held[q.queueName]
		holds := now.Before(have.until)
		if holds && have.client != client {
			continue
		}
		l.unsaved = l.unsaved || !holds
		held[q.queueName] = lock{client, now.Add(l.timeout)}
		got = append(got, q)
	}
	return got
}

// release unlocks the given queues if the client holds them.
func (l *locks) release(group, client string, queues []brokerQueue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := l.held[group]
	for _, q := range queues {
		if held[q.queueName].client == client {
			delete(held, q.queueName)
			l.unsaved = true
		}
	}
	if len(held) == 0 {
		delete(l.held, group)
	}
}

// inUse reports whether a group holds any lock.
func (l *locks) inUse(group string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, have := range l.held[group] {
		if now.Before(have.until) {
			return true
		}
	}
	return false
}

// brokerQueue is a queue as a client names it.
type brokerQueue struct {
	queueName
	broker string
}

// lockRequest is the body of 41 and 42.
type lockRequest struct {
	group, client string
	queues        []brokerQueue
}

// Bounds of one request.
const (
	maxLockQueues = 1 << 16
	maxClientID   = 1 << 10 // bytes
)

// readLocks decodes the body of 41 and 42. An error matches fastjson.ErrSyntax, or describes the limits.
func readLocks(body []byte) (*lockRequest, error) {
	var l lockRequest
	r := fastjson.NewReader(string(body))
	r.Object(func(key string) {
		switch key {
		case "consumerGroup":
			l.group = r.Text()
		case "clientId":
			l.client = r.Text()
		case "mqSet":
			r.Array(func() { l.queues = append(l.queues, readQueue(r)) })
		}
	})
	if err := r.End(); err != nil {
		return nil, err
	}
	if l.group == "" || l.client == "" || len(l.client) > maxClientID || len(l.queues) > maxLockQueues {
		return nil, fmt.Errorf("locks for %d queues of group %.80q, client %.80q: want both names, at most %d bytes and %d queues", len(l.queues), l.group, l.client,
			maxClientID, maxLockQueues)
	}
	return &l, nil
}

func readQueue(r *fastjson.Reader) (q brokerQueue) {
	r.Object(func(key string) {
		switch key {
		case "topic":
			q.topic = strings.Clone(r.Text())
		case "brokerName":
			q.broker = strings.Clone(r.Text())
		case "queueId":
			q.id = r.Int32()
		}
	})
	return q
}

// lockQueues serves 41. It ignores unknown queues, so that clients cannot fill memory with names.
func (b *Broker) lockQueues(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	l, err := readLocks(req.Body)
	if err != nil {
		return nil, err
	}
	var known []brokerQueue
	_, ok, err := b.groups.find(l.group, !b.live().NoAutoGroups)
	if err != nil {
		return nil, err
	}
	for _, q := range l.queues {
		if t, there := b.topics.get(q.topic); ok && there && q.id >= 0 && q.id < max(t.readQueues, t.writeQueues) {
			known = append(known, q)
		}
	}
	var got []brokerQueue
	if len(known) > 0 {
		got = b.locks.acquire(strings.Clone(l.group), strings.Clone(l.client), known, time.Now())
		if err := b.confirmLocks(l.group); err != nil {
			return nil, refused(remoting.ServiceNotAvailable, "no lock is granted or renewed: %v", err)
		}
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("lockOKMQSet"), got, appendBrokerQueue)
	return withBody(req, o.Close())
}

// confirmLocks saves the locks, and returns an error if they must not be granted. A member also asks a majority whether it
// still leads, because a renewal saves nothing.
func (b *Broker) confirmLocks(group string) error {
	err := b.locks.save(b.store)
	switch {
	case b.term != nil && err == nil:
		return b.term.Verify()
	case b.term != nil:
		return err
	case err != nil: // a full disk must not keep the group from consuming
		b.opts.Logger.Error("queue locks not written: another client may get them after a restart", "group", group, "err", err)
	}
	return nil
}

// unlockQueues serves 42.
func (b *Broker) unlockQueues(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	l, err := readLocks(req.Body)
	if err != nil {
		return nil, err
	}
	b.locks.release(l.group, l.client, l.queues)
	if b.term != nil { // otherwise the next leader would restore the locks
		if err := b.locks.save(b.store); err != nil {
			return nil, err
		}
	}
	return req.Reply(remoting.Success), nil
}
