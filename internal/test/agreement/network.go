package agreement

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/replica"
)

// patience ends a wait for a peer that will never be ready.
const patience = 3 * time.Minute

// follow makes a live copy. The protocol carries only the log, so the copy begins with a snapshot if the log lacks something.
func (x *trial) follow() *home { return x.followFrom(x.outlivesLog(x.Files)) }

func (x *trial) followFrom(snapshot bool) *home {
	to := &home{memory: memfs.New()}
	if snapshot {
		to = x.snapshotClosed()
	}
	check(x.catchUp(x.inMemory(), to))
	return to
}

// outlivesLog reports whether retention may have deleted the records of compacted keys, of values, of a light queue or of a deleted topic.
// A cut may also have taken all messages of such a topic's queue.
func (x *trial) outlivesLog(files fs.FS) bool {
	d := must(read.Open(files))
	segments, _, err := d.Segments(report)
	check(err)
	start := segments[0].Start
	known := must(removal.ReadCatalog(x.ctx, d, report))
	for e := range known.Values("") {
		if e.At < start {
			return true
		}
	}
	gaps, _, err := ownfile.LoadIdleQueues(mappedfile.IOFS(files))
	check(err)
	if slices.ContainsFunc(x.Queues, func(q names.Queue) bool {
		unlisted := known.DeletedAt(q.Topic) > 0 || names.IsLight(q.Topic) // no request names it to a copy
		return unlisted && (start > 0 || gaps[ownfile.IdleKey(q.Topic, q.ID)] > 0 && !x.hasRecordOf(d, q))
	}) {
		return true
	}
	_, err = fs.Stat(files, compactlog.LogRoot)
	return start > 0 && err == nil
}

func (x *trial) hasRecordOf(d *read.Dir, q names.Queue) bool {
	for r, err := range d.Log(x.ctx, read.LogRange{}, report) {
		check(err)
		if r.SysFlag.Queued() && string(r.Topic) == q.Topic && r.QueueID == q.ID {
			return true
		}
	}
	return false
}

// catchUp starts a broker on a store, and follows it.
func (x *trial) catchUp(master, follower *home) error {
	x.listQueues(master)
	addr := netip.MustParseAddrPort(testport.Addr(x.t))
	b := must(broker.Start(x.ctx, &broker.Options{
		Dir: "master", Name: "master", BindAddress: addr.Addr().String(), Port: int(addr.Port()), HA: true,
		Store: *x.held(master), NoTransactionChecks: true,
	}))
	defer func() { check(b.Shutdown(x.ctx)) }()
	ctx, cancel := context.WithTimeout(x.ctx, patience)
	defer cancel()
	return (&replica.Copy{Master: b.Addr(), Dir: follower.dir, Store: *x.held(follower), UntilCaughtUp: true}).Run(ctx)
}

// listQueues completes a table of topics that a program has written. A copy can only ask for the queues that its master names.
// Without such a table, the broker lists them by itself.
func (x *trial) listQueues(h *home) {
	var topics config.Topics
	must(config.Load(h.memory, &topics))
	if topics.Table.Len() == 0 || names.PartialTable(topics.Table.Get) {
		return
	}
	for _, q := range x.queues() {
		t, listed := topics.Table.Get(q.Topic)
		if !listed {
			t = config.NewTopic(q.Topic)
			topics.Table.Set(q.Topic, t)
		}
		t.ReadQueues = max(t.ReadQueues, q.ID+1)
	}
	check(config.Save(h.memory, &topics))
}

// followerTruncates steps back as the comment of package replica advises.
func (x *trial) followerTruncates() *home { return x.stepBack(x.truncateAt) }

// followerRepairs steps back as follow --cut-back does.
func (x *trial) followerRepairs() *home {
	return x.stepBack(func(h *home, at int64) *home { return x.repairAt(h, at, true) })
}

// stepBack lets the master of a live copy lose its tail. The copy finds the last common record, and cuts its log there.
func (x *trial) stepBack(cut func(h *home, at int64) *home) *home {
	master := x.truncate()
	if master == nil {
		return nil
	}
	follower := x.followFrom(x.outlivesLog(x.Files) || x.outlivesLog(master.files())) // a copy cannot return to a value that it never had
	err := x.catchUp(master, follower)
	diverged, _ := errors.AsType[*replica.DivergedError](err)
	if diverged == nil || diverged.Common == nil {
		failf("the copy finds no common record with a master that has lost its tail: %v", err)
	}
	return cut(follower, diverged.Common.PhysicalOffset+int64(diverged.Common.Size))
}

// join founds a broker group with the store, and returns a member that has joined it as a lone store.
func (x *trial) join() *home {
	joiner := x.newDir()
	x.runGroup(x.onDisk(), joiner)
	must(consensus.Recover(x.ctx, joiner.dir, &consensus.RecoverOptions{Plain: true, Store: *x.held(joiner)}))
	return joiner
}

// runGroup runs members until the new one votes and has the whole log.
func (x *trial) runGroup(founder, joiner *home) {
	peers := []string{testport.Addr(x.t), testport.Addr(x.t)}
	ended, end := context.WithCancel(x.ctx)
	end()
	var members []*consensus.Member
	defer func() {
		for _, m := range slices.Backward(members) {
			_ = m.Close(ended) // the leader goes last, so it hands nothing over; opening the directory shows any harm
			<-m.Done()
		}
	}()
	for i, h := range []*home{founder, joiner} {
		members = append(members, must(consensus.Start(x.ctx, &consensus.Options{
			Dir: h.dir, Name: "agreement", Peers: peers, Self: peers[i], ElectionTimeout: 100 * time.Millisecond, Store: *x.held(h),
		})))
	}
	for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		check(errors.Join(members[0].Err(), members[1].Err()))
		first, second := members[0].Status(), members[1].Status()
		if second.Voter && second.LogEnd >= first.LogEnd && second.Problem() == "" {
			return
		}
		if time.Since(began) > patience {
			failf("the new member does not catch up: %+v", second)
		}
	}
}
