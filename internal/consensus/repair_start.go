package consensus

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// needsRepair reports whether a store that has just opened lacks messages, or has built queues from a segment with a
// wrong checksum. A damaged topic or queue offset would hide that message. copyLog checks the snapshot's last segment.
func (m *Member) needsRepair(s *assembly.Store) bool {
	r := s.Report()
	switch {
	case len(r.Lost) > 0, m.peerRepairs.online && len(r.Gaps) > 0:
		return true
	case !m.peerRepairs.online || r.Dispatched == 0:
		return false
	}
	agreed, err := m.savedState()
	if err != nil {
		return false // startRaft reports it
	}
	whole := min(agreed.End, r.LogEnd)
	wrong, _ := agreed.Sums.firstWrong(s, r.Start, whole-whole%s.Log().SegmentSize())
	return wrong >= 0
}

// repairClosed repairs the log of a closed store, as far as the last snapshot covers it. If each member cut its log at
// its own damage instead, none would have the rest.
func (m *Member) repairClosed(fsys mappedfile.FS) (err error) {
	if !m.peerRepairs.online {
		return nil
	}
	lock, err := fsys.Lock(recovery.LockFile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	agreed, err := m.savedState()
	if err != nil {
		return err
	}
	defer m.setWaiting("")
	l := peerrepair.Log{FS: fsys, SegmentSize: m.identity.Layout.SegmentSize}
	first, last := int64(math.MaxInt64), int64(0)
	err = m.forSegments(func(_ mappedfile.FS, name string) error {
		start, _ := mappedfile.ParseSegmentName(path.Base(name))
		first, last = min(first, start), max(last, start)
		return nil
	})
	for at := max(first, l.StartOf(agreed.Start)); at <= last && err == nil; at += l.SegmentSize {
		err = cmp.Or(m.repairOrFetch(l, agreed.segment(l, at), agreed.Peers), m.ctx.Err())
	}
	return err
}

// repairOrFetch repairs a segment, or fetches a missing one. A missing segment after the snapshot becomes zeros: recovery cuts the
// log there, and raft's log has the rest.
func (m *Member) repairOrFetch(l peerrepair.Log, seg peerrepair.Segment, peers []string) error {
	switch missing := isMissing(l, seg.Start); {
	case seg.End <= seg.Start && missing:
		return m.createSegment(l, seg.Start)
	case seg.End <= seg.Start:
		return nil
	case !missing:
		return m.repairClosedSegment(l, seg, peers)
	}
	for {
		err := m.fetchSegment(l, seg, seg.Start, peers)
		if err == nil {
			m.recordFetched(l, seg.Start)
		}
		if !errors.Is(err, errNotFetched) {
			return err
		}
		if !errors.Is(err, errUnheard) || !m.awaitCopy(l, seg) {
			return nil
		}
	}
}

func (m *Member) recordFetched(l peerrepair.Log, start int64) {
	m.opts.Logger.Warn("a lost segment was fetched from another member", "file", l.FileOf(start))
	m.peerRepairs.count.Add(1)
}

func isMissing(l peerrepair.Log, offset int64) bool {
	_, err := l.ReadAt(nil, offset)
	return errors.Is(err, fs.ErrNotExist)
}

func (m *Member) createSegment(l peerrepair.Log, start int64) error {
	name := l.FileOf(start)
	if err := l.FS.MkdirAll(derive.CommitLogDir, dirPerm); err != nil {
		return err
	}
	if err := safefile.Replace(l.FS, name, nil, filePerm); err != nil {
		return err
	}
	return m.extendSegment(l.FS, name)
}

var errNotFetched = errors.New("no member has sent the segment")

// fetchSegment copies a segment of the closed log from a physical offset on, and then repairs it. If the error is errNotFetched,
// it also matches errUnheard as long as waiting may help.
func (m *Member) fetchSegment(l peerrepair.Log, seg peerrepair.Segment, from int64, peers []string) (err error) {
	p, missing := m.findCopies(peers, 0), isMissing(l, from)
	fetched := p.hasSegment(seg.Start) && p.ask(func(peer peerrepair.Peer) (peerErr error) {
		if missing {
			err = m.createSegment(l, seg.Start)
		}
		if err == nil {
			peerErr, err = l.Fetch(peer, from, seg.End)
		}
		return peerErr
	})
	if fetched && err == nil {
		return m.repairClosedSegment(l, seg, peers)
	}
	if missing && !isMissing(l, from) {
		err = errors.Join(err, safefile.Remove(l.FS, l.FileOf(from)))
	}
	if err == nil && p.unheard != nil && !p.expired(seg.Start) {
		return errors.Join(errNotFetched, errUnheard)
	}
	return cmp.Or(err, errNotFetched)
}

// hasSegment reports whether a source has the file of a segment.
func (p *copies) hasSegment(start int64) bool {
	return p.ask(func(peer peerrepair.Peer) error {
		_, err := peer(start, []byte{0})
		return err
	})
}

// awaitCopy pauses between two attempts at a segment, and reports whether the member still runs.
func (m *Member) awaitCopy(l peerrepair.Log, seg peerrepair.Segment) bool {
	m.setWaiting("a member with a sound copy of " + l.FileOf(seg.Start) + "; start each absent member, or remove it")
	return wait.For(m.ctx, m.opts.ElectionTimeout)
}

// repairClosedSegment waits for absent members only if the segment is known to be wrong.
func (m *Member) repairClosedSegment(l peerrepair.Log, seg peerrepair.Segment, peers []string) error {
	if seg.HasSum {
		if sum, err := l.Sum(0, seg.Start, seg.End); err != nil || sum == seg.Sum {
			return err
		}
	}
	for tried := false; ; tried = true {
		broken := false
		_, err := l.Walk(seg.Span(), func(*commitlog.Record) {}, func(int64) bool { broken = true; return false })
		knownWrong := broken || seg.HasSum // a segment with the right sum has returned above
		if err != nil || !knownWrong {
			return err
		}
		if tried && !m.awaitCopy(l, seg) {
			return context.Cause(m.ctx)
		}
		p := m.findCopies(peers, 0)
		p.fills = true
		_, _, err = p.repair(l, seg, seg.Span(), func(patches []peerrepair.Patch) ([]string, error) { return l.Apply(patches, l.WriteClosed) })
		if !errors.Is(err, errUnheard) {
			return err
		} else if p.expired(seg.Start) {
			return nil
		}
	}
}
