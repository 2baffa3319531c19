package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/consensus"
)

// Answers holds the answers of the members, by address.
type Answers map[string]Answer

// Answer is a member's status, or the error of asking for it.
type Answer struct {
	consensus.Status
	err error
}

// Ask asks the given members for their status, and then the members that those name.
func Ask(ctx context.Context, client *consensus.Client, addrs []string) (Answers, error) {
	s := Answers{}
	for len(addrs) > 0 {
		s.query(ctx, client, addrs)
		addrs = slices.DeleteFunc(s.Addrs(), func(addr string) bool {
			_, asked := s[addr]
			return asked
		})
	}
	errs := []error{fmt.Errorf("no member answers on its port plus %d; do these brokers run with --peers?", consensus.PortOffset)}
	newest := s.Newest()
	for _, addr := range slices.Sorted(maps.Keys(s)) {
		if m := s[addr]; m.err != nil {
			errs = append(errs, m.err)
		} else if m.Name != newest.Name {
			return nil, fmt.Errorf("%s is a member of %q, but %s of %q: name the members of one broker", addr, m.Name, newest.Addr, newest.Name)
		}
	}
	if newest.Addr == "" {
		if errors.Is(errors.Join(errs...), consensus.ErrNotAllowed) {
			errs[0] = errors.New("the members refuse this command's address: add it to their haAllowedAddresses")
		} else if errors.Is(errors.Join(errs...), consensus.ErrCredentials) {
			errs[0] = errors.New("the group is protected: give this command the members' credentials with --ha-secret-file or --ha-tls-dir")
		}
		return nil, errors.Join(errs...)
	}
	return s, nil
}

func (s Answers) query(ctx context.Context, client *consensus.Client, addrs []string) {
	answers := make([]Answer, len(addrs))
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() { answers[i].Status, answers[i].err = client.StatusOf(ctx, addr) })
	}
	all.Wait()
	for i, addr := range addrs {
		s[addr] = answers[i]
	}
}

// Newest returns the most reliable status: a leader's if there is one, and of the highest term.
func (s Answers) Newest() (best consensus.Status) {
	for _, addr := range slices.Sorted(maps.Keys(s)) {
		m := s[addr]
		leads, bestLeads := m.Role == consensus.Leader, best.Role == consensus.Leader
		better := leads
		if leads == bestLeads {
			better = m.Term > best.Term
		}
		if m.err == nil && (best.Addr == "" || better) {
			best = m.Status
		}
	}
	return best
}

// Addrs returns the addresses of the current members.
func (s Answers) Addrs() (addrs []string) {
	for _, p := range s.Newest().Peers {
		addrs = append(addrs, p.Addr)
	}
	return addrs
}

// Row is one line of "members status". LogEnd and Lag are -1 if the member does not answer.
type Row struct {
	Addr    string         `json:"addr"`
	ID      string         `json:"id"`
	Role    consensus.Role `json:"role"`
	Voter   bool           `json:"voter"`
	Term    uint64         `json:"term"`
	LogEnd  int64          `json:"logEnd"`
	Lag     int64          `json:"lag"`
	Problem string         `json:"problem,omitempty"`

	Protection consensus.ProtectionState `json:"protection,omitempty"`
	Differs    string                    `json:"differs,omitempty"`
}

// Unreachable is the role shown for a member that does not answer.
const Unreachable consensus.Role = "unreachable"

// Rows returns a row for each current member, by address.
func (s Answers) Rows() (rows []Row) {
	newest := s.Newest()
	for _, p := range newest.Peers {
		m := s[p.Addr]
		r := Row{Addr: p.Addr, ID: m.ID, Role: m.Role, Voter: p.Voter && p.ID == m.ID, Term: m.Term, LogEnd: m.LogEnd}
		r.Protection, r.Differs = m.Protection, m.Differs
		r.Lag = max(0, newest.LogEnd-r.LogEnd)
		switch {
		case m.err != nil:
			r = Row{Addr: p.Addr, ID: p.ID, Role: Unreachable, Voter: p.Voter, LogEnd: -1, Lag: -1, Problem: m.err.Error()}
		case s.refusalOf(p.Addr) != "":
			r.Problem = s.refusalOf(p.Addr)
		case m.Protection == consensus.ProtectionOff && newest.Protection == consensus.ProtectionOn:
			r.Problem = "runs without the group's credentials"
		case m.Group != "" && newest.Group != "" && m.Group != newest.Group:
			r.Problem = "belongs to another raft group than " + newest.Addr
		case m.Short && m.Stuck == "" && m.Waiting == "":
			r.Problem = "short of disk space"
		case m.Problem() != "":
			r.Problem = m.Problem()
		case !r.Voter:
			r.Problem = "does not vote yet"
		case m.Hidden && slices.ContainsFunc(newest.Peers, func(p consensus.Peer) bool { return s[p.Addr].Findable }):
			r.Problem = "reaches no name server, although another member does"
		case strings.Contains(m.Differs, consensus.RulesDiffer):
			r.Problem = consensus.RulesDiffer + ": copy the right file to all members"
		}
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Compare(a.Addr, b.Addr) })
	return rows
}

// refusalOf returns why another member refuses the one at an address, or "". The leader may itself be too old to tell.
func (s Answers) refusalOf(addr string) string {
	for _, m := range s {
		for _, p := range m.Peers {
			if p.Addr == addr && p.Refused != "" {
				return p.Refused
			}
		}
	}
	return ""
}

// Outsiders returns a row for each broker that answered, but that the leader does not list.
func (s Answers) Outsiders() (rows []Row) {
	leader, shown := s.Newest(), s.Addrs()
	for _, addr := range slices.Sorted(maps.Keys(s)) {
		m := s[addr]
		if m.err != nil || !leader.Serving || slices.Contains(shown, m.Addr) {
			continue
		}
		problem := "not a member"
		if m.Group == leader.Group && m.Applied > 0 {
			problem = "was removed"
		}
		shown, rows = append(shown, m.Addr), append(rows, Row{
			Addr: m.Addr, ID: m.ID, Role: m.Role, Term: m.Term, LogEnd: m.LogEnd, Lag: max(0, leader.LogEnd-m.LogEnd),
			Problem: problem + `: stop it, or admit it with "storectl members add"`,
		})
	}
	return rows
}
