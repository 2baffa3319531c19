//go:build interop

package interop_test

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/namesrv"
)

const toolDriver = "rocketstore.interop.ToolDriver"

// mqadmin exits with status 0 after most failures and prints an exception, so exceptions are compared too.
// INTEROP_MQADMIN=quick runs the commands in one JVM, and therefore compares only their output.
func TestEveryMqadminCommandMatchesTheRealServers(t *testing.T) {
	avoidMidnight()
	compareWithRealServers(t, "mqadmin", func(t *testing.T, run *scriptRun) {
		require.Empty(t, run.untried, "subcommands that the script lacks")
	})
}

// avoidMidnight waits for a new day that is near. Brokers count messages by day, and two scripts would meet it at different lines.
func avoidMidnight() {
	year, month, day := time.Now().Date()
	if left := time.Until(time.Date(year, month, day+1, 0, 0, 0, 0, time.Local)); left < 15*time.Minute {
		time.Sleep(left)
	}
}

const ourToolBroker = "127.0.0.1:10921"

// compareWithRealServers runs a script against our servers and the real ones, and calls check after each run. The
// differences must equal those recorded in testdata, which INTEROP_UPDATE=1 rewrites.
func compareWithRealServers(t *testing.T, script string, check func(*testing.T, *scriptRun)) {
	t.Helper()
	for _, l := range wireLines()[1:] {
		t.Run(l.version, func(t *testing.T) {
			if !inNamespace(t) {
				return
			}
			l.startAdministeredServers(t)
			ns := startOurs(t, namesrv.Options{})
			opts := broker.Options{Name: "broker-a", Port: 10921, NameServers: []string{ns.addr}, Dir: t.TempDir(), ACL: true, ACLFile: loopbackACL(t)}
			opts.Store.Dialect, opts.Store.Retention.MaxAge = l.version[:3], 72*time.Hour
			opts.Store.Sync = rocketstore.SyncInterval // the default of the real broker
			opts.Store.NoSeal = true                   // the tools print sizes and offsets
			startOurBroker(t, opts)

			var want, got []toolOutput
			var wg sync.WaitGroup
			side := func(name, nameServer, brokerAddr string) (outputs []toolOutput) {
				t.Run(name, func(t *testing.T) {
					run := l.runToolScript(t, script, nameServer, brokerAddr)
					check(t, run)
					outputs = run.outputs
				})
				return outputs
			}
			wg.Go(func() { want = side("real", "127.0.0.1:9876", "127.0.0.1:10911") })
			wg.Go(func() { got = side("ours", ns.addr, ourToolBroker) })
			wg.Wait()
			require.False(t, t.Failed())
			requireKnownDifferences(t, filepath.Join("testdata", script+"-"+l.version+".diff"), want, got)
		})
	}
}

// loopbackACL writes a plain_acl.yml that admits all local clients.
func loopbackACL(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "conf", "plain_acl.yml")
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o750))
	const text = "globalWhiteRemoteAddresses:\n- 127.0.0.1\naccounts:\n- accessKey: operator\n  secretKey: password0\n  admin: true\n" +
		"  defaultTopicPerm: DENY\n  defaultGroupPerm: DENY\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// startAdministeredServers starts a real name server, and a real broker that keeps accounts.
func (l wireLine) startAdministeredServers(t *testing.T) {
	t.Helper()
	nameServer := l.startRealNamesrv(t, 9876)
	eventually(t, patience, nameServer, "the name server", func() bool {
		c, err := net.Dial("tcp", "127.0.0.1:9876")
		return err == nil && c.Close() == nil
	})
	conf := filepath.Dir(loopbackACL(t))
	require.NoError(t, os.WriteFile(filepath.Join(conf, "logback_broker.xml"), []byte("<configuration/>"), 0o600))
	t.Setenv("_JAVA_OPTIONS", "-Drocketmq.home.dir="+filepath.Dir(conf)) // overrides the command line
	defer t.Setenv("_JAVA_OPTIONS", "")
	l.startBroker(t, "127.0.0.1:9876", map[string]string{
		"aclEnable":                      "true",
		"transactionCheckInterval":       "3600000", // the first check of 4.9.7 adds a topic
		"brokerFastFailureEnable":        "false",
		"authenticationMetadataProvider": l.pkg + ".auth.authentication.provider.LocalAuthenticationMetadataProvider",
		"authorizationMetadataProvider":  l.pkg + ".auth.authorization.provider.LocalAuthorizationMetadataProvider",
	})
}

// toolOutput is a command of the script with its normalized output.
type toolOutput struct {
	command string
	rows    []string
}

// scriptRun is one run of a script against one pair of servers.
type scriptRun struct {
	*mqadmin
	vars    map[string]string
	untried map[string]bool // subcommands in the tool's help that have not run
	outputs []toolOutput
}

// runToolScript runs a script in testdata.
func (l wireLine) runToolScript(t *testing.T, file, nameServer, brokerAddr string) *scriptRun {
	t.Helper()
	tool := &mqadmin{t, l.startJava(t, t.TempDir(), true, toolDriver, nameServer), nameServer}
	offered := map[string]bool{}
	for _, row := range tool.process.do(t, "admin") {
		if strings.HasPrefix(row, "   ") {
			offered[strings.Fields(row)[0]] = true
		}
	}
	require.Contains(t, offered, "updateTopic")
	tool.lists(tool.process, `broker-a.* V\d`)

	script, err := os.ReadFile(filepath.Join("testdata", file+".txt"))
	require.NoError(t, err)
	vars := map[string]string{
		"CLUSTER": "DefaultCluster", "BROKER": brokerAddr, "NAMESRV": nameServer, "DIR": t.TempDir(),
		"QUEUE": "{topic:'Orders',brokerName:'broker-a',queueId:0}",
	}
	run := &scriptRun{mqadmin: tool, vars: vars, untried: maps.Clone(offered)}
	for step := range strings.SplitSeq(string(script), "\n") {
		step = strings.TrimPrefix(step, l.version[:1]+": ")
		switch name, _, _ := strings.Cut(step, " "); {
		case name == "clients":
			ids := tool.process.do(t, "send", "Orders", "6")
			vars["ID"], vars["UNIQUE"] = ids[0], ids[1]
			vars["CLIENT"] = tool.process.do(t, "join", "reader", "Live", "Orders", "client")[0]
		case offered[name], name == "call":
			delete(run.untried, name)
			run.outputs = append(run.outputs, run.runStep(step))
		}
	}
	return run
}

// await repeats a command of the driver until its output matches a pattern.
func (a *scriptRun) await(command, until string) (text string) {
	a.t.Helper()
	defer func() { a.t.Logf("%s\n%s", command, text) }()
	eventually(a.t, patience, a.process, command, func() bool {
		rows := a.process.do(a.t, os.Expand(command, func(name string) string { return a.vars[name] }))
		text = stackFrames.ReplaceAllString(strings.Join(rows, "\n"), "")
		return regexp.MustCompile(until).MatchString(text) && !strings.Contains(text, "RemotingTimeoutException")
	})
	return text
}

// runStep runs one line of the script.
func (a *scriptRun) runStep(step string) toolOutput {
	a.t.Helper()
	step, keep, filtered := strings.Cut(step, " | ")
	command, until, _ := strings.Cut(step, " ~ ")
	var text, status string
	switch name, options, _ := strings.Cut(command, " "); {
	case name == "call":
		text = a.await(command, until)
		require.Equal(a.t, strings.HasPrefix(until, "CODE"), !strings.HasPrefix(text, "result"), "only an expected exception may occur")
	case name == "clusterRT", name == "startMonitoring", // these never exit
		os.Getenv("INTEROP_MQADMIN") == "quick" && options != "": // a missing option would end the driver
		text = a.await("admin "+command+" -n $NAMESRV", until)
	default:
		if until != "" {
			a.await("admin "+command+" -n $NAMESRV", until) // waiting is cheaper inside the driver
		}
		text = a.await("exec "+command+" -n $NAMESRV", until)
		last := strings.LastIndex(text, "exit status")
		text, status = text[:last], text[last:]
	}
	if file := regexp.MustCompile(`export (\S+) success`).FindStringSubmatch(text); file != nil {
		exported, err := os.ReadFile(file[1])
		require.NoError(a.t, err)
		text += "\n" + strings.ReplaceAll(string(exported), ",\n", "\n")
	}
	if filtered {
		if !strings.HasPrefix(keep, "CODE") {
			keep = `.*\.\w+Exception\b.*|` + keep
		}
		text = strings.Join(regexp.MustCompile(keep).FindAllString(text, -1), "\n")
		require.NotEmpty(a.t, text, "%s prints nothing that matches %s", command, keep)
	}
	return toolOutput{command, normalizedRows(text + "\n" + status)}
}

var stackFrames = regexp.MustCompile(`(?m)^(\s+at |\s+\.\.\. \d+ more|For more information|See http).*\n?`)

// normalizedRows returns the sorted lines of an output without the values that change from run to run.
func normalizedRows(text string) (rows []string) {
	for _, rule := range [][2]string{
		{regexp.QuoteMeta(os.TempDir()) + `/\S+`, "PATH"},
		{`127\.0\.0\.1:\d+`, "ADDRESS"},
		{`\b[0-9A-F]{32,}\b`, "ID"},
		{`(Tps=)[\d.E-]+`, "${1}RATE"}, // before the times, because a fraction may have 13 digits
		{`2\d{3}-\d\d-\d\d \d\d:\d\d:\d\d(,\d+)?|\b\d{13}\b`, "TIME"},
		{`(spentTimeMills=)\d+`, "${1}TIME"},
		{`(?m)(\s)\d+\.\d+(\s|$)`, "${1}RATE$2"},
		{`(CLUSTERING +)\d+`, "${1}RATE"},
		{`(Config@)[0-9a-f]+`, "${1}ID"},
		{`org\.apache\.rocketmq\.[a-z.]+`, ""},
	} {
		text = regexp.MustCompile(rule[0]).ReplaceAllString(text, rule[1])
	}
	for row := range strings.Lines(text) {
		if words := strings.Fields(row); len(words) > 0 {
			rows = append(rows, strings.Join(words, " "))
		}
	}
	slices.Sort(rows)
	return rows
}

// requireKnownDifferences compares the differences with a file, and checks that the manual names each command in it.
func requireKnownDifferences(t *testing.T, file string, want, got []toolOutput) {
	t.Helper()
	manual, err := os.ReadFile(filepath.Join("..", "docs", "reference", "compatibility.md"))
	require.NoError(t, err)
	diff := []byte("Lines that are printed only with the real servers (-) or only with ours (+).\n")
	for i, w := range want {
		if slices.Equal(w.rows, got[i].rows) {
			continue
		}
		diff = fmt.Appendf(diff, "\n%s\n", w.command)
		diff = appendUnmatched(diff, '-', w.rows, got[i].rows)
		diff = appendUnmatched(diff, '+', got[i].rows, w.rows)
		if name := strings.Fields(strings.TrimPrefix(w.command, "call "))[0]; !strings.Contains(string(manual), "`"+name+"`") {
			t.Errorf("%s differs, but docs/reference/compatibility.md does not list it", name)
		}
	}
	if os.Getenv("INTEROP_UPDATE") == "1" {
		require.NoError(t, os.WriteFile(file, diff, 0o600))
	}
	known, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(known), string(diff))
}

// appendUnmatched appends the rows that have no counterpart in others.
func appendUnmatched(diff []byte, sign rune, rows, others []string) []byte {
	others = slices.Clone(others)
	for _, row := range rows {
		if i := slices.Index(others, row); i >= 0 {
			others = slices.Delete(others, i, i+1)
		} else {
			diff = fmt.Appendf(diff, "%c %s\n", sign, row)
		}
	}
	return diff
}
