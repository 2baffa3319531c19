package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/replicated"
)

func (a *app) membersStatus() *cobra.Command {
	var peers peerList
	var protection replicated.Protection
	cmd := &cobra.Command{
		Use:   "status --peers LIST",
		Short: "Show each member's role, vote and lag",
		Long: `Show each member's role, vote and lag. LAG is the bytes of the leader's log that a member lacks.

The exit status is 0 if a leader serves clients and all members answer, vote, keep up and have
a working disk with space. The group needs as many voters as the brokers' own --peers list.
The status is 2 if no member answers, and 1 otherwise.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := replicated.NewClient(protection)
			if err != nil {
				return err
			}
			s, err := surveyMembers(cmd.Context(), client, peers)
			if err != nil {
				return err
			}
			rows := append(s.rows(), s.outsiders()...)
			if slices.ContainsFunc(rows, func(r memberRow) bool { return r.Problem != "" }) {
				a.status = max(a.status, statusFindings)
			}
			if !s.newest().Serving {
				a.missing(errors.New("no leader serves clients; more than half of the voting members must run and reach each other"))
			}
			a.remarkOnProtection(rows, protection)
			return a.printMembers(rows)
		},
	}
	peers.require(cmd)
	protectionFlags(cmd, &protection)
	return cmd
}

// memberSurvey holds the answers of the members, by address.
type memberSurvey map[string]memberAnswer

type memberAnswer struct {
	replicated.Status
	err error
}

// surveyMembers asks the given members for their status, and then the members that those name.
func surveyMembers(ctx context.Context, client *replicated.Client, addrs []string) (memberSurvey, error) {
	s := memberSurvey{}
	for len(addrs) > 0 {
		s.query(ctx, client, addrs)
		addrs = slices.DeleteFunc(s.addrs(), func(addr string) bool {
			_, asked := s[addr]
			return asked
		})
	}
	errs := []error{fmt.Errorf("no member answers on its port plus %d; do these brokers run with --peers?", replicated.PortOffset)}
	newest := s.newest()
	for _, addr := range slices.Sorted(maps.Keys(s)) {
		if m := s[addr]; m.err != nil {
			errs = append(errs, m.err)
		} else if m.Name != newest.Name {
			return nil, fmt.Errorf("%s is a member of %q, but %s of %q: name the members of one broker", addr, m.Name, newest.Addr, newest.Name)
		}
	}
	if newest.Addr == "" {
		if errors.Is(errors.Join(errs...), replicated.ErrNotAllowed) {
			errs[0] = errors.New("the members refuse this command's address: add it to their haAllowedAddresses")
		} else if errors.Is(errors.Join(errs...), replicated.ErrCredentials) {
			errs[0] = errors.New("the group is protected: give this command the members' credentials with --ha-secret-file or --ha-tls-dir")
		}
		return nil, errors.Join(errs...)
	}
	return s, nil
}

func (s memberSurvey) query(ctx context.Context, client *replicated.Client, addrs []string) {
	answers := make([]memberAnswer, len(addrs))
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() { answers[i].Status, answers[i].err = client.StatusOf(ctx, addr) })
	}
	all.Wait()
	for i, addr := range addrs {
		s[addr] = answers[i]
	}
}

// newest returns the most reliable status: a leader's if there is one, and of the highest term.
func (s memberSurvey) newest() (best replicated.Status) {
	for _, addr := range slices.Sorted(maps.Keys(s)) {
		m := s[addr]
		order := cmp.Or(cmp.Compare(oneIf(m.Role == replicated.Leader), oneIf(best.Role == replicated.Leader)), cmp.Compare(m.Term, best.Term))
		if m.err == nil && (best.Addr == "" || order > 0) {
			best = m.Status
		}
	}
	return best
}

// addrs returns the addresses of the current members.
func (s memberSurvey) addrs() (addrs []string) {
	for _, p := range s.newest().Peers {
		addrs = append(addrs, p.Addr)
	}
	return addrs
}

// memberRow is one line of "members status". LogEnd and Lag are -1 if the member does not answer.
type memberRow struct {
	Addr    string          `json:"addr"`
	ID      string          `json:"id"`
	Role    replicated.Role `json:"role"`
	Voter   bool            `json:"voter"`
	Term    uint64          `json:"term"`
	LogEnd  int64           `json:"logEnd"`
	Lag     int64           `json:"lag"`
	Problem string          `json:"problem,omitempty"`

	Protection replicated.ProtectionState `json:"protection,omitempty"`
}

// unreachable is the role shown for a member that does not answer.
const unreachable replicated.Role = "unreachable"

func (s memberSurvey) rows() (rows []memberRow) {
	newest := s.newest()
	for _, p := range newest.Peers {
		m := s[p.Addr]
		r := memberRow{Addr: p.Addr, ID: m.ID, Role: m.Role, Voter: p.Voter && p.ID == m.ID, Term: m.Term, LogEnd: m.LogEnd}
		r.Protection = m.Protection
		r.Lag = max(0, newest.LogEnd-r.LogEnd)
		switch {
		case m.err != nil:
			r = memberRow{Addr: p.Addr, ID: p.ID, Role: unreachable, Voter: p.Voter, LogEnd: -1, Lag: -1, Problem: m.err.Error()}
		case m.Protection == replicated.ProtectionOff && newest.Protection == replicated.ProtectionOn:
			r.Problem = "runs without the group's credentials"
		case m.Group != "" && newest.Group != "" && m.Group != newest.Group:
			r.Problem = "belongs to another raft group than " + newest.Addr
		case m.Short && m.Stuck == "" && m.Waiting == "":
			r.Problem = "short of disk space"
		case m.Problem() != "":
			r.Problem = m.Problem()
		case !r.Voter:
			r.Problem = "does not vote yet"
		case m.Hidden && slices.ContainsFunc(newest.Peers, func(p replicated.Peer) bool { return s[p.Addr].Findable }):
			r.Problem = "reaches no name server, although another member does"
		}
		rows = append(rows, r)
	}
	slices.SortFunc(rows, func(a, b memberRow) int { return cmp.Compare(a.Addr, b.Addr) })
	return rows
}

// outsiders returns a row for each broker that answered, but that the leader does not list.
func (s memberSurvey) outsiders() (rows []memberRow) {
	leader, shown := s.newest(), s.addrs()
	for _, addr := range slices.Sorted(maps.Keys(s)) {
		m := s[addr]
		if m.err != nil || !leader.Serving || slices.Contains(shown, m.Addr) {
			continue
		}
		problem := "not a member"
		if m.Group == leader.Group && m.Applied > 0 {
			problem = "was removed"
		}
		shown, rows = append(shown, m.Addr), append(rows, memberRow{
			Addr: m.Addr, ID: m.ID, Role: m.Role, Term: m.Term, LogEnd: m.LogEnd, Lag: max(0, leader.LogEnd-m.LogEnd),
			Problem: problem + `: stop it, or admit it with "storectl members add"`,
		})
	}
	return rows
}

func (a *app) printMembers(rows []memberRow) error {
	width := len("MEMBER")
	for _, r := range rows {
		width = max(width, len(r.Addr))
	}
	t := a.table(column{"MEMBER", width}, column{"ROLE", 11}, column{"VOTES", 5}, column{"TERM", -5}, column{"LOG END", -14},
		column{"LAG", -12}, column{"PROBLEM", 0})
	for _, r := range rows {
		votes := "no"
		if r.Voter {
			votes = "yes"
		}
		cells := []any{r.Addr, r.Role, votes, r.Term, r.LogEnd, r.Lag, r.Problem}
		if r.Role == unreachable {
			cells = []any{r.Addr, r.Role, votes, "-", "-", "-", strings.TrimPrefix(r.Problem, "member "+r.Addr+": ")}
		}
		if err := t.row(r, cells...); err != nil {
			return err
		}
	}
	return nil
}
