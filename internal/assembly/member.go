package assembly

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// A member changes only as its broker group agrees. It passes its puts, transaction ends, deliveries, deletions and saved tables to
// a [Replicator]. The agreed bytes come back to each member through [Store.AppendRaw], and the progress through statemachine.go.

// Replicator receives every change that a [Member] would otherwise make by itself. Each change returns nil once the group has agreed
// on it and this member has applied it. Package consensus implements it, and also the interfaces BrokerGroup of the packages
// compactor, offsite and peerrepair. The small groups of tests go without those features.
type Replicator interface {
	// Append gives the records their offsets and store time, and fills c.Results. The store has already written their offsets
	// in light queues. Append passes the turn in ctx on as soon as the order of the change is fixed; see package sequencer.
	Append(ctx context.Context, c *Change) error
	// LoadTable fills an empty table with what the group has agreed on.
	LoadTable(t config.Table) error
	// SaveTable replaces a file of config/.
	SaveTable(t config.Table) error
	// ShareOffsets returns nil once any later leader would have the present consumer offsets.
	ShareOffsets() error
	// Expire allows all members to delete the log before a physical offset, once they have a list of kept files.
	Expire(before int64, list *kept.List) error
	// CheckUpgraded returns nil once all members run this release.
	CheckUpgraded() error
}

// Change is a list of records that all members store, or none.
type Change struct {
	// Records holds runs of encoded records, and Ends the position after each run. A run belongs to one queue and must
	// stay in one segment.
	Records []byte
	Ends    []int
	// Delay is the progress of the delay level that delivers the records, or nil.
	Delay *progress.Delay
	// Owed marks a delivery or an acknowledgement. A group that is short of disk should still take some.
	Owed bool
	// Results receives one result for each run.
	Results []commitlog.Result
}

// member is the state that only a [Member] has.
type member struct {
	Replicator
	leading atomic.Bool
	terms   chan func(open context.Context) // run one by one in the background, so that Close waits for them
}

// ErrMember is rocketstore.ErrMember.
var ErrMember = errors.New("the directory belongs to a member of a broker group (" + layout.MemberIdentity +
	"): start it with its peers, or take it out of the group with `storectl members recover`")

// belongsToGroup reports whether a directory is that of a member.
func belongsToGroup(fsys mappedfile.FS) bool {
	exists, _ := safefile.Exists(fsys, layout.MemberIdentity)
	return exists
}

// maxReplicatedRun limits a run or a batch in a group, in bytes, because members exchange it in one piece.
const maxReplicatedRun = 16 << 20

var proposals = sync.Pool{New: func() any { return new(Change) }}

// propose passes a change to the Replicator.
func (m *member) propose(ctx context.Context, c *change.Change) error {
	proposal := proposals.Get().(*Change)
	defer proposals.Put(proposal)
	*proposal = Change{Records: c.Records, Owed: c.Reserve != reserve.None, Ends: proposal.Ends[:0], Results: proposal.Results[:0]}
	for _, run := range c.Runs {
		proposal.Ends = append(proposal.Ends, run.To)
	}
	if c.Delay.Level > 0 {
		proposal.Delay = new(c.Delay)
	}
	if err := m.Append(ctx, proposal); err != nil {
		return err
	}
	for _, at := range proposal.Results {
		c.Stored(at)
	}
	return nil
}

// ShareOffsets returns nil once any later leader would have the present consumer offsets.
func (s *Store) ShareOffsets() error {
	if !s.Mode().isMember() {
		return nil
	}
	return s.member.ShareOffsets()
}

// allowExpiry returns nil once the log before a physical offset may be deleted.
func (s *Store) allowExpiry(before int64, list *kept.List) error {
	if !s.Mode().isMember() {
		return nil
	}
	if err := s.member.Expire(before, list); err != nil {
		return err
	}
	return s.compactor.Secure(context.Background(), service.Deletion{Before: before}) // the group may have agreed on a compacted topic first
}

// CheckUpgraded returns nil if the store may write what the previous release would misread. Call it before each such write. In a
// group whose upgrade is unfinished, the error names the members and matches errors.ErrUnsupported. After nil it never fails again.
func (s *Store) CheckUpgraded() error {
	if s.Mode() != Member {
		return nil
	}
	return s.member.CheckUpgraded()
}

// membership returns nil unless a group decides which topics are compacted.
func (s *Store) membership() *compactor.Membership {
	if group, ok := s.opts.Group.(compactor.BrokerGroup); ok {
		return group.Membership()
	}
	return nil
}

// brokerGroup returns nil unless a group keeps the identity of the store.
func (s *Store) brokerGroup() offsite.BrokerGroup {
	group, _ := s.opts.Group.(offsite.BrokerGroup)
	return group
}

// startMember starts the goroutine that runs the terms.
func (s *Store) startMember(ctx context.Context) {
	if group, ok := s.opts.Group.(peerrepair.BrokerGroup); ok {
		s.reader.RepairFrom(reader.Repairs{BrokerGroup: group, RunTask: s.dispatch.RunTask, Deleting: s.retention.Held, Logger: s.opts.Logger})
	}
	s.background.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case term := <-s.member.terms:
				term(ctx)
			}
		}
	})
}

// Lead lets a member deliver delayed messages, check transactions and apply retention until ctx ends. Call [Store.Restore] first,
// before the Replicator accepts changes.
func (s *Store) Lead(ctx context.Context) {
	ended := make(chan struct{})
	term := func(open context.Context) {
		defer close(ended)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(open, cancel)()
		s.member.leading.Store(true)
		s.groups.Restart()
		defer s.groups.Restart()
		defer s.member.leading.Store(false)
		s.services.lead(ctx)
		<-ctx.Done()
	}
	select {
	case s.member.terms <- term:
		<-ended
	case <-ctx.Done():
	}
	<-ctx.Done()
}
