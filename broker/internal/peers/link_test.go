package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/format/layout"
)

const firstRules = "accounts:\n  - {accessKey: first, secretKey: top-secret}\n"

// trio is three links without a network. It is also the term of their leader.
type trio struct {
	testing.TB
	links      [3]*Link
	down       [3]bool
	protection consensus.ProtectionState
	term       uint64
}

func (g *trio) Number() uint64 { return g.term }
func (g *trio) Verify() error  { return nil }

func newTrio(t testing.TB) *trio {
	g := &trio{TB: t, protection: consensus.ProtectionOn, term: 1}
	for i := range g.links {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, layout.Raft), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "acl.yml"), []byte(firstRules), 0o600))
		g.start(i, dir)
	}
	return g
}

func (g *trio) start(i int, dir string) {
	rules, err := acl.Open(filepath.Join(dir, "acl.yml"))
	require.NoError(g, err)
	status := func() consensus.Status {
		voters := []consensus.Peer{{Addr: "0", Voter: true}, {Addr: "1", Voter: true}, {Addr: "2", Voter: true}}
		return consensus.Status{Group: "g", Addr: strconv.Itoa(i), Protection: g.protection, Peers: voters}
	}
	g.links[i] = New(Options{
		Dir: dir, Rules: rules, Status: status, Logger: slog.New(slog.DiscardHandler),
		Settings: func() map[string]string { return nil }, Follow: func(string) error { return nil },
	})
	g.links[i].opts.Ask = func(_ context.Context, addr string, request []byte) ([]byte, error) {
		if g.down[addr[0]-'0'] {
			return nil, errors.New("down")
		}
		protected := g.protection == consensus.ProtectionOn
		answer := g.links[addr[0]-'0'].Answer(request, protected)
		if !protected && strings.Contains(string(request)+string(answer), `"rules"`) {
			g.Error("rules travel without protection")
		}
		return answer, nil
	}
}

func (g *trio) add(leader int, key string) (string, error) {
	l := g.links[leader]
	return l.ChangeRules(g.Context(), g, Edit{}, func() error {
		return l.opts.Rules.Edit(func(r *acl.Rules) error {
			r.Accounts[key] = &acl.Account{AccessKey: key, SecretKey: "12345678"}
			return nil
		})
	})
}

func (g *trio) accounts(i int) []string {
	r, err := g.links[i].opts.Rules.Rules(time.Now())
	require.NoError(g, err)
	return slices.Collect(maps.Keys(r.Accounts))
}

func TestEachLeaderHasEveryChangeThatHasSucceeded(t *testing.T) {
	g, rng := newTrio(t), rand.New(rand.NewPCG(1, 2))
	var promised []string
	for ; g.term < 40; g.term++ {
		order := rng.Perm(3)
		leader, other, absent := order[0], order[1], order[2]
		g.down[leader], g.down[other], g.down[absent] = false, false, true
		g.start(other, g.links[other].opts.Dir)
		require.NoError(t, g.links[leader].CatchUp(t.Context()))
		require.Subset(t, g.accounts(leader), promised)
		g.down[other] = rng.IntN(3) == 0
		key := fmt.Sprint("account", g.term)
		warning, err := g.add(leader, key)
		if g.down[other] {
			require.ErrorContains(t, err, "a failover may undo it")
			require.False(t, g.links[leader].meetsMajority(t.Context()))
		} else {
			require.NoError(t, err)
			require.Contains(t, warning, strconv.Itoa(absent)+" (down)")
			promised = append(promised, key)
		}
	}
}

func TestRulesDoNotTravelOnceTheProtectionHasEnded(t *testing.T) {
	g := newTrio(t)
	g.down[2] = true
	_, err := g.add(0, "second")
	require.NoError(t, err)
	g.down[2], g.protection = false, consensus.ProtectionOff
	require.Equal(t, "its access rules differ from those of 2", g.links[0].compare(t.Context()))
	require.NotEmpty(t, g.links[2].compare(t.Context()))
	require.Len(t, g.accounts(2), 1)
}

func TestRulesCannotChangeWhileTheProtectionIsSwitchedOn(t *testing.T) {
	g := newTrio(t)
	g.protection = consensus.ProtectionSwitching
	_, err := g.add(0, "second")
	require.ErrorIs(t, err, errSwitching)
	require.Len(t, g.accounts(0), 1)
}

func TestAFollowerServesOnlyWhileAMajorityConfirmsItsRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTrio(t)
		g.down[2] = true
		_, err := g.add(0, "second")
		require.NoError(t, err)
		current := func() bool { g.links[2].compare(t.Context()); return g.links[2].Current() }

		g.down = [3]bool{true, true, false}
		require.False(t, current(), "it is alone")
		g.down[1], g.protection = false, consensus.ProtectionSwitching
		require.False(t, current(), "it cannot fetch the newer rules")
		require.False(t, g.links[2].meetsMajority(t.Context()))
		g.protection = consensus.ProtectionOn
		require.True(t, current())
		require.Len(t, g.accounts(2), 2)

		g.down[1] = true
		require.True(t, current())
		time.Sleep(lease)
		require.False(t, current(), "it is cut off")
	})
}

func TestAMemberThatCannotSaveRulesObeysThemAndSaysSo(t *testing.T) {
	g := newTrio(t)
	file := filepath.Join(g.links[1].opts.Dir, "acl.yml")
	require.NoError(t, errors.Join(os.Remove(file), os.Mkdir(file, 0o700)))
	warning, err := g.add(0, "second")
	require.NoError(t, err)
	require.Contains(t, warning, "1 (cannot save")
	require.Contains(t, g.links[1].compare(t.Context()), "cannot save")
	require.NoError(t, os.Remove(file))
	require.Empty(t, g.links[1].compare(t.Context()))
	require.Len(t, g.accounts(1), 2)
}

func TestOnlyTheMeaningOfAFileCountsAsADifference(t *testing.T) {
	g := newTrio(t)
	for text, differs := range map[string]bool{"# ours\r\n" + firstRules: false, strings.ReplaceAll(firstRules, "top", "less"): true} {
		require.NoError(t, os.WriteFile(filepath.Join(g.links[1].opts.Dir, "acl.yml"), []byte(text), 0o600))
		require.Equal(t, differs, g.links[0].compare(t.Context()) != "")
	}
}

func FuzzAStrangerNeitherReadsNorChangesRules(f *testing.F) {
	g := newTrio(f)
	_, err := g.add(0, "second")
	require.NoError(f, err)
	f.Add([]byte(`{"version":{"group":"g"}}`))
	f.Add([]byte(`{"version":{"group":"g","term":9},"rules":"YWNjb3VudHM6IFtd"}`))
	f.Fuzz(func(t *testing.T, request []byte) {
		var answer letter
		require.NoError(t, json.Unmarshal(g.links[0].Answer(request, false), &answer))
		require.Empty(t, answer.Rules)
		require.Equal(t, version{"g", 1, 1}, g.links[0].version)
	})
}
