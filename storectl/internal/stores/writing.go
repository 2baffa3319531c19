package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// Writing holds the store options that the writing verbs share.
type Writing struct {
	Options rocketstore.Options
}

// AddTo adds the flags that configure a new store. For an existing store they must match its files.
func (w *Writing) AddTo(cmd *cobra.Command) {
	flags.AddLogDirs(cmd, &w.Options.LogDirs)
	f := cmd.Flags()
	f.Int64Var(&w.Options.SegmentSize, "segment-size", 0, "size of a commit log segment in bytes")
	f.Int64Var(&w.Options.QueueSegmentSize, "queue-segment-size", 0, "size of a consume queue segment in bytes")
	f.Int64Var(&w.Options.StateSegmentSize, "state-segment-size", 0, "size of a transaction state table segment in bytes (3.1)")
	f.Int64Var(&w.Options.RedoSegmentSize, "redo-segment-size", 0, "size of a transaction redo log segment in bytes (3.1)")
	f.Int32Var(&w.Options.IndexSlots, "index-slots", 0, "slots of an index file")
	f.Int32Var(&w.Options.IndexEntries, "index-entries", 0, "entries of an index file")
	f.Int32Var(&w.Options.MaxMessageSize, "max-message-size", 0, "maximum size of a new message in bytes")
	f.StringVar(&w.Options.Recovery.DelayLevels, "delay-levels", "", "the broker's messageDelayLevel (default: detected from the store)")
	f.StringVar(&w.Options.Dialect, "dialect", "", "3.1, 4.9 or 5.3 (default: detected from the store, or 4.9 for a new one)")
}

// CheckUnused returns an error if the store belongs to a replicated broker, or if another process writes to it.
func CheckUnused(a *cli.App, dir string, o *rocketstore.Options) error {
	if consensus.IsMember(dir) {
		return fmt.Errorf("%s belongs to a member of a replicated broker, and only \"storectl broker --peers\" may write to it\n"+
			"to repair a member, start it on an empty directory; if most members are lost, see \"storectl help members recover\"", dir)
	}
	return CheckNoWriter(a, dir, o)
}

// CheckNoWriter returns an error if another process writes to the store. It prints a hint if it cannot be sure.
func CheckNoWriter(a *cli.App, dir string, o *rocketstore.Options) error {
	logs, err := logdirs.List(dir, o.LogDirs, o.ReadOnlyLogDirs)
	if err != nil {
		return err
	}
	sure, err := repair.CheckUnused(dir, logs...)
	if err == nil && !sure {
		a.Remark(dir + ": cannot inspect other users' processes; make sure that none of them has this store open")
	}
	return err
}

// Open opens a store and shows the progress of recovery. It refuses to write to a store that is in use. It never gives a store its
// first kept file, because RocketMQ would then refuse to start.
func Open(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options) (*rocketstore.Store, error) {
	if !o.ReadOnly {
		if err := CheckUnused(a, dir, o); err != nil {
			return nil, err
		}
	}
	s, err := OpenAsGuest(ctx, a, dir, o)
	if err == nil {
		warnOfOpened(a, s.Report(), o.ReadOnly)
	}
	return s, err
}

// OpenAsGuest is [Open] for a verb that knows the store to be unused, and reports the warnings itself.
func OpenAsGuest(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options) (*rocketstore.Store, error) {
	o.Wiring.Guest, o.Wiring.NoFirstKeptFile = true, true
	o.TieredDir = cmp.Or(o.TieredDir, a.Tiered)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler)) // the verbs report in their own words
	bar := cli.WatchRecovery(a, o)
	defer bar.Clear()
	return rocketstore.OpenContext(ctx, dir, o)
}

// AddChoices adds the flags that override a refusal to open a store.
func (w *Writing) AddChoices(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var((*onDamage)(&w.Options.Recovery.OnDamage), "on-damage",
		"what to do about damage inside the log: skip (keep the later records), cut-and-keep (end the log there) or refuse")
	f.StringSliceVar(&w.Options.Recovery.Undelete, "undelete", nil, "rebuild the queues of these topics, which RocketMQ has deleted")
	f.BoolVar(&w.Options.Recovery.StartAnew, "start-anew", false, "go on without a log that is lost; discard the remaining queues, index and transactions")
}

// onDamage is the value of --on-damage.
type onDamage recovery.OnDamage

func onDamageNames() []string { return []string{"refuse", "cut-and-keep", "skip"} }

// String implements pflag.Value.
func (o *onDamage) String() string { return onDamageNames()[*o] }

// Type implements pflag.Value.
func (o *onDamage) Type() string { return "choice" }

// Set implements pflag.Value.
func (o *onDamage) Set(s string) error {
	i := slices.Index(onDamageNames(), s)
	if i < 0 {
		return errors.New("must be skip, cut-and-keep or refuse")
	}
	*o = onDamage(i)
	return nil
}

// IsRefusal reports whether opening failed because of the store's content.
func IsRefusal(err error) bool {
	if _, refused := errors.AsType[*recovery.RefusedError](err); refused {
		return true
	}
	_, _, hasPlace := cli.PlaceOf(err)
	badContent := hasPlace || errors.Is(err, mappedfile.ErrCorrupt)
	return badContent && !errors.Is(err, fs.ErrPermission)
}
