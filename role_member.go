package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// memberRole passes changes to a broker group. The agreed records and progress come back through the [StateMachine].
type memberRole struct {
	store      *Store
	replicator Replicator
	leading    atomic.Bool
	terms      chan func(open context.Context) // run one by one in the background, so that Close waits for them
}

// maxReplicatedRun limits a run or a batch in a group, in bytes, because members exchange it in one piece.
const maxReplicatedRun = 16 << 20

var proposals = sync.Pool{New: func() any { return new(Change) }}

// propose passes a change to the Replicator, in its public form.
func (r *memberRole) propose(ctx context.Context, c *change.Change) error {
	proposal := proposals.Get().(*Change)
	defer proposals.Put(proposal)
	*proposal = Change{Records: c.Records, Owed: c.Reserve != reserve.None, Ends: proposal.Ends[:0], Results: proposal.Results[:0]}
	for _, run := range c.Runs {
		proposal.Ends = append(proposal.Ends, run.To)
	}
	if c.Delay.Level > 0 {
		proposal.Delay = new(DelayProgress(c.Delay))
	}
	if err := r.append(ctx, proposal); err != nil {
		return err
	}
	for _, at := range proposal.Results {
		c.Stored(at)
	}
	return nil
}

// orderedReplicator passes the turn in ctx on as soon as the order of a change is fixed; see package sequencer.
type orderedReplicator interface {
	AppendInOrder(ctx context.Context, c *Change) error
}

func (r *memberRole) append(ctx context.Context, c *Change) error {
	if group, ok := r.replicator.(orderedReplicator); ok {
		return group.AppendInOrder(ctx, c)
	}
	return r.replicator.Append(c)
}

// waitDurable need not sync: the log holds only what a majority has on its disks.
func (r *memberRole) waitDurable(_ context.Context, offset int64) error {
	if _, end := r.store.log.Bounds(); offset < 0 || offset >= end {
		return fmt.Errorf("%w: the log of this member ends at %d", mappedfile.ErrOutOfRange, end)
	}
	return nil
}

func (r *memberRole) saveTable(t config.Table) error { return r.replicator.SaveTable(t) }

func (r *memberRole) sharesTables() bool { return true }

func (r *memberRole) leads() bool { return r.leading.Load() }

func (r *memberRole) checkDir(mappedfile.FS) error { return nil }

func (r *memberRole) choosesSizes() bool { return false }

func (r *memberRole) allowExpiry(before int64) error {
	if err := r.replicator.Expire(before); err != nil {
		return err
	}
	return r.store.compactor.Secure(context.Background(), service.Deletion{Before: before}) // the group may have agreed on a compacted topic first
}

func (r *memberRole) membership() *compactor.Membership {
	if group, ok := r.replicator.(compactor.BrokerGroup); ok {
		return group.Membership()
	}
	return nil
}

func (r *memberRole) brokerGroup() offsite.BrokerGroup {
	group, _ := r.replicator.(offsite.BrokerGroup)
	return group
}

func (r *memberRole) loadTable(t config.Table) error {
	if group, ok := r.replicator.(interface{ LoadTable(t config.Table) error }); ok {
		return group.LoadTable(t)
	}
	return fmt.Errorf("%w: this Replicator does not share compacted topics; use package replicated", errors.ErrUnsupported)
}

func (r *memberRole) shareOffsets() error {
	if group, ok := r.replicator.(interface{ ShareOffsets() error }); ok {
		return group.ShareOffsets()
	}
	return nil
}

func (r *memberRole) configure(w *write.Writer) {
	w.Encoder.MaxRun, w.Encoder.MaxBatch = min(r.store.shape.segment-commitlog.BlankSize, maxReplicatedRun), maxReplicatedRun
	w.Propose = r.propose
}

func (r *memberRole) start(ctx context.Context) {
	s := r.store
	if group, ok := r.replicator.(peerrepair.BrokerGroup); ok {
		s.reader.RepairFrom(reader.Repairs{BrokerGroup: group, RunJob: s.dispatch.RunJob, Deleting: s.retention.Held, Logger: s.opts.Logger})
	}
	s.background.Go(func() { s.progress.SaveChanges(ctx, s.saveProgress, s.opts.Logger) })
	s.background.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case term := <-r.terms:
				term(ctx)
			}
		}
	})
}

// lead runs one term, until ctx ends or the store closes.
func (r *memberRole) lead(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan struct{})
	term := func(open context.Context) {
		defer close(ended)
		defer context.AfterFunc(open, cancel)()
		r.leading.Store(true)
		r.store.groups.Restart()
		defer r.store.groups.Restart()
		defer r.leading.Store(false)
		r.store.services.lead(ctx)
		<-ctx.Done()
	}
	select {
	case r.terms <- term:
		<-ended
	case <-ctx.Done():
	}
}
