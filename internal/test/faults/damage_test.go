//go:build faults && linux

package faults_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// filePatterns has each kind of file in a member's directory.
func filePatterns() map[string]string {
	return map[string]string{
		"log": "commitlog/0*", "oldlog": "commitlog/0*", "queue": "consumequeue/Plain/0/0*", "index": "index/*",
		"checkpoint": "checkpoint", "topics": "config/topics.json", "offsets": "config/consumerOffset.json",
		"delays": "config/delayOffset.json", "locks": "config/rocketstoreLocks.json", "layout": "config/rocketstore.json",
		"wal": "raft/*.wal", "walmeta": "raft/wal-meta.db", "witness": "raft/witness", "identity": "raft/member.json",
		"snapshot": "raft/snapshots/*[0-9]/state.bin", "snapmeta": "raft/snapshots/*[0-9]/meta.json",
		"compacted": "compaction/compactionLog/" + keyedTopic + "/0/0*",
	}
}

// inBody occurs only in bodies of the topic Plain.
const inBody = " Plain-"

// written returns a file without the zeros at its end.
func written(name string) []byte {
	b, _ := os.ReadFile(name) // a running member deletes files
	return bytes.TrimRight(b, "\x00")
}

// find returns the newest file of a kind that has content, or for oldlog the oldest with a message of the clients.
func (m *member) find(kind string) (name string, content []byte) {
	names, _ := filepath.Glob(filepath.Join(m.dir, filePatterns()[kind]))
	if kind != "oldlog" {
		slices.Reverse(names)
	}
	for _, name := range names {
		if b := written(name); len(b) > 0 && (kind != "oldlog" || bytes.Contains(b, []byte(inBody))) {
			return name, b
		}
	}
	return "", nil
}

// awaitFile waits until a member has a file of a kind.
func (s *scene) awaitFile(m *member, kind string) {
	if kind == "oldlog" {
		for range 10 { // recovery reads the last three segments
			s.sendFiller()
		}
	}
	if kind == "compacted" {
		s.await("the keys leave the log of "+m.name, func() bool { return s.status(m).LogStart > 0 })
	}
	s.await(m.name+" has a file of kind "+kind, func() bool { name, _ := m.find(kind); return name != "" })
}

// damage flips a bit in a file, or cuts the file there.
func (s *scene) damage(m *member, how, kind string, choose func(content []byte) int) {
	name, content := m.find(kind)
	if name == "" {
		s.abortf("%v has no file of kind %s", m, kind)
	}
	at := choose(content)
	s.logf("  %s %s at byte %d of %d", how, strings.TrimPrefix(name, s.dir+"/"), at, len(content))
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	s.must(err)
	defer f.Close()
	if how == "cut" {
		err = f.Truncate(int64(at))
	} else {
		_, err = f.WriteAt([]byte{content[at] ^ 1<<s.rng.IntN(8)}, int64(at))
	}
	s.must(err)
}

func (s *scene) anyByte(content []byte) int { return s.rng.IntN(len(content)) }

// damageStopped damages a stopped member, starts it, lets it lead and reads everything from it. The member may refuse
// its directory, if it says what to do.
func (s *scene) damageStopped(how, kind string) {
	m := s.anyMember()
	signal := []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}[s.rng.IntN(2)]
	if kind == "checkpoint" { // a young store has one only after a clean stop
		signal = syscall.SIGTERM
	} else {
		s.awaitFile(m, kind)
	}
	s.stop(m, signal)
	s.logf("  %v is %v", m, signal)
	s.damage(m, how, kind, s.anyByte)
	s.start(m)
	p, whole, leads := m.process.Load(), s.whole(), s.transferTo(m)
	p.mayExit.Store(true)
	s.await(m.name+" leads or stops", func() bool { return closed(p.done) || whole() && leads() })
	if closed(p.done) && strings.Contains(m.lastLine(), "empty the directory") {
		s.logf("  %v refuses: %s", m, m.lastLine())
		s.startEmpty(m)
		return
	}
	p.mayExit.Store(false)
	s.readAll(s.awaitLeader)
	if kind == "index" {
		s.replaceIfIndexIsDamaged(m)
	}
}

// replaceIfIndexIsDamaged follows the advice of `storectl check`, because a member does not repair its index.
func (s *scene) replaceIfIndexIsDamaged(m *member) {
	s.stop(m, syscall.SIGTERM)
	if out, ok := s.storectl("check", m.dir); !ok && strings.Contains(out, ": index/") && strings.Contains(out, "empty directory") {
		s.logf("  storectl check finds the damage, and %v starts on an empty directory", m)
		s.startEmpty(m)
		return
	}
	s.start(m)
}

func (s *scene) startEmpty(m *member) {
	s.must(os.Rename(m.dir, fmt.Sprint(m.dir, ".until-", s.now().Milliseconds())))
	s.start(m)
}

// rot flips a bit of a body in an old segment of a running member, and reads everything from that member.
func (s *scene) rot(m *member) {
	s.awaitFile(m, "oldlog")
	s.damage(m, "flip", "oldlog", func(content []byte) int { return bytes.Index(content, []byte(inBody)) })
	s.readAll(func() *member { return m })
}

// amnesia makes one follower forget entries that only the absent leader shares. The other follower lacks them, and
// must not be elected. Once the leader returns, all three must work without an operator.
func (s *scene) amnesia(how string, signal syscall.Signal) {
	lift := s.cutPeers(s.b)
	defer lift()
	s.awaitSends()
	s.awaitSends()
	s.stop(s.a, signal)
	s.stop(s.leader, syscall.SIGKILL)
	s.damage(s.a, how, "wal", middleFrame)
	// The bytes that the link holds must not bring the lagging follower up to date.
	discard := s.impose(rule{reset, s.leader.bind, s.b.bind}, rule{reset, s.a.bind, s.b.bind})
	lift()
	time.Sleep(300 * time.Millisecond)
	discard()
	s.start(s.a)
	var m *member
	if s.within(6*time.Second, func() bool { m = s.serving(s.a, s.b); return m != nil }) {
		if m == s.b {
			s.abortf("%v serves without the acknowledged messages", m)
		}
		s.logf("  %v serves; the history will show whether the damage hit anything acknowledged", m)
		s.awaitSends()
	}
	s.start(s.leader)
}

// middleFrame returns where the middle frame of a raft-wal file starts. Damage there looks like the end of the log.
func middleFrame(wal []byte) int {
	const fileHeader, frameHeader, commitFrame = 32, 8, 3
	starts := []int{0}
	for at := fileHeader; at+frameHeader <= len(wal); at += frameHeader {
		starts = append(starts, at)
		if wal[at] != commitFrame { // which has a checksum instead of a length
			at += (int(binary.LittleEndian.Uint32(wal[at+4:])) + 7) / 8 * 8
		}
	}
	return starts[len(starts)/2]
}
