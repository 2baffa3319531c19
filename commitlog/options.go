package commitlog

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// SyncPolicy selects when an append is acknowledged.
type SyncPolicy int

// The policies.
const (
	// SyncGroup acknowledges once the record is durable. Concurrent appends share a sync. Java: SYNC_FLUSH.
	SyncGroup SyncPolicy = iota
	// SyncInterval acknowledges at once and syncs in the background; a power cut may lose the last FlushEvery. Java: ASYNC_FLUSH.
	SyncInterval
)

// On returns the policy that holds on a file system. A sync cannot save the files of a [memfs.FS], so nothing waits for one there.
// With [mappedfile.Staged] an append still waits, because its sync also makes it readable.
func (p SyncPolicy) On(fsys mappedfile.FS, write mappedfile.WriteMode) SyncPolicy {
	if _, inMemory := fsys.(*memfs.FS); inMemory && p == SyncGroup && write != mappedfile.Staged {
		return SyncInterval
	}
	return p
}

// NoTimeout as [Options].SyncTimeout lets an append wait as long as its sync takes. A lone writer whose context cannot end
// then does the sync itself, which is faster on a fast disk.
const NoTimeout time.Duration = math.MaxInt64

// Options configure a [Log]. The zero value, and nil, mean the defaults below.
type Options struct {
	// SegmentSize is the length in bytes of every segment file, at least 4096. It is part of the store's shape: all
	// files of one directory share it. Default 1 GiB. Java: mapedFileSizeCommitLog.
	SegmentSize int64
	// ReadOnly opens for reading: nothing is created or changed.
	ReadOnly bool
	// Sync selects when an append is acknowledged. Default SyncGroup.
	Sync SyncPolicy
	// FlushEvery is the period of the background sync. Default 500 ms. Java: flushIntervalCommitLog.
	FlushEvery time.Duration
	// FlushPages is how many 4096-byte pages must be dirty for the background sync. Default 4. Java: flushCommitLogLeastPages.
	FlushPages int
	// FlushThorough is the interval at which the background sync ignores FlushPages. Default 10 s.
	FlushThorough time.Duration
	// SyncTimeout limits how long an append waits under SyncGroup. Default 5 s; see also [NoTimeout]. Java: syncFlushTimeout.
	SyncTimeout time.Duration
	// Write selects how bytes reach the file. Default mappedfile.Mapped. With mappedfile.Pwrite and SyncGroup, waiting
	// appends share one write just before their sync and become readable then.
	Write mappedfile.WriteMode
	// Populate is the number of bytes past the end that are faulted in ahead of time. Default 0: none.
	Populate int64
	// ZeroAhead is the number of bytes past the end that are zeroed ahead of time. Default 0: none.
	ZeroAhead int64
	// Sparse reserves blocks only just before they are written. Default: as mappedfile.ReserveGrowing does.
	Sparse bool
	// NoAhead disables creating the next segment in the background.
	NoAhead bool
	// NoSeal makes [Log.Put] write no [Seal].
	NoSeal bool
	// Now is the store's clock, milliseconds since 1970 UTC. Default: the system's.
	Now func() int64
	// Budget limits mapped segments; it may be shared with other structures. Default: no limit.
	Budget *mappedfile.Budget
	// Logger receives flush failures, never a line per message. Default: discard.
	Logger *slog.Logger
}

// MinSegmentSize is the smallest allowed segment, in bytes.
const MinSegmentSize = mappedfile.PageSize

func (o *Options) withDefaults() (Options, error) {
	c := *cmp.Or(o, new(Options))
	c.SegmentSize = cmp.Or(c.SegmentSize, 1<<30)
	c.FlushEvery = cmp.Or(c.FlushEvery, 500*time.Millisecond)
	c.FlushPages = cmp.Or(c.FlushPages, 4)
	c.FlushThorough = cmp.Or(c.FlushThorough, 10*time.Second)
	c.SyncTimeout = cmp.Or(c.SyncTimeout, 5*time.Second)
	if c.Now == nil {
		c.Now = new(clock).now // guarded by appendMu
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	var errs []error
	if c.SegmentSize < MinSegmentSize {
		errs = append(errs, remedy.Errorf("commitlog: %v %d: must be at least %d", remedy.Option("SegmentSize"), c.SegmentSize, MinSegmentSize))
	}
	if c.FlushEvery < 0 || c.FlushPages < 0 || c.FlushThorough < 0 || c.SyncTimeout < 0 {
		errs = append(errs, errors.New("commitlog: a flush option is negative"))
	}
	return c, remedy.WrongOptions(errors.Join(errs...))
}
