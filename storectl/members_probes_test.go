package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/survey"
)

// awaitProbe waits until a path answers with a status code and a text.
func (m *testMember) awaitProbe(t *testing.T, path string, code int, text string) {
	t.Helper()
	retryUntil(t, func() (bool, string) {
		_, addr, started := strings.Cut(m.out.String(), "metrics and health on ")
		if !started {
			return false, m.log.String()
		}
		defer http.DefaultClient.CloseIdleConnections()
		resp, err := http.Get("http://" + strings.TrimSpace(addr) + path)
		require.NoError(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.StatusCode == code && strings.Contains(string(body), text), string(body)
	})
}

func TestProbesFailForMissingVotersButNotForAnotherMembersRestart(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	all := newTestMembers(t, 3)
	a, b, c := all[0], all[1], all[2]
	small := strings.Fields("--set mappedFileSizeCommitLog=1048576 --set maxMessageSize=65536 --set maxHashSlotNum=100 --set maxIndexNum=400")
	a.start(t, peersOf(all...), small...)
	a.awaitProbe(t, "/readyz", http.StatusServiceUnavailable, "waits for")
	a.awaitProbe(t, "/healthz", http.StatusOK, "ok")
	b.start(t, peersOf(all...), small...)
	c.start(t, peersOf(all...), small...)
	c.awaitProbe(t, "/readyz", http.StatusOK, "ok")
	c.stop()
	a.awaitProbe(t, "/readyz", http.StatusOK, "ok")
	b.awaitProbe(t, "/metrics", http.StatusOK, "\nrocketstore_member_ready 1\n")

	succeeds(t, "members", "remove", c.addr, "--peers", a.addr)
	a.awaitProbe(t, "/readyz", http.StatusServiceUnavailable, "2 of 3 voters")
	b.awaitProbe(t, "/metrics", http.StatusOK, "\nrocketstore_member_ready 0\n")
	retryUntil(t, func() (bool, string) {
		status, out, errOut := call(t, "members", "status", "--peers", a.addr)
		return status == cli.StatusFindings && strings.Contains(out, "2 of 3 voters"), out + errOut
	})
	b.stop()
	a.awaitProbe(t, "/readyz", http.StatusServiceUnavailable, "does not follow a leader")
	a.awaitProbe(t, "/healthz", http.StatusOK, "ok")
}

func TestMembersStatusShowsEachMembersProblem(t *testing.T) {
	t.Parallel()
	peers := []consensus.Peer{{Addr: "a:1", Voter: true}, {Addr: "b:1", Voter: true}}
	leader := consensus.Status{Addr: "a:1", Role: consensus.Leader, Serving: true, Voter: true, Findable: true, Peers: peers}
	for want, s := range map[string]consensus.Status{
		"is stuck": {Stuck: "a write"}, "lags": {Behind: "lags"}, "may have lost": {Abstains: true}, "no name server": {Hidden: true},
		"copy the right file": {Differs: "its access rules differ from those of a:1"},
	} {
		s.Addr, s.Role, s.Leader, s.Voter, s.Peers = "b:1", consensus.Follower, "a:1", true, peers
		rows := survey.Answers{"a:1": {Status: leader}, "b:1": {Status: s}}.Rows()
		require.Empty(t, rows[0].Problem)
		require.Contains(t, rows[1].Problem, want)
	}
}

// yamlAt returns the value at a path of keys and indexes, separated by dots.
func yamlAt(v any, path string) any {
	for key := range strings.SplitSeq(path, ".") {
		if i, err := strconv.Atoi(key); err == nil {
			v = v.([]any)[i]
		} else {
			v = v.(map[string]any)[key]
		}
	}
	return v
}

func TestTheManualsStatefulSetFitsTheBroker(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile(filepath.Join("..", "docs", "operate", "kubernetes.md"))
	require.NoError(t, err)
	_, text, _ := strings.Cut(string(manual), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	var service, set, budget any
	d := yaml.NewDecoder(strings.NewReader(text))
	for _, doc := range []*any{&service, &set, &budget} {
		require.NoError(t, d.Decode(doc))
	}
	require.Equal(t, true, yamlAt(service, "spec.publishNotReadyAddresses"))
	require.Equal(t, "None", yamlAt(service, "spec.clusterIP"))
	require.Equal(t, "Parallel", yamlAt(set, "spec.podManagementPolicy"))
	require.Equal(t, yamlAt(service, "metadata.name"), yamlAt(set, "spec.serviceName"))
	for _, selector := range []any{yamlAt(service, "spec.selector"), yamlAt(set, "spec.selector.matchLabels"), yamlAt(budget, "spec.selector.matchLabels")} {
		require.Equal(t, yamlAt(set, "spec.template.metadata.labels"), selector)
	}

	container, port := yamlAt(set, "spec.template.spec.containers.0"), yamlAt(service, "spec.ports.0.port").(int)
	require.Equal(t, port+consensus.PortOffset, yamlAt(service, "spec.ports.1.port"))
	name := yamlAt(set, "metadata.name").(string)
	var peers, args []string
	for i := range yamlAt(set, "spec.replicas").(int) {
		peers = append(peers, name+"-"+strconv.Itoa(i)+"."+yamlAt(set, "spec.serviceName").(string)+".test.svc:"+strconv.Itoa(port))
	}
	env := strings.NewReplacer("$(POD)", name+"-1", "$(NS)", "test")
	for _, arg := range yamlAt(container, "args").([]any) {
		args = append(args, env.Replace(arg.(string)))
	}
	for probe, path := range map[string]string{"readinessProbe": "/readyz", "livenessProbe": "/healthz"} {
		require.Equal(t, path, yamlAt(container, probe+".httpGet.path"))
		require.Contains(t, args, "--http=0.0.0.0:"+strconv.Itoa(yamlAt(container, probe+".httpGet.port").(int)))
	}
	status, out, errOut := call(t, append(args, "--print")...)
	require.Equal(t, cli.StatusFine, status, errOut)
	require.Empty(t, errOut)
	require.Contains(t, out, "memberPeers="+strings.Join(peers, ",")+"\n")
	require.Contains(t, out, "memberSelf="+peers[1]+"\n")
	require.Contains(t, out, "haSecretFile="+yamlAt(container, "volumeMounts.1.mountPath").(string)+"/secret\n")
	require.Contains(t, out, "aclEnable=true\naclFile="+yamlAt(container, "volumeMounts.1.mountPath").(string)+"/plain_acl.yml\n")
	require.Contains(t, out, "storePathRootDir="+yamlAt(container, "volumeMounts.0.mountPath").(string)+"/")
}
