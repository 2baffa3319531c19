//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// memberFault harms members and starts them again. A fault that destroys data first waits until the group is healthy,
// because three members survive the loss of only one disk.
type memberFault struct {
	name  string
	cause func(*schedule)
}

func shortFaults() []memberFault {
	return []memberFault{
		{"kill the leader", (*schedule).killLeader},
		{"transfer the lead", (*schedule).transferLead},
		{"wipe a disk", (*schedule).wipe},
		{"kill two", func(s *schedule) { s.bounce(s.pick(2)...) }},
		{"tear the commit log", (*schedule).tearLog},
		{"stay away for long", (*schedule).stayAway},
	}
}

func allFaults() []memberFault {
	return append(shortFaults(), []memberFault{
		{"kill the leader and restart it at once", func(s *schedule) { s.bounce(s.leader()) }},
		{"kill one, and again while it starts", (*schedule).killTwice},
		{"kill all", func(s *schedule) { s.bounce(s.members...) }},
		{"freeze the leader", (*schedule).freezeLeader},
		{"stop the leader cleanly", (*schedule).stopLeader},
		{"tear the raft log", (*schedule).tearRaftLog},
		{"fill a disk", (*schedule).fillDisk},
	}...)
}

func (s *schedule) pick(n int) (members []*trioMember) {
	for _, i := range s.rand.Perm(len(s.members))[:n] {
		members = append(members, s.members[i])
	}
	return members
}

func (s *schedule) bounce(members ...*trioMember) {
	s.kill(members...)
	s.pause(time.Second)
	s.start(members...)
}

// killOne kills any member of a healthy group.
func (s *schedule) killOne() *trioMember {
	s.awaitHealthy()
	m := s.pick(1)[0]
	s.kill(m)
	return m
}

func (s *schedule) killLeader() {
	s.awaitHealthy()
	m := s.leader()
	s.kill(m)
	s.t.Log("sending went on after", s.awaitAcks("ours", "java", "go"))
	s.start(m)
}

func (s *schedule) killTwice() {
	m := s.pick(1)[0]
	s.bounce(m)
	s.pause(300 * time.Millisecond)
	s.bounce(m)
}

func (s *schedule) stopLeader() {
	m := s.leader()
	s.stop(m)
	s.start(m)
}

// transferLead leaves the clients with a route to a member that answers, but no longer leads.
func (s *schedule) transferLead() {
	s.awaitHealthy()
	next := s.members[(slices.Index(s.members, s.leader())+1)%len(s.members)]
	s.mustStorectl("members", "transfer", next.addr, "--peers", trioPeers, "--timeout", patience.String())
}

// freezeLeader lets a leader wake up after it was replaced, with requests still in its sockets.
func (s *schedule) freezeLeader() {
	s.awaitHealthy()
	m := s.leader()
	m.process.signal(s.t, syscall.SIGSTOP)
	s.t.Log("sending went on after", s.awaitAcks("ours"))
	m.process.signal(s.t, syscall.SIGCONT)
}

func (s *schedule) wipe() {
	m := s.killOne()
	require.NoError(s.t, os.RemoveAll(m.dir))
	s.start(m)
}

// stayAway keeps a member down until raft has dropped the entries that it lacks.
func (s *schedule) stayAway() {
	m := s.killOne()
	left := s.status(s.leader()).Applied
	s.await("a cut of the raft log", func() bool {
		_, _ = s.storectl("send", "-n", s.names.addr, "-t", "Ballast", "--count", "100", strings.Repeat("x", 4000)) // only hastens the cut
		files, err := filepath.Glob(filepath.Join(s.leader().dir, "raft", "*.wal"))
		require.NoError(s.t, err)
		return len(files) > 0 && filepath.Base(files[0]) > fmt.Sprintf("%020d", left+2) // named after its first entry
	})
	s.start(m)
}

// tearLog damages the last bytes of a commit log: it zeroes them, garbles them, or cuts the file short.
func (s *schedule) tearLog() {
	m := s.killOne()
	file := slices.Max(s.usedFiles(m, "commitlog/0*"))
	b := s.content(file)
	end := usedLength(b)
	from, how := max(0, end-1-s.rand.IntN(8192)), s.rand.IntN(3)
	switch how {
	case 0:
		clear(b[from:end])
	case 1:
		s.garble(b[from:end])
	default:
		b = b[:from]
	}
	s.t.Logf("%s: bytes %d to %d %s", file, from, end, []string{"zeroed", "garbled", "cut off"}[how])
	require.NoError(s.t, os.WriteFile(file, b, 0o600))
	s.start(m)
}

// tearRaftLog leaves the remains of an unfinished write after the last frame of raft's log.
func (s *schedule) tearRaftLog() {
	const frameAlignment = 8
	m := s.killOne()
	file := slices.Max(s.usedFiles(m, "raft/*.wal"))
	b := s.content(file)
	rest := b[min(len(b), (usedLength(b)+frameAlignment-1)&^(frameAlignment-1)):]
	s.garble(rest[:min(len(rest), 512)])
	require.NoError(s.t, os.WriteFile(file, b, 0o600))
	s.start(m)
}

func (s *schedule) garble(b []byte) {
	x := s.rand.Uint32() // one draw for any length keeps the rest of the schedule repeatable
	for i := range b {
		x = x*1664525 + 1013904223
		b[i] = byte(x >> 24)
	}
}

// mountSmallDisk gives one member a file system of its own. The test must run in a mount namespace.
func (s *schedule) mountSmallDisk() {
	s.small = s.pick(1)[0]
	out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=192m", "tmpfs", s.small.disk).CombinedOutput()
	require.NoError(s.t, err, "%s", out)
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Log("copy of the small disk:", os.CopyFS(s.small.disk+".copy", os.DirFS(s.small.dir)))
		}
		require.NoError(s.t, exec.Command("umount", "--lazy", s.small.disk).Run())
	})
}

// fillDisk keeps one disk full until its member stops and says why. In half of the cases, that member leads.
func (s *schedule) fillDisk() {
	s.awaitHealthy()
	m, p := s.small, s.small.process
	if s.rand.IntN(2) == 0 {
		s.mustStorectl("members", "transfer", m.addr, "--peers", trioPeers, "--timeout", patience.String())
	}
	filler, err := os.Create(filepath.Join(m.disk, "filler"))
	require.NoError(s.t, err)
	block := make([]byte, 1<<20)
	eventually(s.t, patience, p, "the full member stops", func() bool {
		for err = nil; err == nil; {
			_, err = filler.Write(block)
		}
		require.ErrorIs(s.t, err, syscall.ENOSPC)
		return p.exited()
	})
	require.Equal(s.t, 2, p.cmd.ProcessState.ExitCode())
	require.Regexp(s.t, `storectl: .*(disk|space)`, p.log.String())
	m.process = nil
	s.awaitAcks("ours")
	require.NoError(s.t, filler.Close())
	require.NoError(s.t, os.Remove(filler.Name()))
	s.start(m)
}
