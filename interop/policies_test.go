//go:build interop

package interop_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
)

// The manual's account has only its policies. No request of the real clients may be denied.
func TestThePoliciesOfTheManualAreEnough(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	// The operator connects from 127.0.0.1. The clients get an address of the namespace that the example allows.
	const addr, host, topic = "127.0.0.1:10911", "10.0.3.7", "shop-orders"
	out, err := exec.Command("ip", "address", "add", host+"/32", "dev", "lo").CombinedOutput()
	require.NoError(t, err, "%s", out)
	ns := startOurs(t, namesrv.Options{})
	o := broker.Options{
		Name: "broker-a", AdvertisedIP: host, Port: 10911, NameServers: []string{ns.addr}, Dir: t.TempDir(), GRPC: grpcfront.New(),
		ACL: true, ACLFile: filepath.Join(t.TempDir(), "plain_acl.yml"),
	}
	_, err = o.SetProperties(strings.Join(append(quickGRPCSettings(), "transactionTimeOut=1000", "bindAddress=0.0.0.0"), "\n"))
	require.NoError(t, err)
	rules := policiesOfTheManual(t)
	require.NoError(t, os.WriteFile(o.ACLFile, []byte(rules+"globalWhiteRemoteAddresses: [127.0.0.1]\n"), 0o600))
	b := startOurBroker(t, o)
	createCaseTopics(t, addr, "shop")
	createTypedTopic(t, addr, topic, "MIXED")
	popMode := remoting.NewRequest(remoting.SetMessageRequestMode)
	popMode.Body = []byte(`{"topic":"` + topic + `","consumerGroup":"shop-pop","mode":"POP"}`)
	require.Equal(t, remoting.Success, ask(t, patience, addr, popMode).Code)
	require.Contains(t, ask(t, patience, host+":10911", popMode).Remark, "no access key")
	denied := b.broker.Stats().Denied

	login := fields{"endpoints": host + ":8081", "key": "shop-app", "secret": "change-me", "groups": "shop-"}
	t.Run("clients", func(t *testing.T) {
		c := grpcClient{startGRPCDriver(t, "java"), login}
		sideBySide := make(chan bool)
		go func() {
			sideBySide <- t.Run("remoting", func(t *testing.T) {
				workWithOneAccount(t, wire55().startJava(t, t.TempDir(), true, "rocketstore.interop.AccountDriver", ns.addr, topic, login["key"], login["secret"]))
			})
		}()
		runFiveCases(t, c, "shop")
		<-sideBySide
	})
	require.Equal(t, denied, b.broker.Stats().Denied)
}

// policiesOfTheManual returns the example in the section on policies.
func policiesOfTheManual(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../docs/operate/access.md")
	require.NoError(t, err)
	example := regexp.MustCompile("(?s)## Policies\n.*?```yaml\n(.*?)```").FindSubmatch(page)
	require.NotNil(t, example)
	return string(example[1])
}

// workWithOneAccount sends and consumes in each way that AccountDriver has.
func workWithOneAccount(t *testing.T, p *javaProcess) {
	p.logOnFailure(t, "remoting")
	kinds := map[string]string{"shop-push": "push", "shop-orderly": "orderly", "shop-lite": "lite", "shop-pull": "assigned", "shop-pop": "assigned"}
	p.do(t, "start")
	p.do(t, "send")
	for group, kind := range kinds {
		p.do(t, "consume", group, kind)
	}
	require.Equal(t, []string{"re-question"}, p.do(t, "request", "question"))
	want := []string{"batch", "checked", "committed", "delayed", "plain", "question"}
	for group := range kinds {
		eventually(t, patience, p, "the messages of "+group, func() bool {
			return slices.Equal(want, slices.Sorted(slices.Values(p.do(t, "seen", group))))
		})
	}
	require.Equal(t, []string{"plain"}, p.do(t, "query", "plain"))
	p.do(t, "stop")
}
