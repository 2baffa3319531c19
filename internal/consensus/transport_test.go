package consensus

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

func TestCallsAreBoundedByBytes(t *testing.T) {
	req := &raft.AppendEntriesRequest{PrevLogEntry: 9, PrevLogTerm: 1, LeaderCommitIndex: 99}
	for i, size := range []int{4 << 20, 10, 10, 1 << 20, 10} {
		req.Entries = append(req.Entries, &raft.Log{Index: uint64(10 + i), Term: 2, Data: make([]byte, size)})
	}
	var got [][4]uint64
	for part := range partsOf(req) {
		got = append(got, [4]uint64{part.PrevLogTerm, part.PrevLogEntry, uint64(len(part.Entries)), part.LeaderCommitIndex})
	}
	require.Equal(t, [][4]uint64{{1, 9, 1, 10}, {2, 10, 2, 12}, {2, 12, 1, 13}, {2, 13, 1, 14}}, got)
}

func TestACallTimesOutOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		call := make([]byte, 16<<20)
		go func() {
			for range len(call) / slowestLink {
				time.Sleep(time.Second)
				_, _ = io.CopyN(io.Discard, far, slowestLink)
			}
			_, _ = far.Write([]byte{1})
		}()
		conn := newPatientConn(near)
		_, err := conn.Write(call)
		require.NoError(t, err)
		_, err = conn.Read(call)
		require.NoError(t, err)
		_, err = conn.Write(call)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	})
}

func TestAPutSaysWhetherItMayBeStored(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.await("a put that reaches raft before the leader notices its loss", func() bool {
		leader, term := g.term()
		g.kill((leader+1)%3, (leader+2)%3)
		defer g.start((leader+1)%3, (leader+2)%3)
		_, first := term.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x")})
		require.ErrorIs(t, first, ErrNotLeader)
		_, second := term.Store().Put(t.Context(), &message.Message{Topic: "Refused", Body: []byte("x")})
		require.ErrorIs(t, second, ErrNotLeader)
		require.NotErrorIs(t, second, ErrUnknownOutcome)
		return errors.Is(first, ErrUnknownOutcome)
	})
	require.Zero(t, g.queueEnd("Refused"))
}

// standIn takes the port of a stopped member, and passes raft's connections to serve before it has answered them.
func (g *group) standIn(i int, serve func(net.Conn)) {
	addr, err := groupAddr(g.opts[i].Self, "")
	require.NoError(g, err)
	l, err := net.Listen("tcp", addr)
	require.NoError(g, err)
	g.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				if req := (request{}); readFrame(conn, &req) == nil && req.Verb == verbRaft {
					serve(conn)
				}
			}()
		}
	}()
}

func TestElectionsDoNotPileUpCallsToASlowMember(t *testing.T) {
	g := startGroup(t)
	g.await("three known voters", func() bool {
		servers := g.members[0].servers()
		return len(servers) == 3 && !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Suffrage != raft.Voter })
	})
	g.kill(1, 2)
	g.await("an election", func() bool { return g.members[0].raft.Load().State() == raft.Candidate })
	var waiting, dropped atomic.Int64
	g.standIn(1, func(conn net.Conn) {
		waiting.Add(1)
		defer waiting.Add(-1)
		_, _ = io.Copy(io.Discard, conn)
	})
	g.standIn(2, func(net.Conn) { dropped.Add(1) })
	g.await("six rounds", func() bool { return dropped.Load() >= 6*(1+maxIdleConns) })
	require.LessOrEqual(t, waiting.Load(), int64(2*maxIdleConns), "each call may overlap with one that has just timed out")
}
