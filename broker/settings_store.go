package broker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
)

// changeStore gives the open store the live settings that differ between two options. A program may have changed other rules.
func (b *Broker) changeStore(ctx context.Context, was, now *Options) error {
	old, next := was.retention(), now.retention()
	rules := b.store.Retention()
	changed := !slices.Equal(old.Hours, next.Hours) || old.MaxAge != next.MaxAge
	rules.MaxAge, rules.Hours = next.MaxAge, next.Hours
	if ratios(&old) != ratios(&next) {
		rules.DiskRatio, rules.ForceRatio, rules.RefuseRatio, changed = next.DiskRatio, next.ForceRatio, next.RefuseRatio, true
	}
	if was.topics != now.topics {
		rules.Topic, changed = next.Topic, true
	}
	if changed {
		if err := b.store.SetRetention(ctx, rules); err != nil {
			return err
		}
	}
	if was.limits() != now.limits() {
		(*assembly.Store)(b.store).SetLimits(ctx, now.limits())
	}
	return nil
}

func ratios(r *rocketstore.Retention) [3]float64 {
	return [...]float64{r.DiskRatio, r.ForceRatio, r.RefuseRatio}
}

// limits returns the limits for the store. As in RocketMQ, a transaction is checked for as long as the log keeps messages.
func (o *Options) limits() assembly.Limits {
	s := &o.Store
	return assembly.Limits{MessageSize: s.MaxMessageSize, Checks: transaction.Limits{Max: s.Checks.Max, MaxAge: cmp.Or(s.Checks.MaxAge, s.Retention.MaxAge)}}
}

// given returns the current options, without the defaults of the store.
func (b *Broker) given() *Options {
	o, rules := *b.live(), b.store.Retention()
	o.Store.Retention.MaxAge, o.Store.Retention.Hours = rules.MaxAge, rules.Hours // see Store.SetRetention
	return &o
}

// inForce returns the current options with the values that the store chose. A follower needs them for its copy.
func (b *Broker) inForce() *Options {
	o, layout, parts := b.given(), b.store.Layout(), (*assembly.Store)(b.store)
	o.HA = o.HA && b.addr != nil // only Start opens the port
	o.NoACL = !o.ACL             // tools expect true or false
	o.tuning.CountInMemory, o.tuning.BytesInMemory = o.forCore().PullLimits(false)
	o.tuning.MaxGRPCDelay = o.forCore().GRPCDelay()
	s := &o.Store
	s.Dialect, s.DelayLevels = layout.Dialect, cmp.Or(s.DelayLevels, layout.DelayLevels)
	s.SegmentSize, s.QueueSegmentSize = layout.SegmentSize, layout.QueueSegmentSize
	s.IndexSlots, s.IndexEntries = layout.IndexSlots, layout.IndexEntries
	s.StateSegmentSize, s.RedoSegmentSize = layout.StateSegmentSize, layout.RedoSegmentSize
	s.MaxMessageSize = cmp.Or(s.MaxMessageSize, b.store.Dialect().MaxMessageSize)
	s.FlushEvery = cmp.Or(s.FlushEvery, time.Duration(b.store.Dialect().AsyncFlushMillis)*time.Millisecond)
	s.Compaction = b.effectiveCompaction(s.Compaction)
	checks := parts.Transactions().CheckOptions()
	s.Checks.Every, s.Checks.MinAge, s.Checks.Max = checks.Every, checks.MinAge, checks.Limits.Max
	rules := b.store.Retention()
	rules.FilesPerRound, rules.Interval = (*retention.Rules)(&rules).Pace()
	o.disk.force, o.disk.refuse, o.keepNamed = rules.ForceRatio, rules.RefuseRatio, true
	forces := rules.ForceRatio > 0 && rules.ForceRatio < 1
	o.disk.asksForce = o.disk.asksForce || forces
	o.disk.keepUnexpired = !o.disk.asksForce
	s.Retention = rules
	return o
}

// effectiveCompaction returns settings that lead to the sizes of the store's files.
func (b *Broker) effectiveCompaction(c rocketstore.Compaction) rocketstore.Compaction {
	c.Every, c.SegmentSize, c.QueueSegmentSize = cmp.Or(c.Every, 15*time.Minute), cmp.Or(c.SegmentSize, 100<<20), cmp.Or(c.QueueSegmentSize, 10<<20)
	have := (*assembly.Store)(b.store).Compactor().Sizes()
	if set, _ := compactlog.SizesFor(c.SegmentSize, c.QueueSegmentSize); set != have {
		c.SegmentSize, c.QueueSegmentSize = have.Log-have.Units, have.Units // an exact multiple is rounded up
	}
	return c
}
