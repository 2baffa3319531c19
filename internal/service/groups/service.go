// Package groups owns the consumer groups of an open store: their status, and every change that an operator makes to one.
// rocketstore.ConsumerGroup is its public face. The broker and storectl call it too.
//
// A pause and a rate are in config/subscriptionGroup.json, and package throttle applies them. A reset, a redrive and a deletion are
// atomic batches, which package jobs writes. Package backlog has the rules for what is unfinished.
package groups

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/service/throttle"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/missed"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/lazy"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Store is what the service needs of its store.
type Store interface {
	service.Store
	listing.TableFiles
	// SavedTable loads a table as it was last saved, even if the program keeps it.
	SavedTable(t config.Table) error
	// Span returns the part of a queue that consumers can read, including its archive.
	Span(q names.Queue) backlog.Span
	// StoreTime returns the store time in ms of the first message from a queue offset on, or 0.
	StoreTime(ctx context.Context, q names.Queue, from int64) int64
	// OffsetAt returns the queue offset of the first message from a time in ms on.
	OffsetAt(ctx context.Context, q names.Queue, time int64) (int64, error)
	// WaitWritten is WaitReadable that includes the records in the write buffer.
	WaitWritten(ctx context.Context) error
	// Durably calls write if the store accepts changes, and waits until the log is durable.
	Durably(ctx context.Context, write func() error) error
	// AcceptsPuts returns why the store takes no new messages, or nil.
	AcceptsPuts() error
	// Serves reports whether the store leads and may write. Only then do pauses and rates hold.
	Serves() bool
}

// Service is safe for concurrent use.
type Service struct {
	Throttle *throttle.Throttle
	// Jobs and Missed must be set before the first use.
	Jobs   *jobs.Service
	Missed *missed.Table

	store   Store
	logger  *slog.Logger
	editing service.Turn // held while a table is edited
	keeper  atomic.Pointer[Keeper]
	shapes  lazy.Value[map[string]shape]
	readers readers

	restored lazy.Value[*restore]
}

// New returns the service of a store. editing is the lock of the tables in config/.
func New(store Store, editing service.Turn, logger *slog.Logger) *Service {
	s := &Service{store: store, logger: logger, editing: editing}
	s.Throttle, s.shapes.Load = throttle.New(s.loadRules), s.loadShapes
	s.restored.Load = s.loadRestore
	s.readers.cursors, s.readers.pulls = map[pops.GroupQueueKey]*cursor{}, map[pops.GroupQueueKey]*followed{}
	s.readers.changed.L = &s.readers.mu
	return s
}

// Restart forgets what another leader may have changed. Call it when a term has begun or ended.
func (s *Service) Restart() {
	s.readers.mu.Lock()
	clear(s.readers.pulls)
	s.readers.mu.Unlock()
	s.shapes.Outdate()
	s.restored.Outdate()
	s.Throttle.Reload()
}

// Reload takes in a change of a file in config/, and wakes the waiting consumers.
func (s *Service) Reload(file string) {
	switch file {
	case layout.Groups:
		s.Jobs.Tables.ReloadGroups()
		s.Throttle.Reload()
	case layout.Topics:
		s.Jobs.Tables.ReloadTables()
		s.shapes.Outdate()
		s.Throttle.Announce()
	}
}

// CheckGroup refuses a name that no consumer group can have.
func (s *Service) CheckGroup(group string) error {
	if group == names.ReviveGroup {
		return fmt.Errorf("group %s is reserved for the store", group)
	}
	return s.store.Progress().CheckGroup(group)
}

// Check refuses a group and a topic that the service cannot administer.
func (s *Service) Check(k pops.Key) error {
	if err := names.CheckTopic(k.Topic); err != nil {
		return err
	}
	switch original, from := pops.KeyOf(k.Topic, k.Name); {
	case from != pops.FromTopic:
		return fmt.Errorf("%s holds the group's retries; name their topic, %s", k.Topic, original.Topic)
	case names.OfStore(k.Topic):
		return fmt.Errorf("topic %s belongs to the store", k.Topic)
	}
	return s.CheckGroup(k.Name)
}
