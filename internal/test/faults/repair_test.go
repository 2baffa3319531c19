//go:build faults && linux

package faults_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

// The aged store begins with a compacted topic, so only the compaction logs keep its keys.
const keyedTopic, keyCount = "Keyed", 150

func valueOf(key int) []byte { return fmt.Appendf(nil, "<value of %d>", key) }

func (c *cluster) putKeys(s *rocketstore.Store) {
	if !c.retention {
		return
	}
	c.must(s.SetCompacted(keyedTopic))
	for key := range keyCount {
		_, err := s.Put(c.t.Context(), &message.Message{Topic: keyedTopic, Body: valueOf(key), Properties: message.Properties(fmt.Sprint("KEYS\x01", key, "\x02"))})
		c.must(err)
	}
}

// checkKeys reads each key from the files of a stopped member.
func (c *cluster) checkKeys(m *member) {
	if !c.retention {
		return
	}
	s, err := rocketstore.Open(m.dir, &rocketstore.Options{ReadOnly: true})
	c.must(err)
	defer func() { _ = s.Close(c.t.Context()) }()
	for key := range keyCount {
		if r, _, err := s.Last(c.t.Context(), keyedTopic, 0, strconv.Itoa(key)); !bytes.Equal(r.Body, valueOf(key)) {
			c.failf("%v has %q for key %d: %v", m, r.Body, key, err)
			return
		}
	}
}

// awaitContent waits until a member has the content of a file again.
func (s *scene) awaitContent(name string, content []byte) {
	s.await(name+" is back", func() bool { return bytes.HasPrefix(written(name), content) })
}

// rotCompacted damages another value on each running member, so that none has a sound compaction log.
func (s *scene) rotCompacted() {
	want := map[string][]byte{}
	for i, m := range s.members() {
		s.awaitFile(m, "compacted")
		name, content := m.find("compacted")
		want[name] = content
		s.damage(m, "flip", "compacted", func(content []byte) int { return bytes.Index(content, valueOf(keyCount-1-i)) })
	}
	for name, content := range want {
		s.awaitContent(name, content)
	}
}

// loseRunning deletes a file of a running member.
func (s *scene) loseRunning(kind string) {
	m := s.anyMember()
	s.awaitFile(m, kind)
	name, content := m.find(kind)
	s.logf("  %v loses %s", m, filepath.Base(name))
	s.must(os.Remove(name))
	s.awaitContent(name, content)
}

// loseOldest deletes the segments of a stopped member, up to the first with messages of the clients.
func (s *scene) loseOldest() {
	m := s.anyMember()
	s.awaitFile(m, "oldlog")
	s.stop(m, syscall.SIGKILL)
	last, content := m.find("oldlog")
	names, _ := filepath.Glob(filepath.Join(m.dir, filePatterns()["oldlog"]))
	for _, name := range names[:slices.Index(names, last)+1] {
		s.must(os.Remove(name))
	}
	s.logf("  %v loses its log up to %s", m, filepath.Base(last))
	s.start(m)
	s.awaitContent(last, content)
	s.awaitWhole()
	s.readAll(func() *member { return m })
}

// rotAll damages one record on all members, and replaces the disk of one. The record is not part of the history.
func (s *scene) rotAll() {
	doomed := &message.Message{Topic: "Filler", Body: fmt.Append(nil, "doomed at ", s.now())}
	s.await("a send succeeds", func() bool { _, err := s.producer.Send(s.t.Context(), doomed); return err == nil })
	for range 20 { // raft's log must forget the record
		s.sendFiller()
	}
	s.awaitWhole()
	fresh := s.anyMember()
	s.stop(fresh, syscall.SIGKILL)
	for name, content := range fresh.segments() {
		for _, m := range s.members() {
			if at := bytes.Index(content, doomed.Body); at >= 0 {
				f, err := os.OpenFile(filepath.Join(m.dir, "commitlog", name), os.O_WRONLY, 0)
				s.must(err)
				_, err = f.WriteAt([]byte("?"), int64(at))
				s.must(errors.Join(err, f.Close()))
			}
		}
	}
	fresh.program = s.current // before an upgrade, the others must take its fillers all the same
	s.startEmpty(fresh)
	s.awaitWhole()
	s.logf("  %v has joined, and has repaired %d places", fresh, s.status(fresh).Mended)
	s.await("no member has the damage", func() bool {
		return !slices.ContainsFunc(s.members(), func(m *member) bool {
			return bytes.Contains(slices.Concat(slices.Collect(maps.Values(m.segments()))...), []byte("?oomed at"))
		})
	})
}
