//go:build faults && linux

package faults_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/faults"
)

func examples(cases []string) string {
	return fmt.Sprintf("%d, such as %s", len(cases), strings.Join(cases[:min(3, len(cases))], "; "))
}

// drain ends the load, and waits until everything is delivered and the members' logs are equal.
func (l *load) drain() {
	if l.retention {
		l.await("retention deletes a segment", func() bool { return l.status(l.awaitLeader()).LogStart > 0 })
	}
	l.stopSending()
	l.awaitConsumers()
	l.readAll(l.awaitLeader)
	l.logf("the clients are done")
	l.await("the members' logs are equal", func() bool {
		first := l.members()[0].segments()
		return len(first) > 0 && !slices.ContainsFunc(l.members()[1:], func(m *member) bool { return !maps.EqualFunc(first, m.segments(), bytes.Equal) })
	})
	if l.uses("flip") || l.uses("rot:all") { // only the background pass finds some damage; stopAndCheckStores reports what is left
		for _, m := range l.members() {
			l.within(*patience, func() bool { _, ok := l.storectl("check", m.dir); return ok })
		}
	}
}

func (m *member) segments() map[string][]byte {
	segments := map[string][]byte{}
	names, _ := filepath.Glob(filepath.Join(m.dir, filePatterns()["log"]))
	for _, name := range names {
		if b := written(name); len(b) > 0 {
			segments[filepath.Base(name)] = b
		}
	}
	return segments
}

// stopAndCheckStores stops the leader last, and completes the history with its log.
func (l *load) stopAndCheckStores() {
	order := slices.Clone(l.members())
	if i := slices.Index(order, l.serving(order...)); i >= 0 {
		order[0], order[i] = order[i], order[0]
	}
	for _, m := range slices.Backward(order) {
		l.stop(m, syscall.SIGTERM)
	}
	if len(l.history.Sends) == 0 {
		return
	}
	for _, m := range order {
		if out, ok := l.storectl("check", m.dir); !ok {
			l.failf("storectl check %v:\n%.1000s", m, out)
		}
		l.checkKeys(m)
		if l.retention {
			l.checkAgedWork(m)
		}
	}
	s, err := rocketstore.Open(order[0].dir, &rocketstore.Options{ReadOnly: true})
	l.must(err)
	defer func() { _ = s.Close(l.t.Context()) }()
	start, end := s.Bounds()
	l.logf("the log has the offsets from %d to %d", start, end)
	if l.uses("overtake") { // other runs may delete only the aged store
		l.history.LogStart = start
	}
	for r, err := range (*assembly.Store)(s).Records(start) {
		if err != nil {
			l.failf("the log of %v: %v", order[0], err)
		} else if topic := string(r.Topic); slices.Contains(topics(), topic) {
			l.history.Stored = append(l.history.Stored, readOf(placeOf(topic, r.QueueID, r.QueueOffset), r.Body))
		}
	}
}

func (l *load) checkHistory() {
	h, outcomes := &l.history, map[faults.Outcome]int{}
	for i, s := range h.Sends {
		outcomes[s.Outcome]++
		if l.aborted.Load() && s.Outcome == faults.OK && s.At == nil { // its delay or its check may not be over
			h.Sends[i].Outcome = faults.Unknown
		}
	}
	found := h.Check()
	for _, kind := range slices.Sorted(maps.Keys(found)) {
		l.failf("%s: %s", kind, examples(found[kind]))
	}
	l.logf("sends: %d ok, %d failed or rolled back, %d unknown; %d reads, %d grants, %d messages in the log",
		outcomes[faults.OK], outcomes[faults.Failed], outcomes[faults.Unknown], len(h.Reads), len(h.Grants), len(h.Stored))
	if l.t.Failed() {
		b, err := json.Marshal(h)
		l.must(err)
		l.must(os.WriteFile(filepath.Join(l.dir, "history.json"), b, 0o600))
	}
}
