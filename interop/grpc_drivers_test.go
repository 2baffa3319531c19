//go:build interop

package interop_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fields is a command for a [grpcDriver], or a part of one.
type fields map[string]string

func (f fields) with(more ...fields) fields {
	all := maps.Clone(f)
	for _, m := range more {
		maps.Copy(all, m)
	}
	return all
}

// grpcDriver runs the gRPC clients of one language. Commands may run side by side. Each has an op and the name of a client:
//
//	producer  endpoints topic [tls] [key secret]  starts a producer, whose checker commits
//	simple    the same, group, and tag or sql     starts a simple consumer
//	push      the same, [failures]                starts a push consumer, which fails so many attempts of each message
//	send      topic tag body [order] [due] [transaction]
//	receive   [abandon]                           receives once, and acknowledges unless abandon is set
//	close
//
// order is a message group, due is in Unix seconds, and transaction is commit, rollback or open. A message has the key
// k-BODY and the property text=BODY.
//
// A program reads one command a line, as NAME=VALUE fields with an id. It answers "done ID ERROR", and prints
// "got NAME BODY ATTEMPT TAG KEYS TEXT" for each message that reaches a consumer or checker. Tabs separate all fields.
type grpcDriver struct {
	call func(command fields) error

	mu  sync.Mutex
	got map[string][]grpcDelivery // by client name
}

// grpcDelivery is a message as a client saw it. A checker reports the attempt 0.
type grpcDelivery struct{ body, attempt, tag, keys, text string }

func (d *grpcDriver) report(name string, m grpcDelivery) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got[name] = append(d.got[name], m)
}

func (d *grpcDriver) deliveries(name string) []grpcDelivery {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.got[name])
}

// startGRPCDriver starts the driver for "go", "java", "python" or "node".
func startGRPCDriver(t *testing.T, language string) *grpcDriver {
	t.Helper()
	var p *javaProcess
	switch language {
	case "go":
		return newGoGRPCDriver(t)
	case "java":
		p = wireLine{module: "grpc50"}.startJava(t, t.TempDir(), true, "rocketstore.interop.GrpcDriver")
	case "python":
		p = startProcess(t, python(t, "python/driver.py"), true)
	case "node":
		cmd := exec.Command("node", "node/driver.js")
		cmd.Env = append(os.Environ(), "HOME="+t.TempDir(), "NODE_PATH="+nodeModules(t))
		p = startProcess(t, cmd, true)
	default:
		t.Fatalf("no driver for %s", language)
	}
	p.logOnFailure(t, language)
	var answers sync.Map // chan string by id
	var writing sync.Mutex
	var commands int
	d := &grpcDriver{got: map[string][]grpcDelivery{}}
	d.call = func(command fields) error {
		answer := make(chan string, 1)
		writing.Lock()
		commands++
		answers.Store(strconv.Itoa(commands), answer)
		line := fmt.Append(nil, "id=", commands)
		for name, value := range command {
			line = fmt.Appendf(line, "\t%s=%s", name, value)
		}
		_, err := p.in.Write(append(line, '\n'))
		writing.Unlock()
		if err != nil {
			return err
		}
		select {
		case failure := <-answer:
			if failure != "" {
				return errors.New(failure)
			}
			return nil
		case <-p.gone:
			return errors.New("the driver has exited")
		case <-time.After(answerTime):
			return errors.New("the driver does not answer")
		}
	}
	go func() {
		for lines := bufio.NewScanner(p.out); lines.Scan(); {
			switch w := strings.Split(lines.Text(), "\t"); {
			case w[0] == "got" && len(w) == 7:
				d.report(w[1], grpcDelivery{w[2], w[3], w[4], w[5], w[6]})
			case w[0] == "done" && len(w) == 3:
				answer, _ := answers.LoadAndDelete(w[1])
				answer.(chan string) <- w[2]
			default:
				fmt.Fprintln(p.log, lines.Text())
			}
		}
	}()
	return d
}

func (p *javaProcess) logOnFailure(t *testing.T, name string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", name, p.log)
		}
	})
}

// inNamespaceWithClients is [inNamespace] for tests of the Python and Node clients, whose installation needs the network.
func inNamespaceWithClients(t *testing.T) bool {
	t.Helper()
	pythonPackages(t)
	nodeModules(t)
	return inNamespace(t)
}

// python returns a command that can import the client. The client writes its log below HOME.
func python(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(filepath.Join(pythonPackages(t), "bin", "python"), args...)
	cmd.Env = append(os.Environ(), "HOME="+t.TempDir(), "PYTHONUTF8=1")
	return cmd
}

func pythonPackages(t *testing.T) string {
	t.Helper()
	return installed(t, "python3", "python/requirements.txt",
		"python3 -m venv --clear venv && venv/bin/pip install --quiet --no-deps --no-compile -r requirements.txt") + "/venv"
}

func nodeModules(t *testing.T) string {
	t.Helper()
	return installed(t, "npm", "node/package-lock.json", "npm ci --ignore-scripts --no-audit --no-fund") + "/node_modules"
}

// installed runs a script in a copy of the folder that holds the file pins, and returns the copy. The user's cache keeps
// one copy for each state of that file.
func installed(t *testing.T, tool, pins, script string) string {
	t.Helper()
	if _, err := exec.LookPath(tool); err != nil {
		missing(t, tool+" is not on the path")
	}
	versions, err := os.ReadFile(pins)
	require.NoError(t, err)
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	dir := filepath.Join(cache, "rocketstore", fmt.Sprintf("interop-%s-%.8x", tool, sha256.Sum256(versions)))
	lock, err := lockedFile(dir + ".lock")
	require.NoError(t, err)
	defer lock.Close()
	mark := filepath.Join(dir, "complete")
	if _, err := os.Stat(mark); err == nil {
		return dir
	}
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Dir(pins))))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, out)
	require.NoError(t, os.WriteFile(mark, nil, 0o600))
	return dir
}
