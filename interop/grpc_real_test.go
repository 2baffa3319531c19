//go:build interop

package interop_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/namesrv"
)

// The default addresses of a broker, in a test's network namespace.
const (
	defaultRemoting = "127.0.0.1:10911"
	defaultGRPC     = "127.0.0.1:8081"
)

// The cases expect nothing that the original does not do.
func TestGRPCCasesHoldForTheRealBroker(t *testing.T) {
	if !inNamespaceWithClients(t) {
		return
	}
	startRealWithProxy(t, "mappedFileSizeCommitLog=67108864\ntransactionCheckInterval=5000\nwaitTimeMillsInSendQueue=10000\n")
	for _, language := range []string{"java", "python", "node"} {
		t.Run(language, func(t *testing.T) {
			createCaseTopics(t, defaultRemoting, language)
			runFiveCases(t, grpcClient{startGRPCDriver(t, language), fields{"endpoints": defaultGRPC}}, language)
		})
	}
}

// GrpcContract.java checks limits, error texts, redeliveries, filters and resets. Our broker has its default settings.
func TestGRPCContractHoldsForBothBrokers(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	check := func(t *testing.T, names string) {
		p := wireLine{module: "grpc50"}.startJava(t, t.TempDir(), false, "rocketstore.interop.GrpcContract", names, defaultGRPC)
		eventually(t, 3*patience, p, "the end of the checks", p.exited)
		t.Log(p.log)
		require.True(t, p.cmd.ProcessState.Success())
	}
	t.Run("ours", func(t *testing.T) { check(t, startGRPCBroker(t, builtStorectl(t), 0).names) })
	t.Run("real", func(t *testing.T) {
		// With the default maxMessageSize, the largest timer that the original accepts stops all later ones.
		// It marks a commit seconds later. On a slow machine, the default transactionTimeOut lets a check come first.
		_, names := startRealWithProxy(t, "maxMessageSize=4300000\nenablePropertyFilter=true\nwaitTimeMillsInSendQueue=10000\n"+
			"transactionTimeOut=20000\n")
		check(t, names)
	})
}

// startRealWithProxy starts the real 5.3.3 broker and its proxy in one process, at the default addresses. settings holds
// lines for broker.conf. It also returns the address of the name server.
func startRealWithProxy(t *testing.T, settings string) (p *javaProcess, names string) {
	t.Helper()
	ns, home := startOurs(t, namesrv.Options{}), t.TempDir()
	brokerFile, proxyFile := filepath.Join(home, "broker.conf"), filepath.Join(home, "rmq-proxy.json")
	require.NoError(t, os.WriteFile(brokerFile, []byte("brokerName=broker-a\nbrokerIP1=127.0.0.1\ndiskMaxUsedSpaceRatio=95\n"+settings), 0o600))
	require.NoError(t, os.WriteFile(proxyFile, fmt.Appendf(nil, `{"proxyMode":"local","namesrvAddr":%q,"localServeAddr":"127.0.0.1"}`, ns.addr), 0o600))
	p = wireLine{module: "proxy53"}.startJava(t, home, false, "org.apache.rocketmq.proxy.ProxyStartup", "-bc", brokerFile, "-pc", proxyFile)
	p.logOnFailure(t, "the real broker")
	p.awaitListening(t, defaultRemoting, defaultGRPC)
	eventually(t, patience, p, "the broker at the name server", func() bool { return len(ns.brokers(t, "DefaultCluster")) == 1 })
	return p, ns.addr
}

func (p *javaProcess) awaitListening(t *testing.T, addrs ...string) {
	t.Helper()
	for _, addr := range addrs {
		eventually(t, patience, p, "a listener at "+addr, func() bool {
			require.False(t, p.exited(), "%s", p.log)
			conn, err := net.Dial("tcp", addr)
			return err == nil && conn.Close() == nil
		})
	}
}
