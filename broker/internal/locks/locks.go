// Package locks reserves queues for the ordered consumers of a group.
package locks

import (
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/network"
)

// Holder is a client id within an account. Account is empty if the client needs none.
type Holder struct{ Client, Account string }

// lock reserves a queue for one ordered consumer.
type lock struct {
	Holder
	until      time.Time
	anyAccount bool // it was saved without an account, perhaps by an older release
}

func (l lock) isOf(h Holder) bool {
	ofAccount := l.anyAccount || l.Account == h.Account
	return l.Client == h.Client && ofAccount
}

// accountSuffix turns the key of a saved lock into that of its account.
const accountSuffix = "@account"

// Table holds the queue locks by group. Locks survive a restart, because a client keeps consuming while the broker is
// down. Each lock is saved before it is granted.
type Table struct {
	timeout time.Duration
	file    ownfile.QueueLocks // as loaded at startup

	saveMu  sync.Mutex // held while the file is written; before mu
	mu      sync.Mutex
	held    map[string]map[names.Queue]lock
	unsaved bool // held differs from the file
}

// New returns an empty table whose locks last for the timeout.
func New(timeout time.Duration) *Table {
	return &Table{timeout: timeout, held: map[string]map[names.Queue]lock{}}
}

// File returns the table that the store must load before Restore.
func (l *Table) File() config.Table { return &l.file }

// clientLockTime is how long clients keep consuming after their last successful lock renewal.
const clientLockTime = 30 * time.Second

// Restore reinstates the saved locks for as long as their clients may consume without a renewal.
func (l *Table) Restore(now time.Time) {
	until := now.Add(min(clientLockTime, l.timeout))
	for key, client := range l.file.Content.Clients.All() {
		if topic, group, id, ok := ownfile.SplitLockKey(key); ok {
			account, named := l.file.Content.Clients.Get(key + accountSuffix)
			l.of(group)[names.Queue{Topic: topic, ID: id}] = lock{Holder{client, account}, until, !named}
		}
	}
}

// Save writes the locks if they have changed.
func (l *Table) Save(s *rocketstore.Store) error {
	l.saveMu.Lock()
	defer l.saveMu.Unlock()
	table := l.snapshot(time.Now())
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

// snapshot drops expired locks and returns the rest, or nil if the file is up to date.
func (l *Table) snapshot(now time.Time) *ownfile.QueueLocks {
	l.mu.Lock()
	defer l.mu.Unlock()
	table := &ownfile.QueueLocks{}
	for group, held := range l.held {
		for q, have := range held {
			if !now.Before(have.until) {
				delete(held, q)
				l.unsaved = true
				continue
			}
			key := ownfile.LockKey(q.Topic, group, q.ID)
			table.Content.Clients.Set(key, have.Client)
			if have.Account != "" {
				table.Content.Clients.Set(key+accountSuffix, have.Account)
			}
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
func (l *Table) of(group string) map[names.Queue]lock {
	if l.held[group] == nil {
		l.held[group] = map[names.Queue]lock{}
	}
	return l.held[group]
}

// Acquire locks or renews queues and returns those that the client now holds. The caller saves the locks before it
// responds.
func (l *Table) Acquire(group string, client Holder, queues []network.Queue, now time.Time) (got []network.Queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := l.of(group)
	for _, q := range queues {
		have := held[keyOf(q)]
		holds := now.Before(have.until)
		if holds && !have.isOf(client) {
			continue
		}
		l.unsaved = l.unsaved || !holds || have.Holder != client
		held[keyOf(q)] = lock{Holder: client, until: now.Add(l.timeout)}
		got = append(got, q)
	}
	return got
}

// Release unlocks the given queues if the client holds them.
func (l *Table) Release(group string, client Holder, queues []network.Queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held := l.held[group]
	for _, q := range queues {
		if held[keyOf(q)].isOf(client) {
			delete(held, keyOf(q))
			l.unsaved = true
		}
	}
	if len(held) == 0 {
		delete(l.held, group)
	}
}

// InUse reports whether a group holds any lock.
func (l *Table) InUse(group string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, have := range l.held[group] {
		if now.Before(have.until) {
			return true
		}
	}
	return false
}

func keyOf(q network.Queue) names.Queue { return names.Queue{Topic: q.Topic, ID: q.QueueID} }
