package replicated

import "github.com/rocketstore/rocketstore/internal/consensus"

// Role is what a member does at present.
type Role string

// The roles.
const (
	Starting  = Role(consensus.Starting) // looks for its group, or recovers its store
	Copying   = Role(consensus.Copying)  // copies the log from another member
	Follower  = Role(consensus.Follower)
	Candidate = Role(consensus.Candidate)
	Leader    = Role(consensus.Leader)
	Stopped   = Role(consensus.Stopped)
)

// Status is one member's view of itself and its group. It has what a probe or a metric needs.
type Status struct {
	ID, Addr  string // the ID is random, and belongs to the member's directory
	Role      Role
	Term      uint64
	Leader    string // address; empty if unknown
	Serving   bool   // it leads and accepts changes
	Voter     bool
	LogEnd    int64
	Peers     []Peer // including itself
	Listed    int    // length of its [Options].Peers
	Behind    bool   // it does not keep up with its leader
	Abstains  bool   // it takes no part in elections, because its disk may have lost entries
	Stuck     bool   // its disk hangs
	Short     bool   // of disk space
	Hidden    bool   // its broker reaches no name server
	Protected bool   // it refuses callers without credentials
	Mended    int64  // damaged places of its log and units of its queues that it has repaired since its start
	Differs   string // how the access rules and live settings of its broker differ from those of other members
	problem   string
}

// Peer is one member in the list of a group.
type Peer struct {
	Addr      string
	Voter     bool
	Refused   string // why its release may not take part, and what to do
	Reachable bool   // only the leader knows it
	Lag       int64  // bytes behind the leader; 0 unless Reachable
}

// Problem returns why the member is not ready, or "". A ready member serves, or keeps up with a leader and could replace it.
// Another member's downtime is no problem of this one, so a rolling restart can wait for each member in turn.
func (s Status) Problem() string { return s.problem }

// Status returns the member's current view. It also answers while the disk hangs.
func (m *Member) Status() Status {
	s := (*consensus.Member)(m).Status()
	view := Status{
		ID: s.ID, Addr: s.Addr, Role: Role(s.Role), Term: s.Term, Leader: s.Leader, Serving: s.Serving, Voter: s.Voter, LogEnd: s.LogEnd,
		Listed: s.Listed, Behind: s.Behind != "", Abstains: s.Abstains, Stuck: s.Stuck != "", Short: s.Short, Hidden: s.Hidden,
		Protected: s.Protection == consensus.ProtectionOn, Mended: s.Mended, Differs: s.Differs, problem: s.Problem(),
	}
	for _, p := range s.Peers {
		view.Peers = append(view.Peers, Peer{p.Addr, p.Voter, p.Refused, p.Reachable, p.Lag})
	}
	return view
}
