package main

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/survey"
)

// testMember is "storectl broker --peers" in this process.
type testMember struct {
	addr, dir string
	out, log  *guarded
	stop      func()
}

// newTestMembers returns members in the order of their addresses.
func newTestMembers(t *testing.T, n int) (members []*testMember) {
	for range n {
		members = append(members, &testMember{addr: testport.Addr(t), dir: filepath.Join(golden.TempDir(t), "store")})
	}
	slices.SortFunc(members, func(a, b *testMember) int { return strings.Compare(a.addr, b.addr) })
	return members
}

func peersOf(members ...*testMember) string {
	var list flags.Peers
	for _, m := range members {
		list = append(list, m.addr)
	}
	return list.String()
}

func (m *testMember) start(t *testing.T, peers string, more ...string) {
	ctx, cancel := context.WithCancel(t.Context())
	log, status := &guarded{}, make(chan int, 1)
	m.out, m.log = &guarded{}, log
	args := strings.Fields("broker --name shop --http :0 --election-timeout 250ms --set haEnable=false --set vipChannelEnable=false")
	args = append(args, more...)
	go func() {
		status <- run(ctx, append(args, "--store", m.dir, "--peers", peers, "--self", m.addr), m.out, log)
	}()
	m.stop = sync.OnceFunc(func() {
		cancel()
		require.Equal(t, cli.StatusFine, <-status, log.String())
		if t.Failed() {
			t.Log(log.String())
		}
	})
	t.Cleanup(m.stop)
}

func (m *testMember) metrics(t *testing.T) string {
	_, addr, _ := strings.Cut(m.out.String(), "metrics and health on ")
	return figuresOf{t, strings.TrimSpace(addr)}.get("/metrics")
}

// retryUntil repeats try until it reports success. On a loaded machine, an election may come between any two steps.
func retryUntil(t *testing.T, try func() (ok bool, seen string)) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		ok, seen := try()
		if ok {
			return
		}
		require.True(t, time.Now().Before(deadline), seen)
	}
}

// awaitMembers waits until the first member reports exactly these members, all healthy and with the whole log.
func awaitMembers(t *testing.T, members ...*testMember) {
	t.Helper()
	retryUntil(t, func() (bool, string) {
		status, out, errOut := call(t, "members", "status", "--json", "--peers", members[0].addr)
		var addrs flags.Peers
		for line := range strings.Lines(out) {
			var row survey.Row
			require.NoError(t, json.Unmarshal([]byte(line), &row))
			if row.Voter && row.Lag == 0 && row.LogEnd > 0 {
				addrs = append(addrs, row.Addr)
			}
		}
		return status == cli.StatusFine && addrs.String() == peersOf(members...), out + errOut
	})
}

func succeeds(t *testing.T, args ...string) string {
	t.Helper()
	status, out, errOut := call(t, args...)
	require.Equal(t, cli.StatusFine, status, errOut)
	return out
}

func TestAStoreGrowsToThreeMembersAndOutlivesTwoOfThem(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	all := newTestMembers(t, 4)
	a, b, c, d := all[0], all[1], all[2], all[3]
	succeeds(t, "put", b.dir, "--topic", "Orders", "--body", "x", "--tag", "first", "--segment-size", "65536", "--queue-segment-size", "2000",
		"--index-slots", "100", "--index-entries", "400")
	for _, m := range all[:3] {
		m.start(t, peersOf(a, b, c))
	}
	awaitMembers(t, a, b, c)

	retryUntil(t, func() (bool, string) {
		status, out, errOut := call(t, "members", "transfer", c.addr, "--peers", a.addr)
		metrics := c.metrics(t)
		lacks := func(metric string) bool { return !strings.Contains(metrics, "\nrocketstore_"+metric) }
		return status == cli.StatusFine && strings.Contains(out, c.addr+" leader") && !slices.ContainsFunc([]string{
			"member_leader 1\n", "member_voters 3\n", "member_term ", `member_lag_bytes{member="` + a.addr + "\"} 0\n", "broker_topics ",
		}, lacks), out + errOut + metrics
	})

	a.stop()
	retryUntil(t, func() (bool, string) {
		status, out, errOut := call(t, "members", "status", "--peers", b.addr)
		return status == cli.StatusFindings && strings.Contains(out, a.addr+" unreachable yes"), out + errOut
	})
	succeeds(t, "members", "remove", a.addr, "--peers", peersOf(a, b))
	a.start(t, peersOf(a, b, c))
	retryUntil(t, func() (bool, string) {
		status, out, errOut := call(t, "members", "status", "--peers", a.addr)
		log := a.log.String()
		return status == cli.StatusFindings && strings.Contains(out, "was removed:") && strings.Contains(log, "was removed"), out + errOut + log
	})
	succeeds(t, "members", "add", a.addr, "--peers", b.addr)
	awaitMembers(t, a, b, c)
	a.stop()
	succeeds(t, "members", "remove", a.addr, "--peers", b.addr)
	succeeds(t, "members", "add", d.addr, "--peers", b.addr)
	d.start(t, peersOf(b, c, d))
	awaitMembers(t, b, c, d)

	for _, m := range all {
		m.stop()
	}
	requireWritersRefuse(t, d.dir)
	require.Regexp(t, "LAST STORED.*\n.*cannot tell\n", succeeds(t, "members", "recover", d.dir, "--new-group"))
	b.dir, c.dir = golden.TempDir(t), golden.TempDir(t)
	for _, m := range all[1:] {
		m.start(t, peersOf(b, c, d))
	}
	awaitMembers(t, b, c, d)

	b.stop()
	succeeds(t, "members", "recover", b.dir, "--plain")
	succeeds(t, "put", b.dir, "--topic", "Orders", "--body", "x", "--tag", "second")
	require.Regexp(t, "(?s)first.*second", succeeds(t, "cat", b.dir))
}

// requireWritersRefuse checks that no verb writes to a member's directory, and that a backup of it is an ordinary store.
func requireWritersRefuse(t *testing.T, dir string) {
	backup, rebuilt := filepath.Join(golden.TempDir(t), "backup"), golden.TempDir(t)
	succeeds(t, "rebuild", dir, "--to", rebuilt)
	for _, args := range [][]string{
		{"put", dir, "--topic", "Orders", "--body", "x"},
		{"recover", dir},
		{"expire", dir, "--older-than", "1s"},
		{"repair", dir, "cut", "0"},
		{"swap", dir, "--from", rebuilt},
		{"broker", "--store", dir, "--port", "0"},
	} {
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusTrouble, status, args)
		require.Contains(t, errOut, "member of a replicated broker", args)
	}
	succeeds(t, "check", dir)
	succeeds(t, "repair", dir, "--list")
	succeeds(t, "snapshot", dir, "--to", backup)
	succeeds(t, "put", backup, "--topic", "Orders", "--body", "x")
}

func TestMembersExplainsWrongCommands(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"members":                                  "want status, add, remove, transfer or recover",
		"members list":                             "want status, add, remove, transfer or recover",
		"members status":                           `"peers" not set`,
		"members status --peers a":                 "want HOST:PORT",
		"members status --peers a:65534":           "from 1 to 65532",
		"members add --peers a:1":                  "usage: storectl members add",
		"members remove b --peers a:1":             "want HOST:PORT",
		"members recover store":                    "either --new-group or --plain",
		"members recover store --plain --self a:1": "go with --new-group",
		"broker --peers=":                          "want HOST:PORT",
		"broker --self a:1":                        "go with --peers",
	} {
		status, _, errOut := call(t, strings.Fields(command)...)
		require.Equal(t, cli.StatusTrouble, status, command)
		require.Contains(t, errOut, want, command)
	}
}

func TestPeersSkipsEmptyEntries(t *testing.T) {
	t.Parallel()
	for _, list := range []string{"a:1,b:2,", ",a:1,,b:2", " a:1; ,b:2;\n"} {
		var p flags.Peers
		require.NoError(t, p.Set(list))
		require.Equal(t, flags.Peers{"a:1", "b:2"}, p)
	}
	require.ErrorContains(t, new(flags.Peers).Set(" , "), "empty")
}

func TestMembersSaysThatItsAddressIsRefused(t *testing.T) {
	t.Parallel()
	all := newTestMembers(t, 3)
	all[0].start(t, peersOf(all...), "--set", "haAllowedAddresses=127.0.0.2")
	retryUntil(t, func() (bool, string) {
		_, _, errOut := call(t, "members", "status", "--peers", all[0].addr)
		return strings.Contains(errOut, "add it to their haAllowedAddresses") && all[0].out.String() != "", errOut
	})
}
