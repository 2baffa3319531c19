package consensus

import (
	"cmp"
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/consensus/stall"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The kinds of work that need the disk, as [Status].Stuck names them.
const (
	workLog      = "writing raft's log"
	workRead     = "reading raft's log"
	workVotes    = "writing raft's votes"
	workApply    = "writing the commit log"
	workSync     = "syncing the commit log"
	workDispatch = "writing the queues"
	workProbe    = "a test write"
)

// health is what a member knows about its own fitness.
type health struct {
	log, read, votes, apply, probe stall.Calls

	usage    stall.Latest[mappedfile.Usage]
	report   atomic.Pointer[stall.Report]
	yielding atomic.Bool   // it is stuck, and the others can do without it
	resigned atomic.Uint64 // the last term that it gave up
	target   atomic.Pointer[target]
}

// patience is how long a member may be stuck, behind or out of reach before that counts.
func (m *Member) patience() time.Duration {
	return cmp.Or(m.opts.patience, max(3*time.Second, 2*m.opts.ElectionTimeout))
}

// sampleEvery is the interval for looking at the member's health.
func (m *Member) sampleEvery() time.Duration { return m.patience() / 15 }

func (m *Member) watchHealth() {
	m.tasks.Go(m.watchDisk)
	m.tasks.Go(m.probeDisk)
	m.tasks.Go(m.yieldWhileStuck)
	m.tasks.Go(m.watchLag)
}

func (m *Member) diskReport() stall.Report { return *cmp.Or(m.health.report.Load(), &stall.Report{}) }

// watchDisk keeps the report on the disk up to date. It waits for neither the disk nor the network.
func (m *Member) watchDisk() {
	h, w := &m.health, stall.NewWatch(m.sampleEvery(), m.patience())
	w.Add(workLog, h.log.Read)
	w.Add(workRead, h.read.Read)
	w.Add(workVotes, h.votes.Read)
	w.Add(workApply, h.apply.Read)
	w.Add(workProbe, func() stall.Reading {
		r := h.probe.Read()
		r.Done += h.log.Read().Done // while entries flow, the disk is only busy
		return r
	})
	w.Add(workSync, func() stall.Reading {
		synced, _ := m.store.Load().Positions()
		return m.readBacklog(synced, m.opts.Store.FlushEvery)
	})
	w.Add(workDispatch, func() stall.Reading {
		_, dispatched := m.store.Load().Positions()
		return m.readBacklog(dispatched, 0)
	})
	for wait.For(m.ctx, m.sampleEvery()) {
		before, now := m.diskReport(), w.Sample()
		h.report.Store(&now)
		switch was, is := before.Wait >= m.patience(), now.Wait >= m.patience(); {
		case is && !was:
			m.opts.Logger.Error("this member's disk hangs", "in", now.Name, "dir", m.opts.Dir)
		case was && !is:
			m.opts.Logger.Info("this member's disk works again", "after", before.Wait)
		}
	}
}

// readBacklog describes background work that has reached a physical offset and pauses between its rounds.
// It holds up no put, so it gets more time, and more again for each megabyte.
func (m *Member) readBacklog(done int64, pause time.Duration) stall.Reading {
	const grace, perMegabyte = 2 * time.Second, 250 * time.Millisecond
	start, end := m.store.Load().Bounds()
	left := max(0, end-max(start, done))
	return stall.Reading{Busy: left > 0, Done: done, Grace: pause + grace + time.Duration(left>>20)*perMegabyte}
}

// probeDisk uses the disks regularly, so that an idle member notices a hang too. It ignores errors, which real writes report.
func (m *Member) probeDisk() {
	err := m.withFiles(func(fsys mappedfile.FS) error {
		for wait.For(m.ctx, m.patience()/3) {
			m.beginWork(&m.health.probe, workProbe)
			_ = errors.Join(writeProbe(fsys), fsys.SyncDir(derive.CommitLogDir))
			m.health.probe.End()
		}
		return nil
	})
	if err != nil {
		m.opts.Logger.Warn("cannot test the disk while the member is idle", "err", err)
	}
}

func writeProbe(fsys mappedfile.FS) error {
	f, err := fsys.OpenFile(layout.Probe, os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte("The member writes this file to test its disk.\n"), 0)
	return errors.Join(err, f.Sync(), f.Close()) // the sync probes the disk even after a failed write
}

// lastUsage is ownDisk for callers that must not hang with the disk. Total is 0 if the usage is unknown.
func (m *Member) lastUsage() mappedfile.Usage {
	return m.health.usage.Get(replyTimeout/10, func() mappedfile.Usage {
		if u, err := m.ownDisk(); err == nil {
			return u
		}
		return mappedfile.Usage{}
	})
}

// beginWork counts a call that needs the disk. The caller ends it.
func (m *Member) beginWork(c *stall.Calls, name string) *stall.Calls {
	c.Begin()
	if m.opts.beforeWork != nil {
		m.opts.beforeWork(name)
	}
	return c
}

// newWatchedRaft is raft.NewRaft with parts that report to the watchdog and obey it.
func (m *Member) newWatchedRaft(c *raft.Config, f fsm, log raft.LogStore, votes raft.StableStore, s raft.SnapshotStore, t transport) (*raft.Raft, error) {
	files := watchedFiles{log, votes, m}
	return raft.NewRaft(c, watchedFSM{f}, files, files, s, yieldingTransport{t})
}

type watchedFSM struct{ fsm }

func (w watchedFSM) Apply(l *raft.Log) any {
	w.applying.Lock() // first, because that wait is not the disk's fault
	defer w.applying.Unlock()
	defer w.beginWork(&w.health.apply, workApply).End()
	return w.fsm.Apply(l)
}

type watchedFiles struct {
	raft.LogStore
	raft.StableStore
	m *Member
}

func (w watchedFiles) GetLog(index uint64, l *raft.Log) error {
	defer w.m.beginWork(&w.m.health.read, workRead).End()
	return w.LogStore.GetLog(index, l)
}

func (w watchedFiles) StoreLogs(logs []*raft.Log) error {
	defer w.m.beginWork(&w.m.health.log, workLog).End()
	return w.LogStore.StoreLogs(logs)
}

func (w watchedFiles) DeleteRange(from, to uint64) error {
	defer w.m.beginWork(&w.m.health.log, workLog).End()
	return w.LogStore.DeleteRange(from, to)
}

func (w watchedFiles) Set(key, value []byte) error {
	defer w.m.beginWork(&w.m.health.votes, workVotes).End()
	return w.StableStore.Set(key, value)
}

func (w watchedFiles) SetUint64(key []byte, value uint64) error {
	defer w.m.beginWork(&w.m.health.votes, workVotes).End()
	return w.StableStore.SetUint64(key, value)
}
