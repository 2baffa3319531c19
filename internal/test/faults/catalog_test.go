//go:build faults && linux

package faults_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/test/faults"
	settings "github.com/rocketstore/rocketstore/network"
)

// scene is one fault at work. The roles are those at its start.
type scene struct {
	*load
	rng          *rand.Rand
	leader, a, b *member
	alone        bool // no other fault runs at the same time
}

type class int

const (
	passing  class = iota // ends by itself, so it can accompany any other fault
	restarts              // ends and starts processes; a step has at most one such fault
	byName                // like restarts, but too long for random schedules
)

// fault undoes what it did to the network and the processes before it returns.
type fault struct {
	class class
	run   func(*scene)
}

func catalog() map[string]fault {
	all := map[string]fault{
		"partition":          {passing, func(s *scene) { s.hold(s.cutPeers(s.leader)) }},
		"partition:follower": {passing, func(s *scene) { s.hold(s.cutPeers(s.a)) }},
		"isolate":            {passing, func(s *scene) { s.hold(s.cut(s.leader.bind, s.a.bind, s.b.bind, clients, nameServer)) }},
		"bridge":             {passing, func(s *scene) { s.hold(s.cut(s.leader.bind, s.a.bind)) }},
		"oneway:out":         {passing, func(s *scene) { s.hold(s.fromLeader(silence)) }},
		"oneway:in":          {passing, func(s *scene) { s.hold(s.toLeader(silence)) }},
		"oneway:calls-out":   {passing, func(s *scene) { s.hold(s.fromLeader(noCalls)) }},
		"oneway:calls-in":    {passing, func(s *scene) { s.hold(s.toLeader(noCalls)) }},
		"reset":              {passing, func(s *scene) { s.hold(s.toLeader(reset)) }},
		"flap":               {passing, (*scene).flap},
		"names":              {passing, func(s *scene) { s.hold(s.cut(nameServer, s.leader.bind, s.a.bind, s.b.bind)) }},
		"names:leader":       {passing, func(s *scene) { defer s.cut(nameServer, s.leader.bind)(); s.expectSuccessor() }},
		"lockrace":           {passing, (*scene).lockRace},
		"stop":               {passing, func(s *scene) { s.hold(suspend(s.leader)) }},
		"stop:follower":      {passing, func(s *scene) { s.hold(suspend(s.a)) }},
		"disk":               {passing, func(s *scene) { s.hangDisk(s.leader) }},
		"disk:follower":      {passing, func(s *scene) { s.hangDisk(s.a) }},
		"transfer":           {passing, func(s *scene) { s.expect(s.a.name+" leads", s.transferTo(s.a)) }},
		"kill":               {restarts, func(s *scene) { s.kill(s.leader) }},
		"kill:follower":      {restarts, func(s *scene) { s.kill(s.a) }},
		"kill:all":           {restarts, func(s *scene) { s.kill(s.leader, s.a, s.b) }},
		"rolling":            {restarts, func(s *scene) { s.roll(func(*member) {}) }},
		"protect":            {restarts, (*scene).protect},
		"replace":            {restarts, (*scene).replace},
		"replace:disk":       {restarts, func(s *scene) { m := s.anyMember(); s.stop(m, syscall.SIGKILL); s.startEmpty(m) }},
		"rot":                {restarts, func(s *scene) { s.rot(s.leader) }},
		"rot:follower":       {restarts, func(s *scene) { s.rot(s.a) }},
		"rot:all":            {restarts, (*scene).rotAll},
		"rot:compacted":      {restarts, (*scene).rotCompacted},
		"lose:oldest":        {restarts, (*scene).loseOldest},
		"lose:segment":       {restarts, func(s *scene) { s.loseRunning("oldlog") }},
		"lose:compacted":     {restarts, func(s *scene) { s.loseRunning("compacted") }},
		"slow":               {byName, (*scene).slowLink},
		"overtake":           {byName, (*scene).overtake},
		"upgrade":            {byName, (*scene).upgrade},
		"refuse":             {byName, (*scene).refuse},
	}
	for _, how := range []string{"flip", "cut"} {
		for kind := range filePatterns() {
			if kind == "compacted" && how == "flip" { // no checksum covers a key; see rotCompacted
				continue
			}
			all[how+":"+kind] = fault{restarts, func(s *scene) { s.damageStopped(how, kind) }}
		}
		all["amnesia:"+how] = fault{restarts, func(s *scene) { s.amnesia(how, syscall.SIGTERM) }}
		all["amnesia:"+how+"-killed"] = fault{restarts, func(s *scene) { s.amnesia(how, syscall.SIGKILL) }}
	}
	return all
}

func (s *scene) sleep(least, most time.Duration) {
	time.Sleep(least + time.Duration(s.rng.Int64N(int64(most-least))))
}

// hold keeps a fault long enough for an election, and then lifts it.
func (s *scene) hold(lift func()) {
	s.sleep(3*time.Second, 5*time.Second)
	lift()
}

// expect waits for the group's reaction to a fault. A second fault may prevent the reaction, so then it is not required.
func (s *scene) expect(what string, ok func() bool) {
	from := s.now()
	if s.alone {
		s.await(what, ok)
	} else if !s.within(8*time.Second, ok) {
		return
	}
	s.logf("  %s after %.1f s", what, (s.now() - from).Seconds())
}

func (s *scene) expectSuccessor() {
	s.expect("another member leads", func() bool { return s.serving(s.a, s.b) != nil })
	if s.alone {
		s.awaitSends()
	}
}

func (s *scene) anyMember() *member { return []*member{s.leader, s.a, s.b}[s.rng.IntN(3)] }

func (s *scene) cutPeers(m *member) (lift func()) {
	peers := []string{s.leader.bind, s.a.bind, s.b.bind}
	return s.cut(m.bind, slices.DeleteFunc(peers, func(p string) bool { return p == m.bind })...)
}

func (s *scene) fromLeader(e effect) (lift func()) {
	return s.impose(rule{e, s.leader.bind, s.a.bind}, rule{e, s.leader.bind, s.b.bind})
}

func (s *scene) toLeader(e effect) (lift func()) {
	return s.impose(rule{e, s.a.bind, s.leader.bind}, rule{e, s.b.bind, s.leader.bind})
}

func (s *scene) flap() {
	for range 5 {
		lift := s.cutPeers(s.anyMember())
		s.sleep(200*time.Millisecond, 1500*time.Millisecond)
		lift()
		s.sleep(50*time.Millisecond, 400*time.Millisecond)
	}
}

// lockRace keeps the leader from its peers until its successor grants locks; see requestLocks.
func (s *scene) lockRace() {
	defer s.cutPeers(s.leader)()
	since := s.now()
	s.expect("another member grants locks", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.ContainsFunc(s.history.Grants, func(g faults.Grant) bool { return g.Call > since && g.Client != "client-of-"+s.leader.name })
	})
}

func suspend(m *member) (resume func()) {
	p := m.process.Load().Process
	_ = p.Signal(syscall.SIGSTOP) // a second fault may have ended the process
	return func() { _ = p.Signal(syscall.SIGCONT) }
}

func (s *scene) hangDisk(m *member) {
	m.disk.hangs.Add(1)
	defer m.disk.hangs.Add(-1)
	if m == s.leader {
		s.expectSuccessor()
	}
	probe := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	s.expect("/readyz of "+m.name+" and `members status` fail", func() bool {
		resp, err := probe.Get("http://" + m.bind + httpPort + "/readyz")
		if err != nil || resp.Body.Close() != nil || resp.StatusCode == http.StatusOK {
			return false
		}
		_, ok := s.admin("status")
		return !ok
	})
}

// transferTo returns a condition that asks for the transfer until the member leads.
func (s *scene) transferTo(m *member) func() bool {
	return func() bool {
		s.admin("transfer", m.addr())
		return s.status(m).Serving
	}
}

func (s *scene) kill(victims ...*member) {
	for _, m := range victims {
		s.stop(m, syscall.SIGKILL)
	}
	s.sleep(0, 3*time.Second)
	for _, m := range victims {
		s.start(m)
	}
}

func (s *scene) restart(m *member) {
	s.stop(m, syscall.SIGTERM)
	s.start(m)
	s.awaitWhole()
	s.awaitSends()
}

// roll changes and restarts one member at a time.
func (s *scene) roll(change func(*member)) {
	for _, i := range s.rng.Perm(len(s.members())) {
		change(s.members()[i])
		s.restart(s.members()[i])
	}
}

// protect gives the members a secret by a rolling restart. The rest of the schedule runs protected.
func (s *scene) protect() {
	if s.keyed.Load() == nil {
		s.must(os.WriteFile(s.secretFile(), fmt.Appendf(nil, "%016x%016x", rand.Uint64(), rand.Uint64()), 0o600))
		keyed, err := consensus.NewClient(settings.Protection{SecretFile: s.secretFile()})
		s.must(err)
		s.keyed.Store(keyed)
	}
	s.roll(func(m *member) { m.settings = append(s.brokerSettings(), "haSecretFile="+s.secretFile()) })
	for _, m := range s.members() {
		s.await(m.name+" is protected", func() bool { return s.status(m).Protection == consensus.ProtectionOn })
		if _, err := new(consensus.Client).StatusOf(s.t.Context(), m.addr()); err == nil {
			s.failf("%v answers a caller without the secret", m)
		}
	}
}

// replace swaps an unreachable member for one at a new address. The removed member then returns for a while.
func (s *scene) replace() {
	gone := s.anyMember()
	fresh := s.newMember(gone.program)
	fresh.settings = gone.settings
	lift := s.cutPeers(gone)
	defer lift()
	change := func(verb string, m *member) {
		s.await("`members "+verb+"` takes effect", func() bool {
			if _, ok := s.admin(verb, m.addr()); ok {
				return true
			}
			view := s.status(s.awaitLeader()) // a command that failed may still have worked
			return view.Serving && slices.ContainsFunc(view.Peers, func(p consensus.Peer) bool { return p.Addr == m.addr() }) == (verb == "add")
		})
	}
	change("remove", gone)
	change("add", fresh)
	list := slices.Clone(s.members())
	list[slices.Index(list, gone)] = fresh
	s.listed.Store(&list)
	s.start(fresh)
	lift()
	s.hold(func() { s.stop(gone, syscall.SIGTERM) })
}

// slowLink sends a burst that takes a follower's link more than twenty seconds.
func (s *scene) slowLink() {
	defer s.impose(rule{slow, s.leader.bind, s.a.bind}, rule{slow, s.b.bind, s.a.bind})()
	together(slices.Repeat([]func(){s.sendFiller}, 12)...)
	var end int64
	s.await("the leader answers", func() bool { end = s.status(s.awaitLeader()).LogEnd; return end > 0 })
	s.expect(s.a.name+" has the burst", func() bool { return s.status(s.a).LogEnd >= end })
}
