package assembly

import (
	"log/slog"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// The parts of a store, for the root package, replication, the broker and the tools. Each is set by Open, and is safe for concurrent use.

// Log returns the commit log.
func (s *Store) Log() *commitlog.Log { return s.log }

// Queues returns the consume queues.
func (s *Store) Queues() *consumequeue.Table { return s.queues }

// Encoder returns the builder of changes.
func (s *Store) Encoder() *change.Encoder { return s.encoder }

// Writer returns the way into the log.
func (s *Store) Writer() *write.Writer { return s.writer }

// Dispatch returns the part that fills queues and index.
func (s *Store) Dispatch() *dispatch.Dispatcher { return s.dispatch }

// Reader returns the part that reads and checks records.
func (s *Store) Reader() *reader.Reader { return s.reader }

// Progress returns the offsets of groups and services.
func (s *Store) Progress() *progress.Tables { return s.progress }

// Retention returns the part that deletes segments.
func (s *Store) Retention() *retention.Retainer { return s.retention }

// Batches returns the service of atomic batches.
func (s *Store) Batches() *batches.Service { return s.batches }

// Timers returns the service of timed messages.
func (s *Store) Timers() *timer.Service { return s.timers }

// Removals returns the service of trims, deleted topics and values.
func (s *Store) Removals() *removals.Service { return s.removals }

// Transactions returns the transaction engine.
func (s *Store) Transactions() transaction.Engine { return s.engine }

// Jobs returns the service of work queues.
func (s *Store) Jobs() *jobs.Service { return s.jobs }

// Groups returns the owner of consumer groups.
func (s *Store) Groups() *groups.Service { return s.groups }

// Compactor returns the service of compacted topics.
func (s *Store) Compactor() *compactor.Service { return s.compactor }

// Backup returns the continuous backup, or nil.
func (s *Store) Backup() *offsite.Service { return s.backup }

// Cuts returns the truncations since Open.
func (s *Store) Cuts() *CutHistory { return &s.cuts }

// Advancing returns the measure of progress for calls that outlast their context.
func (s *Store) Advancing() grace.Progress { return s.advancing }

// Logger returns the store's logger.
func (s *Store) Logger() *slog.Logger { return s.opts.Logger }
