//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// The parts mostly wait, so they all run side by side, with one process for the clients of each language.
func TestGRPCClientsUseOurBroker(t *testing.T) {
	if !inNamespaceWithClients(t) {
		return
	}
	program := builtStorectl(t)
	cert, key := certificate(t)
	t.Setenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", cert) // Python and Node verify the server
	languages := []string{"go", "java", "python", "node"}
	drivers := map[string]*grpcDriver{}

	// The brokers start first and so end last. Node's client ends its process if a connection breaks just after a shutdown.
	slot := 0
	nextBroker := func() *grpcBroker {
		slot++
		return startGRPCBroker(t, program, slot, quickGRPCSettings()...)
	}
	plain, secured := nextBroker(), nextBroker()
	embedded := rocketstoretest.StartWith(t, &rocketstoretest.Options{Broker: broker.Options{GRPC: grpcfront.New()}})
	parts := map[string]func(*testing.T){
		"README": func(t *testing.T) { runManualSnippet(t, program) },
		"secure": func(t *testing.T) { runSecured(t, secured, drivers, cert, key) },
		"cases": func(t *testing.T) {
			forEachClient(t, drivers, plain.endpoints, func(t *testing.T, c grpcClient, language string) {
				createCaseTopics(t, plain.addr, language)
				runFiveCases(t, c, language)
			})
		},
		// Apache's stubs and ours are in this binary together. The clients create the topic, and filter by SQL92.
		"embedded": func(t *testing.T) {
			forEachClient(t, drivers, embedded.GRPCAddr(), func(t *testing.T, c grpcClient, language string) {
				consumer := c.on(language).join(t, fields{"sql": "text BETWEEN 10 AND 20"})
				c.on(language).start(t, "producer").send(t, "9", "21", "15")
				require.Equal(t, []string{"15/1"}, consumer.await(t, 1))
			})
		},
	}
	for _, language := range languages {
		for name, signal := range map[string]syscall.Signal{"stop": syscall.SIGTERM, "kill": syscall.SIGKILL} {
			b := nextBroker()
			parts[name+"-"+language] = func(t *testing.T) {
				runAcrossRestart(t, b, grpcClient{drivers[language], fields{"endpoints": b.endpoints}}, signal, language)
			}
		}
	}
	for _, language := range languages {
		drivers[language] = startGRPCDriver(t, language)
	}
	var all sync.WaitGroup
	for name, run := range parts {
		all.Go(func() { t.Run(name, run) })
	}
	all.Wait()
}

func forEachClient(t *testing.T, drivers map[string]*grpcDriver, endpoints string, run func(t *testing.T, c grpcClient, language string)) {
	var all sync.WaitGroup
	for language, driver := range drivers {
		all.Go(func() {
			t.Run(language, func(t *testing.T) { run(t, grpcClient{driver, fields{"endpoints": endpoints}}, language) })
		})
	}
	all.Wait()
}

// runManualSnippet runs the manual's Python program as it stands, against storectl dev.
func runManualSnippet(t *testing.T, program string) {
	page, err := os.ReadFile("../docs/operate/grpc.md")
	require.NoError(t, err)
	snippet := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(string(page))
	require.NotNil(t, snippet)
	require.LessOrEqual(t, strings.Count(snippet[1], "\n"), 10)
	startProcess(t, exec.Command(program, "dev"), false).awaitListening(t, defaultGRPC)
	p := startProcess(t, python(t, "-c", snippet[1]), false)
	eventually(t, patience, p, "the end of the program", p.exited)
	require.True(t, p.cmd.ProcessState.Success(), "%s", p.log)
	require.Contains(t, p.log.String(), "one coffee")
}

// runSecured has the clients use a broker that demands TLS and signatures.
func runSecured(t *testing.T, b *grpcBroker, drivers map[string]*grpcDriver, cert, key string) {
	rules := filepath.Join(filepath.Dir(cert), "plain_acl.yml") // lasts as long as the broker
	require.NoError(t, os.WriteFile(rules, []byte(`accounts:
- {accessKey: worker, secretKey: worker-secret, defaultTopicPerm: PUB|SUB, defaultGroupPerm: SUB}
- {accessKey: reader, secretKey: reader-secret, defaultTopicPerm: SUB, defaultGroupPerm: SUB}
- {accessKey: writer, secretKey: writer-secret, defaultTopicPerm: PUB, defaultGroupPerm: SUB}
`), 0o600))
	for language := range drivers {
		createTypedTopic(t, b.addr, language, "NORMAL")
	}
	b.end(t, syscall.SIGTERM)
	b.start(t, "aclEnable=true", "aclFile="+rules, "grpcSignatureLifetimeSeconds=120",
		"tls.server.mode=enforcing", "tls.server.certPath="+cert, "tls.server.keyPath="+key)
	account := func(name string) fields { return fields{"key": name, "secret": name + "-secret"} }
	forEachClient(t, drivers, b.endpoints, func(t *testing.T, c grpcClient, language string) {
		c = c.on(language).with(fields{"tls": "on"})
		if language == "node" { // it refuses TLS to an IP address
			c = c.with(fields{"endpoints": strings.Replace(b.endpoints, "127.0.0.1", "localhost", 1)})
		}
		attempt := func(name, kind, op string, login fields) error {
			client := c.with(login, fields{"name": name, "body": name})
			if err := client.try(kind); err != nil {
				return err
			}
			return client.try(op)
		}
		// Some clients hide why a start failed, and Java waits for its time limit. The last case shows that nothing was stored or taken.
		received := make(chan error, 1)
		go func() { received <- attempt("writer", "simple", "receive", account("writer")) }()
		require.Error(t, attempt("unsigned", "producer", "send", nil))
		require.Error(t, attempt("forged", "producer", "send", fields{"key": "worker", "secret": "wrong"}))
		require.ErrorContains(t, attempt("reader", "producer", "send", account("reader")), "not permitted")
		normalCase(t, c.with(account("worker")))
		require.Error(t, <-received)
	})
}

// grpcBroker is storectl broker with a gRPC port, and a name server of its own.
type grpcBroker struct {
	addr, endpoints, names string
	command                []string
	process                *javaProcess
}

func quickGRPCSettings() []string {
	return []string{
		"mappedFileSizeCommitLog=8388608", "mappedFileSizeConsumeQueue=20000", "maxHashSlotNum=1000", "maxIndexNum=4000",
		"transactionCheckInterval=1000", "transactionCheckMax=1000",
	}
}

// startGRPCBroker starts a broker with settings of the form NAME=VALUE. Each slot has its own ports, and slot 0 the default ones.
func startGRPCBroker(t *testing.T, program string, slot int, settings ...string) *grpcBroker {
	t.Helper()
	port := strconv.Itoa(10911 + 10*slot)
	b := &grpcBroker{addr: "127.0.0.1:" + port, endpoints: fmt.Sprint("127.0.0.1:", 8081+slot), names: startOurs(t, namesrv.Options{}).addr}
	b.command = []string{program, "broker", "--store", t.TempDir(), "--name", "broker-a", "-n", b.names, "--port", port, "--grpc=" + b.endpoints, "--log-level=warn"}
	// A restarted process must also outlive the cleanups of its clients, so only this cleanup ends it.
	t.Cleanup(func() { b.end(t, syscall.SIGKILL) })
	b.start(t, settings...)
	return b
}

// start starts the process, with more settings than before.
func (b *grpcBroker) start(t *testing.T, settings ...string) {
	t.Helper()
	for _, setting := range settings {
		b.command = append(b.command, "--set", setting)
	}
	b.process = spawn(t, exec.Command(b.command[0], b.command[1:]...), false)
	b.process.awaitListening(t, b.addr, b.endpoints)
}

func (b *grpcBroker) end(t *testing.T, s syscall.Signal) {
	t.Helper()
	p := b.process
	if p == nil {
		return
	}
	require.NoError(t, p.cmd.Process.Signal(s), "the broker stopped by itself:\n%s", p.log)
	eventually(t, patience, p, "the end of the broker", p.exited)
	require.True(t, s == syscall.SIGKILL || p.cmd.ProcessState.Success(), "%v\n%s", p.cmd.ProcessState, p.log)
	if t.Failed() {
		t.Logf("the broker at %s:\n%s", b.endpoints, p.log)
	}
}
