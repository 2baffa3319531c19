package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// verbCompare starts the protocol of package peerrepair. It needs only the files, so a member answers it while it starts.
const verbCompare = "compare"

var errUnheard = errors.New("a member that may have a sound copy is absent; start it, or remove it from the group")

// copies are the logs of the other members.
type copies struct {
	*Member
	sources []Status
	unheard error // about a member that may have more than it has shown
	fills   bool  // the member must get past damage, even if no copy is sound
}

// findCopies asks who has the log. A member that has not reached the physical offset need may still get there.
func (m *Member) findCopies(peers []string, need int64) *copies {
	if servers := m.servers(); len(servers) > 0 { // without addresses that are admitted, but have never joined
		peers = hostPorts(servers)
	}
	p, answers := &copies{Member: m}, m.survey(m.ctx, peers)
	if leader, ok := m.leaderAmong(slices.Collect(maps.Values(answers))); ok && !answers[m.opts.Self].Role.takesEntries() { // its own list may be old
		peers = nil
		for _, peer := range leader.Peers {
			if peer.ID != "" {
				peers = append(peers, peer.Addr)
			}
		}
		answers = m.survey(m.ctx, peers)
	}
	for _, addr := range peers {
		switch s, ok := answers[addr]; {
		case !ok:
			p.unheard = fmt.Errorf("member %s does not answer", addr)
		case addr != m.opts.Self && s.Group == m.identity.Group:
			p.sources = append(p.sources, s)
			if s.LogEnd < need && s.Role != Copying { // a copy brings nothing new
				p.unheard = fmt.Errorf("member %s has not caught up", addr)
			}
		}
	}
	return p
}

// leaderAmong returns the newest leader of the member's group that serves.
func (m *Member) leaderAmong(all []Status) (leader Status, ok bool) {
	for _, s := range all {
		if s.Serving && s.Group == m.identity.Group && s.Term > leader.Term {
			leader = s
		}
	}
	return leader, leader.Serving
}

// expired reports whether the group is known to have deleted the log at a physical offset.
func (p *copies) expired(offset int64) bool {
	leader, _ := p.leaderAmong(p.sources)
	return offset < leader.LogStart
}

// isFinal reports whether a comparison has seen all that the group has of a segment that it still keeps.
func (p *copies) isFinal(c *peerrepair.Comparison, seg peerrepair.Segment) bool {
	unexplained := c.Lacking
	for _, s := range p.sources {
		if s.Role != Starting && s.LogEnd <= seg.Start { // it has not got that far
			unexplained--
		}
	}
	return c.Unheard == nil && unexplained <= 0 && !p.expired(seg.Start)
}

// ask calls use for one source after another, the longest log first, and reports whether a call has succeeded.
func (p *copies) ask(use func(peerrepair.Peer) error) bool {
	slices.SortFunc(p.sources, func(a, b Status) int { return cmp.Compare(b.LogEnd, a.LogEnd) })
	return slices.ContainsFunc(p.sources, func(source Status) bool {
		conn, err := p.source(&source, request{Verb: verbCompare}).Open()
		if err == nil {
			err = use(peerrepair.Ask(conn))
			_ = conn.Close() // only questions were sent
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			p.unheard = err
		}
		return err == nil
	})
}

// compare is peerrepair.Compare with all sources. The result's Unheard matches errUnheard.
func (p *copies) compare(l peerrepair.Log, s peerrepair.Span) (*peerrepair.Comparison, error) {
	var peers []peerrepair.Peer
	unheard := p.unheard
	for _, source := range p.sources {
		conn, err := p.source(&source, request{Verb: verbCompare}).Open()
		if err != nil {
			unheard = err
			continue
		}
		defer func() { _ = conn.Close() }() // only questions were sent
		peers = append(peers, peerrepair.Ask(conn))
	}
	c, err := &peerrepair.Comparison{Next: s.End}, error(nil)
	if len(peers) > 0 || unheard == nil {
		c, err = peerrepair.Compare(l, s, peers)
	}
	if unheard = cmp.Or(c.Unheard, unheard); unheard != nil {
		c.Unheard = fmt.Errorf("%w: %w", errUnheard, unheard)
	}
	return c, err
}

// checkCompare returns an error unless the caller means this member.
func (m *Member) checkCompare(req request) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if req.ID == "" || req.ID != m.identity.ID || m.identity.Layout.SegmentSize == 0 {
		return errors.New("the member has no log yet, or has been replaced")
	}
	return nil
}

// serveCompare lets another member read the log. That member reports a break.
func (m *Member) serveCompare(conn net.Conn) {
	size := m.Status().Layout.SegmentSize
	_ = m.withFiles(func(fsys mappedfile.FS) error { // the caller may be waiting for a third member, so wait longer
		return peerrepair.Serve(peerrepair.Log{FS: fsys, SegmentSize: size, Uncached: true}, compareConn{conn, 6 * callTimeout})
	})
}

// compareConn limits the time of each read and write.
type compareConn struct {
	net.Conn
	limit time.Duration
}

func (c compareConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(c.limit)) // Read reports a closed connection
	return c.Conn.Read(b)
}

func (c compareConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(c.limit)) // Write reports a closed connection
	return c.Conn.Write(b)
}
