package assembly

import (
	"cmp"
	"context"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/delay"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Store is one open store directory. Its methods may be called from many goroutines.
//
// A put appends to the commit log. The dispatcher follows the log and fills queues, index and state table.
// Each background part owns its state and its locks.
type Store struct {
	// Set by Open and read-only afterwards.
	opts    Options
	dialect *dialect.Dialect
	shape   shape
	report  *recovery.Report
	deriver *derive.Deriver
	tiered  *tiered.Storage // nil without tiered storage
	losses  ends.Losses     // what opening has found

	// The files.
	dir    string
	fsys   mappedfile.FS
	home   *storedir.Dir      // holds the lock, and fsys if Open made it
	logDir *mappedfile.Folder // nil when the log is in the store's own folder
	log    *commitlog.Log
	kept   *kept.Shelf
	queues *consumequeue.Table
	ends   *ends.Table
	index  *index.Index           // nil with NoIndex
	tx     *recovery.Transactions // nil unless the engine is StateTable

	// The parts.
	member      *member // nil in the other modes
	writer      *write.Writer
	reserve     *reserve.Reserve // nil when read-only
	encoder     *change.Encoder
	reader      *reader.Reader
	dispatch    *dispatch.Dispatcher
	checkpoints *checkpointer // nil when read-only
	progress    *progress.Tables
	retention   *retention.Retainer
	postponed   postponed.List
	cuts        CutHistory
	census      census

	// The services. Some also take part in puts.
	services  services
	batches   *batches.Service
	removals  *removals.Service
	delays    *delay.Service
	timers    *timer.Service
	engine    transaction.Engine
	jobs      *jobs.Service
	groups    *groups.Service
	compactor *compactor.Service
	backup    *offsite.Service // nil without that option

	topicTable service.Turn // held while the table of topics or of groups is edited

	mode           atomic.Int32 // a Mode; it outranks opts.Mode
	maxMessageSize atomic.Int32 // that option, as last set

	closed     atomic.Bool
	closing    sync.Mutex // held while the store closes, and by Abandon
	shutdown   shutdown
	steps      grace.Steps    // the part of activity that no offset shows
	advancing  grace.Progress // activity, bound once so that its use allocates nothing
	stop       context.CancelFunc
	background sync.WaitGroup
}

// Report is rocketstore.Store.Report.
func (s *Store) Report() *recovery.Report { return s.report }

// Dialect is rocketstore.Store.Dialect.
func (s *Store) Dialect() *dialect.Dialect { return s.dialect }

// Bounds is rocketstore.Store.Bounds.
func (s *Store) Bounds() (start, end int64) { return s.log.Bounds() }

// Backlog returns the store's own unfinished work, not the lag of consumers. It counts the bytes of the log that are not synced
// yet, and those that are not dispatched yet. For a group's lag, use rocketstore.ConsumerGroup.Status.
func (s *Store) Backlog() (unsynced, undispatched int64) {
	_, end := s.log.Bounds()
	return max(0, end-s.log.Flushed()), max(0, end-s.dispatch.Offset.Load())
}

// Sync is rocketstore.Store.Sync.
func (s *Store) Sync() error {
	if s.closed.Load() {
		return mappedfile.ErrClosed
	}
	unrecorded := s.jobs.RecordFinished(context.Background())
	return cmp.Or(s.SyncLog(), unrecorded)
}

// SyncLog makes all written records durable.
func (s *Store) SyncLog() error {
	_, _, err := s.log.Sync()
	return err
}

// Permissions of the files and folders that the store creates.
const (
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750
)

// Now returns the time of the store's clock in ms.
func (s *Store) Now() int64 {
	if s.opts.Now != nil {
		return s.opts.Now()
	}
	return time.Now().UnixMilli()
}

// IsClosed reports whether Close or Abandon has stopped the store.
func (s *Store) IsClosed() bool { return s.closed.Load() }

// IsStaged reports whether a put may wait in the buffer of mappedfile.Staged, where no reader sees it.
func (s *Store) IsStaged() bool { return s.opts.Write == mappedfile.Staged }
