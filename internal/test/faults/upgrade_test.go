//go:build faults && linux

package faults_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/message"
)

// upgrade takes a group from the last release to this one. While it is mixed, each release leads, and brings up an empty member of the
// other. Afterwards the last release can no longer be a member.
func (s *scene) upgrade() {
	s.await("the old release leads", s.transferTo(s.leader))
	s.a.program = s.current
	s.restart(s.a)
	s.sendTimer() // the first one, for which the old leader asks each member whether it knows timers
	s.renew(s.a)

	s.await("this release leads", s.transferTo(s.a))
	s.awaitSends()
	s.sendTimer()
	s.renew(s.b)
	s.await("the old release leads again", s.transferTo(s.b))
	s.awaitSends()
	s.sendTimer()

	s.b.program = s.current
	s.restart(s.b)
	if s.anyLogHas(upgraded) {
		s.failf("the gate has opened while %v runs the last release", s.leader)
	}
	s.leader.program = s.current
	s.restart(s.leader)
	s.await("the gate opens", func() bool { return s.anyLogHas(upgraded) })
	s.await("a snapshot covers that", func() bool { // before that, the member is refused as below
		names, _ := filepath.Glob(filepath.Join(s.a.dir, "raft", "snapshots", "*[0-9]", "state.bin"))
		return slices.ContainsFunc(names, func(name string) bool { return fileHas(name, `"release":`) })
	})

	s.stop(s.a, syscall.SIGTERM)
	s.a.program = s.old
	s.start(s.a)
	p := s.a.process.Load()
	p.mayExit.Store(true)
	s.await("the last release stops on an upgraded directory", func() bool { return closed(p.done) })
	if line := s.a.lastLine(); !strings.Contains(line, "upgrade this member") && !strings.Contains(line, "use a newer release") {
		s.failf("%v has stopped without advice: %s", s.a, line)
	}
	s.joinWithOldRelease(s.a)
}

// upgraded is in the log of the leader that has opened the gate.
const upgraded = "all members run this release"

// refuse restarts one member of a group that is older than the last release. That member must wait, and leave its directory to the old
// program. Then all members upgrade together.
func (s *scene) refuse() {
	s.stop(s.a, syscall.SIGTERM)
	s.a.program = s.current
	s.start(s.a)
	s.awaitRefusal(s.leader, "runs a release before v0.5.0")
	s.awaitRefusal(s.b, "runs a release before v0.5.0")
	s.a.program = s.old
	s.restart(s.a)

	for _, m := range s.members() {
		s.stop(m, syscall.SIGTERM)
	}
	for _, m := range s.members() {
		m.program = s.current
		s.start(m)
	}
	s.awaitWhole()
	s.await("the gate opens", func() bool { return s.anyLogHas(upgraded) })
	s.stop(s.b, syscall.SIGTERM)
	s.joinWithOldRelease(s.b)
}

// joinWithOldRelease starts a stopped member of an upgraded group with the old program and an empty directory. The others must refuse
// it until it runs this release.
func (s *scene) joinWithOldRelease(m *member) {
	m.program = s.old
	s.startEmpty(m)
	s.awaitRefusal(m, "runs an older release than its group")
	if end := s.status(m).LogEnd; end > 0 {
		s.failf("%v is refused, but has received %d bytes", m, end)
	}
	m.program = s.current
	s.restart(m)
}

// awaitRefusal waits until `members status` and a log give the reason for a member's refusal, and the group has served since.
func (s *scene) awaitRefusal(m *member, reason string) {
	text := "member " + m.addr() + " is refused, because it " + reason
	s.await(m.name+" is refused", func() bool {
		out, ok := s.admin("status")
		return !ok && strings.Contains(out, text) && s.anyLogHas(text)
	})
	s.awaitSends()
}

// renew restarts a member on an empty directory.
func (s *scene) renew(m *member) {
	s.stop(m, syscall.SIGTERM)
	s.startEmpty(m)
	s.awaitWhole()
}

func (s *scene) sendTimer() {
	m := &message.Message{Topic: "Filler", Body: []byte("timer")}
	m.SetDeliverAt(time.Now().Add(time.Minute))
	s.await("the leader stores a timer", func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
		defer cancel()
		_, err := s.producer.Send(ctx, m)
		return err == nil
	})
}

func (c *cluster) anyLogHas(text string) bool {
	return slices.ContainsFunc(c.members(), func(m *member) bool { return fileHas(m.dir+".log", text) })
}

func fileHas(name, text string) bool {
	b, _ := os.ReadFile(name)
	return strings.Contains(string(b), text)
}
