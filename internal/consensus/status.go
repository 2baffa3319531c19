package consensus

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/wire/protect"
)

// Role is what a member does at present.
type Role string

// The roles.
const (
	Starting  Role = "starting" // looks for its group, or recovers its store
	Copying   Role = "copying"  // copies the log from another member
	Follower  Role = "follower"
	Candidate Role = "candidate"
	Leader    Role = "leader"
	Stopped   Role = "stopped"
)

func (r Role) takesEntries() bool { return r == Follower || r == Candidate || r == Leader }

// Status is one member's view of itself and its group.
type Status struct {
	Name      string `json:"name"`
	Group     string `json:"group"` // random id of the group; empty before the member has one
	ID        string `json:"id"`    // random id of the member's directory
	Addr      string `json:"addr"`
	Role      Role   `json:"role"`
	Term      uint64 `json:"term"`
	Leader    string `json:"leader"`  // address; empty if unknown
	Serving   bool   `json:"serving"` // it leads and accepts changes
	Voter     bool   `json:"voter"`
	HasData   bool   `json:"hasData"`
	Short     bool   `json:"short"`     // of disk space
	Applied   uint64 `json:"applied"`   // index of its last change, or of the snapshot that it copies
	Committed uint64 `json:"committed"` // index; also counts raft's own entries
	LogStart  int64  `json:"logStart"`
	LogEnd    int64  `json:"logEnd"`
	DiskUsed  int64  `json:"diskUsed"`          // bytes
	DiskTotal int64  `json:"diskTotal"`         // bytes; 0 if unknown
	Waiting   string `json:"waiting,omitempty"` // what it waits for
	Layout    Layout `json:"layout"`
	Peers     []Peer `json:"peers"` // including itself

	Listed   int           `json:"listed"`           // length of its [Options].Peers
	Stuck    string        `json:"stuck,omitempty"`  // the work in which its disk hangs
	DiskWait time.Duration `json:"diskWait"`         // the longest stall of its disk that was seen in the last seconds
	Behind   string        `json:"behind,omitempty"` // describes its lag, if it does not keep up with its leader
	Findable bool          `json:"findable"`         // [Options].Findable returns true
	Hidden   bool          `json:"hidden"`           // [Options].Findable returns false

	// Protection is how it treats callers without credentials.
	Protection ProtectionState `json:"protection"`

	// Differs says how the access rules and live settings of its broker differ from those of other members.
	Differs string `json:"differs,omitempty"`

	// Mended counts the damaged places of its log and the units of its queues that it has repaired since its start.
	Mended int64 `json:"mended"`

	// Abstains is true while it takes no part in elections, because its disk may have lost entries.
	Abstains bool `json:"abstains"`
	// LastTerm and LastIndex name the newest entry that it has acknowledged.
	LastTerm  uint64 `json:"lastTerm"`
	LastIndex uint64 `json:"lastIndex"`
	// Release is the number of its release; see upgrade.go. Kinds is for the previous one.
	Release int      `json:"release,omitempty"`
	Kinds   []string `json:"kinds,omitempty"`
}

// Peer is one member in the list of a group. Only the leader fills the fields after Refused.
type Peer struct {
	Addr      string `json:"addr"`
	ID        string `json:"id"` // empty until it has joined
	Voter     bool   `json:"voter"`
	Refused   string `json:"refused,omitempty"` // why its release may not take part
	Reachable bool   `json:"reachable"`
	Lag       int64  `json:"lag"` // bytes behind the leader; 0 unless Reachable
}

// Status returns the member's current view. It also answers while the disk hangs.
func (m *Member) Status() Status {
	m.mu.Lock()
	s := Status{
		Name: m.opts.Name, Group: m.identity.Group, ID: m.identity.ID, Addr: m.opts.Self, Role: Starting,
		Applied: m.state.Index, Waiting: m.waiting, Layout: m.identity.Layout, Protection: m.guard.state(),
		Release: m.opts.release, Kinds: allKinds(),
	}
	peers, copying := m.state.Peers, m.copying
	m.mu.Unlock()
	if store := m.store.Load(); store != nil {
		s.LogStart, s.LogEnd = store.Bounds()
		if u := m.lastUsage(); u.Total > 0 {
			s.DiskUsed, s.DiskTotal, s.Short = u.Used, u.Total, m.isShort(u, &s.Layout)
		}
	}
	s.Mended = m.peerRepairs.count.Load()
	s.HasData = m.hasData.Load() || s.LogEnd > 0
	if r := m.raft.Load(); r != nil {
		leader, _ := r.LeaderWithID()
		s.Role, s.Term, s.Leader, s.Committed = Role(strings.ToLower(r.State().String())), r.CurrentTerm(), hostPort(leader), r.CommitIndex()
		said := m.files.Testimony()
		s.Abstains, s.LastTerm, s.LastIndex = said.Doubt, said.Last.Term, said.Last.Index
	}
	if m.ctx.Err() != nil {
		s.Role = Stopped
	} else if copying > 0 {
		s.Role, s.Applied = Copying, copying
	}
	if m.removed.Load() {
		s.Waiting = "`storectl members add`, because it was removed from the group"
	}
	if peers == nil {
		peers = m.opts.Peers
	}
	if b := m.opts.Broker; b != nil {
		s.Differs = b.Differs()
	}
	m.describeHealth(&s)
	m.describePeers(&s, peers)
	return s
}

func (m *Member) describePeers(s *Status, peers []string) {
	var reports map[string]Status
	if t := m.term.Load(); t != nil && s.Role == Leader {
		reports, s.Serving = t.lastReports(), t.serving.Load() && t.number == s.Term
	}
	servers := m.servers()
	for _, addr := range peers {
		p := Peer{Addr: addr}
		if i := slices.IndexFunc(servers, func(s raft.Server) bool { return hostPort(s.Address) == addr }); i >= 0 {
			p.ID, p.Voter = string(servers[i].ID), servers[i].Suffrage == raft.Voter
		}
		if err := m.refusalOf(addr); err != nil {
			p.Refused = err.Error()
		}
		if r, ok := reports[addr]; ok {
			p.Reachable, p.Lag = true, max(0, reports[s.Addr].LogEnd-r.LogEnd)
		}
		if p.Voter && p.ID == s.ID {
			s.Voter = true
		}
		s.Peers = append(s.Peers, p)
	}
}

// survey asks members for their status, all at once. The result holds those that answered, and this member.
func (m *Member) survey(ctx context.Context, addrs []string) map[string]Status {
	answers := map[string]Status{m.opts.Self: m.Status()}
	var mu sync.Mutex
	var all sync.WaitGroup
	for i, addr := range addrs {
		if addr == m.opts.Self || slices.Contains(addrs[:i], addr) {
			continue
		}
		all.Go(func() {
			resp, err := m.askStatus(ctx, addr)
			if err != nil {
				if resp.Final || errors.Is(err, protect.ErrNoHandshake) {
					m.warnOnce(err)
				}
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[addr] = resp.Status
		})
	}
	all.Wait()
	return answers
}
