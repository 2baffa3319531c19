package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
)

const (
	// fullEntry is the size in bytes at which an entry takes no further changes.
	fullEntry = 1 << 20
	// maxUnderWay limits the entries that raft has taken and not applied yet. With several, the leader writes one while the
	// followers write the one before. More would only split the same changes among more syncs.
	maxUnderWay = 2
	// maxWaiting limits the proposals whose order is fixed before an entry takes them.
	maxWaiting = 4096
	// maxTable limits a table, in bytes, so that its entry stays below the 64 MiB of raft-wal.
	maxTable = 40 << 20
)

// replicator passes the store's changes to the current term.
type replicator struct{ member *Member }

// Append proposes a change. ctx may hold a turn of package sequencer, and its end has no effect.
func (r replicator) Append(ctx context.Context, c *assembly.Change) error {
	if c.Delay == nil {
		return r.propose(ctx, c, nil)
	}
	return r.propose(ctx, c, &edit{Delay: c.Delay})
}

func (r replicator) Expire(before int64, list *kept.List) error {
	return r.propose(context.Background(), nil, &edit{Start: before, Kept: keptListOf(list)})
}

// ShareOffsets replicates the consumer offsets now.
func (r replicator) ShareOffsets() error {
	t := r.member.term.Load()
	if t == nil {
		return ErrNotLeader
	}
	err := t.replicateOffsets()
	if err == nil && r.member.term.Load() != t { // the end of the term may have taken the offsets back first
		return ErrNotLeader
	}
	return err
}

func (r replicator) SaveTable(t config.Table) error {
	text, err := config.Text(t)
	if err != nil {
		return err
	}
	if len(text) > maxTable {
		return fmt.Errorf("%s was not changed: %w: %d bytes, the limit in a group is %d", t.File(), config.ErrTooLarge, len(text), maxTable)
	}
	agreed := r.member.Table(t.File())
	if t := r.member.term.Load(); bytes.Equal(text, agreed) && t != nil && !t.proposer.failed.Load() {
		return nil
	}
	e := &edit{Tables: map[string][]byte{t.File(): text}}
	if err := r.member.addSizes(e); err != nil {
		return err
	}
	return r.propose(context.Background(), nil, e)
}

func (r replicator) propose(ctx context.Context, c *assembly.Change, e *edit) error {
	t := r.member.term.Load()
	if t == nil || !t.serving.Load() {
		return ErrNotLeader
	}
	if err := t.noRoom.Load(); err != nil && c != nil && !onlyRemoves(c) && !t.affords(c) {
		return *err
	}
	if c != nil && isBatch(c) {
		return t.proposeBatch(c, e)
	}
	return t.proposer.proposeInOrder(ctx, c, e)
}

// proposal is a change that waits for the group. Either part may be nil.
type proposal struct {
	change *assembly.Change
	edit   *edit
	done   chan error
}

// proposer turns proposals into entries. What arrives while maxUnderWay entries are under way shares the next entry and its syncs.
//
// Each entry names the place at which it continues the log. So after one with records has failed, members refuse the later ones.
type proposer struct {
	term      *Term
	waiting   chan *proposal // in the order of the log; what is left at the end is never sent
	ended     chan struct{}
	failed    atomic.Bool // an entry has failed, and may yet change the state
	proposals sync.Pool

	underWay chan struct{}  // one token for each entry under way
	results  sync.WaitGroup // the goroutines that wait for those entries

	// Only run uses these.
	entry entry
	next  queueOffsets
	time  int64
	now   func() int64
}

func newProposer(t *Term, s *state) *proposer {
	p := &proposer{
		term: t, waiting: make(chan *proposal, maxWaiting), ended: make(chan struct{}), underWay: make(chan struct{}, maxUnderWay),
		entry: entry{term: t.number, place: s.End}, next: s.Next, time: s.Time, now: t.member.opts.Store.Now,
	}
	if p.now == nil {
		p.now = func() int64 { return time.Now().UnixMilli() }
	}
	p.proposals.New = func() any { return &proposal{done: make(chan error, 1)} }
	return p
}

// propose returns once the change is applied or the term has ended.
func (p *proposer) propose(c *assembly.Change, e *edit) error {
	return p.proposeInOrder(context.Background(), c, e)
}

// proposeInOrder passes the turn in ctx on once no later proposal can overtake this one.
func (p *proposer) proposeInOrder(ctx context.Context, c *assembly.Change, e *edit) error {
	w := p.proposals.Get().(*proposal)
	defer p.proposals.Put(w)
	w.change, w.edit = c, e
	select {
	case p.waiting <- w:
		sequencer.Pass(ctx)
	case <-p.ended:
	}
	select {
	case err := <-w.done:
		return err
	case <-p.ended:
		if len(w.done) > 0 { // each proposal that run has taken has its result by now
			return <-w.done
		}
		return ErrNotLeader
	}
}

// run sends entries until one fails or ctx ends. It returns once all of them have their results.
func (p *proposer) run(ctx context.Context) {
	defer close(p.ended)
	defer p.results.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case p.underWay <- struct{}{}:
		}
		select {
		case <-ctx.Done():
			return
		case first := <-p.waiting:
			if p.failed.Load() {
				first.done <- ErrNotLeader
				return
			}
			batch := p.gather(nil, first)
			result := p.send()
			p.results.Go(func() {
				if p.finish(batch, result()) != nil {
					stop()
				}
			})
		}
	}
}

// finish passes the result of an entry to its proposals, and returns it.
func (p *proposer) finish(batch []*proposal, err error) error {
	if err != nil {
		p.failed.Store(true)
	}
	for _, w := range batch {
		w.done <- err
	}
	<-p.underWay
	return err
}

// gather fills the entry with w and the proposals that wait after it. An edit may be large, so it ends the entry.
func (p *proposer) gather(batch []*proposal, w *proposal) []*proposal {
	p.time = max(p.time, p.now())
	for {
		batch = append(batch, w)
		if w.change != nil {
			p.place(w.change)
		}
		p.entry.edit = w.edit
		if w.edit != nil || len(p.entry.log) >= fullEntry {
			return batch
		}
		select {
		case w = <-p.waiting:
		default:
			return batch
		}
	}
}

// place adds the records of a change to the entry, with their offsets and store time.
func (p *proposer) place(c *assembly.Change) {
	e, from := &p.entry, 0
	for _, to := range c.Ends {
		run := c.Records[from:to]
		first, err := commitlog.Decode(run)
		if err != nil {
			panic("consensus: the store encoded an invalid record: " + err.Error())
		}
		queues, id := p.next.sequenceOf(&first)
		offset := first.QueueOffset
		if queues != nil {
			offset = queues[id]
		}
		var res commitlog.Result
		e.log, res = commitlog.AppendPlaced(e.log, run, e.place+int64(len(e.log)), p.term.member.identity.Layout.SegmentSize, p.time, offset)
		if queues != nil {
			queues[id] += int64(res.Records)
		}
		p.next.countClaims(&first)
		if res.Records > 1 {
			visitRecords(run[first.Size:], func(r commitlog.Record) { p.next.countClaims(&r) })
		}
		c.Results, from = append(c.Results, res), to
	}
}

// send passes the entry to raft, and begins the next entry. The result waits until the entry is applied.
func (p *proposer) send() (result func() error) {
	e := &p.entry
	data := e.encode()
	e.place, e.log = e.place+int64(len(e.log)), e.log[:0]
	var future raft.ApplyFuture
	refused := p.term.await(func() error {
		future = p.term.raft.Apply(data, 0)
		return nil
	})
	return func() error {
		if refused != nil {
			return outcomeOf(refused)
		}
		return outcomeOf(p.term.await(func() error {
			err := future.Error()
			if err == nil {
				err, _ = future.Response().(error)
			}
			return err
		}))
	}
}

// outcomeOf turns the error of an entry into that of its proposals.
func outcomeOf(err error) error {
	if err == nil || errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, errMisplaced) {
		return notLeader(err)
	}
	return fmt.Errorf("%w; %w", notLeader(err), ErrUnknownOutcome)
}
