package consensus

import (
	"errors"
	"iter"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// raftAddr is a member's address as raft knows it: ID@HOST:PORT.
type raftAddr raft.ServerAddress

func (raftAddr) Network() string  { return "tcp" }
func (a raftAddr) String() string { return string(a) }

func serverOf(id, addr string) raft.Server {
	return raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id + "@" + addr)}
}

func hostPort(a raft.ServerAddress) string {
	_, addr, _ := strings.Cut(string(a), "@")
	return addr
}

func hostPorts(servers []raft.Server) (addrs []string) {
	for _, s := range servers {
		addrs = append(addrs, hostPort(s.Address))
	}
	return addrs
}

// streams implements raft.StreamLayer on the member's port.
type streams struct {
	member *Member
	closed chan struct{}
	dials  *dials
}

func (s streams) Accept() (net.Conn, error) {
	select {
	case conn := <-s.member.incoming:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s streams) Close() error {
	close(s.closed)
	return nil
}

func (s streams) Addr() net.Addr {
	return raftAddr(serverOf(s.member.identity.ID, s.member.opts.Self).Address)
}

func (s streams) Dial(target raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	id, addr, _ := strings.Cut(string(target), "@")
	return s.dials.dial(addr, func() (net.Conn, error) { return s.member.connectRaft(id, addr) })
}

// connectRaft opens a connection for raft, unless the other member is refused. It checks each connection, because that member
// may have restarted with another release since the last poll.
func (m *Member) connectRaft(id, addr string) (net.Conn, error) {
	conn, resp, err := connect(m.ctx, m.from, addr, request{Verb: verbRaft, ID: id})
	if err != nil {
		return nil, err
	}
	if resp.Status.Release < m.opts.release {
		if _, err := m.askStatus(m.ctx, addr); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	return m.own(newPatientConn(conn)), nil
}

// transport is raft's TCP transport with quicker retries.
type transport struct {
	*raft.NetworkTransport
	member *Member
}

func newTransport(m *Member, logger hclog.Logger) transport {
	return transport{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streams{m, make(chan struct{}), newDials()}, Logger: logger, MaxPool: maxIdleConns, MaxRPCsInFlight: 1,
	}), m}
}

// AppendEntries sends entries in parts, so that a break on a slow link costs only the last part.
func (t transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	for part := range partsOf(req) {
		if part.PrevLogEntry > req.PrevLogEntry && !t.member.leads(req.Term) {
			return ErrNotLeader
		}
		if err := t.appendPart(id, target, part, resp); err != nil || !resp.Success {
			return err
		}
	}
	return nil
}

// partsOf splits a call into calls with up to fullEntry bytes, or with one larger entry.
func partsOf(req *raft.AppendEntriesRequest) iter.Seq[*raft.AppendEntriesRequest] {
	return func(yield func(*raft.AppendEntriesRequest) bool) {
		part, rest := *req, req.Entries
		for {
			n := 0
			for size := 0; n < len(rest); n++ {
				size += len(rest[n].Data)
				if n > 0 && size > fullEntry {
					break
				}
			}
			// A follower would also commit the entries that it has after this part, which may be another leader's.
			part.LeaderCommitIndex = min(req.LeaderCommitIndex, part.PrevLogEntry+uint64(n))
			part.Entries = rest[:n]
			if !yield(&part) || n == len(rest) {
				return
			}
			part.PrevLogEntry, part.PrevLogTerm, rest = rest[n-1].Index, rest[n-1].Term, rest[n:]
		}
	}
}

// appendPart repeats a failed call other than a heartbeat. Raft itself would pause for up to ten seconds, during which
// a member that has come back is of no use.
func (t transport) appendPart(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	m := t.member
	for {
		round := m.confirmations.round.Load()
		err := t.NetworkTransport.AppendEntries(id, target, req, resp)
		if err == nil && resp.Success {
			m.confirmations.record(id, round)
		}
		heartbeat := req.PrevLogEntry == 0
		if err == nil || heartbeat {
			return err
		}
		if !wait.For(m.ctx, m.tick()) || !m.leads(req.Term) {
			return err
		}
		stillMember := slices.ContainsFunc(m.servers(), func(s raft.Server) bool { return s.ID == id })
		if !stillMember {
			return err
		}
	}
}

// RequestPreVote retries until it has used up the idle connections. They may date from before a restart of the
// other member, and each would cost a round of the election.
func (t transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.member.abstains() {
		return errAbstains
	}
	return retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, req, resp) })
}

// RequestVote retries like RequestPreVote.
func (t transport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return retryStale(func() error { return t.NetworkTransport.RequestVote(id, target, req, resp) })
}

// maxIdleConns is the number of idle connections that are kept for each member.
const maxIdleConns = 2

func retryStale(call func() error) error {
	err := call()
	for i := 0; err != nil && i < maxIdleConns; i++ {
		err = call()
	}
	return err
}
