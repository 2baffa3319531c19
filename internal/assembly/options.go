package assembly

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Options are rocketstore.Options, which explains them, in the types of the parts.
type Options struct {
	Wiring

	Mode                     Mode // the mode to open in; see [ModeOf]
	FS                       mappedfile.FS
	LogDirs, ReadOnlyLogDirs []string
	TieredDir                string
	LockWait                 time.Duration

	Dialect                           string
	Transactions                      Engine
	SegmentSize, QueueSegmentSize     int64
	StateSegmentSize, RedoSegmentSize int64
	IndexSlots, IndexEntries          int32
	NoIndex, NoSeal, RecordCRC        bool
	MaxMessageSize                    int32
	StoreHost                         message.Host
	DelayLevels                       string

	Sync                                     commitlog.SyncPolicy
	Write                                    mappedfile.WriteMode
	SyncTimeout, FlushEvery, CheckpointEvery time.Duration
	Sparse                                   bool
	MaxMapped                                int

	DedupWindow         time.Duration
	Checks              transaction.CheckOptions
	Queued              func(derive.Placement)
	Tables              []config.Table
	ConsumerOffsetsFile string
	Retention           retention.Rules
	Backup              offsite.Plug
	Compaction          Compaction
	Recovery            recovery.Options
	Now                 func() int64
	Logger              *slog.Logger
}

// Wiring holds the options that only this module's replication and tools set.
type Wiring struct {
	// Group makes the store a [Member]. It then ignores Sync, because the group makes changes durable.
	Group Replicator
	// Guest says that the caller is a tool, and not the store's program. The store then keeps and applies the rules that the
	// program has recorded in its marker, whatever the options leave out.
	Guest bool
	// NoFirstKeptFile is Retention.NoKeptFiles while the store has no kept file, because RocketMQ may own it. The marker does not record it.
	NoFirstKeptFile bool
	// Restores marks the opening that completes a restore. It serves nobody, so it needs no tiered storage.
	Restores bool
	// Draft receives all changes instead of the store's directory, and shows its files. A repair tries its recovery there.
	Draft mappedfile.FS
	// LostHalves says that messages of the half topic or the op topic are lost, although recovery finds no trace of that.
	LostHalves bool
}

// Compaction is rocketstore.Compaction.
type Compaction struct {
	Every, KeepDeletions          time.Duration
	SegmentSize, QueueSegmentSize int64
}

func (o *Options) withDefaults() (Options, error) {
	c := *o
	if c.StoreHost.IsZero() {
		c.StoreHost = message.HostFrom(netip.MustParseAddrPort("127.0.0.1:10911"))
	}
	c.CheckpointEvery = cmp.Or(c.CheckpointEvery, time.Minute)
	c.Sync = c.Sync.On(c.FS, c.Write)
	if c.Sync == commitlog.SyncGroup && c.Write == mappedfile.Mapped {
		c.Write = mappedfile.Pwrite
	}
	c.MaxMapped = cmp.Or(c.MaxMapped, 24576)
	c.Logger = badnews.Or(c.Logger)
	c.Recovery.Logger = cmp.Or(c.Recovery.Logger, c.Logger)
	rules, errs := c.Retention.WithDefaults()
	if c.FS != nil && len(c.LogDirs)+len(c.ReadOnlyLogDirs) > 0 {
		errs = append(errs, errors.New("rocketstore: LogDirs need a directory, not an FS"))
	}
	if c.Backup != nil && c.Mode.OnlyReads() {
		errs = append(errs, errors.New("rocketstore: Backup needs a store that is not ReadOnly; use its method Upload or Follow"))
	}
	if c.Group != nil && c.Mode.OnlyReads() {
		errs = append(errs, errors.New("rocketstore: a member of a group cannot be ReadOnly; open its directory alone to read it"))
	}
	if f := c.ConsumerOffsetsFile; f != "" && f != config.ConsumerOffsetsFile && f != config.LMQOffsetsFile {
		errs = append(errs, fmt.Errorf("rocketstore: ConsumerOffsetsFile is %q, want %s or %s", f, config.ConsumerOffsetsFile, config.LMQOffsetsFile))
	}
	if _, err := c.Compaction.sizes(); err != nil {
		errs = append(errs, fmt.Errorf("rocketstore: %w", compactor.WrongSizes(err)))
	}
	c.Retention = rules
	errs = append(errs, c.checkNumbers()...)
	if c.Group != nil {
		c.Mode, c.Sync, c.Write = Member, commitlog.SyncInterval, mappedfile.Pwrite
		if o.Mode.Holds() {
			c.Mode = HeldMember
		}
	}
	return c, remedy.WrongOptions(errors.Join(errs...))
}

// checkNumbers refuses negative amounts, and numbers that are none of their type's constants.
func (o *Options) checkNumbers() (errs []error) {
	for _, s := range []struct {
		name  string
		value int64
	}{
		{"SegmentSize", o.SegmentSize},
		{"QueueSegmentSize", o.QueueSegmentSize},
		{"IndexSlots", int64(o.IndexSlots)},
		{"IndexEntries", int64(o.IndexEntries)},
		{"StateSegmentSize", o.StateSegmentSize},
		{"RedoSegmentSize", o.RedoSegmentSize},
		{"MaxMessageSize", int64(o.MaxMessageSize)},
		{"MaxMapped", int64(o.MaxMapped)},
		{"DedupWindow", int64(o.DedupWindow)},
		{"Compaction.Every", int64(o.Compaction.Every)},
		{"LockWait", int64(o.LockWait)},
		{"SyncTimeout", int64(o.SyncTimeout)},
		{"FlushEvery", int64(o.FlushEvery)},
		{"CheckpointEvery", int64(o.CheckpointEvery)},
		{"Checks.Every", int64(o.Checks.Every)},
		{"Checks.MinAge", int64(o.Checks.MinAge)},
		{"Checks.MaxAge", int64(o.Checks.Limits.MaxAge)},
		{"Checks.InFlight", int64(o.Checks.InFlight)},
	} {
		if s.value < 0 {
			errs = append(errs, remedy.Errorf("rocketstore: %v is %d, want 0 or more", remedy.Option(s.name), s.value))
		}
	}
	for _, s := range []struct {
		name        remedy.Option
		value, last int
	}{
		{"Transactions", int(o.Transactions), int(HalfTopic)},
		{"Sync", int(o.Sync), int(commitlog.SyncInterval)},
		{"Write", int(o.Write), int(mappedfile.Staged)},
		{"Recovery.OnDamage", int(o.Recovery.OnDamage), int(recovery.Skip)},
	} {
		if s.value < 0 || s.value > s.last {
			errs = append(errs, remedy.Errorf("rocketstore: %v is %d, want one of its type's constants", s.name, s.value))
		}
	}
	return errs
}
