//go:build faults && linux

package faults_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rocketstore/rocketstore/internal/consensus"
)

const (
	brokerName = "shop"
	clientPort = ":20911"
	groupPort  = ":20914"
	namesPort  = ":20876"
	httpPort   = ":20100"
)

// cluster is the servers of one run.
type cluster struct {
	network
	plan
	t       *testing.T
	dir     string
	subnet  string // "127.X.Y."
	began   time.Time
	aborted atomic.Bool
	listed  atomic.Pointer[[]*member]
	keyed   atomic.Pointer[consensus.Client] // set once the group has a secret
	created int                              // members
}

// member is a broker. Everybody calls it at host, where the relay listens. The process itself listens on bind.
type member struct {
	name, dir, host, bind string

	program  string   // for the next start
	settings []string // for the next start
	process  atomic.Pointer[process]
	disk     disk
}

func (m *member) String() string { return m.name }
func (m *member) addr() string   { return m.host + clientPort }

type process struct {
	*exec.Cmd
	done    chan struct{}
	mayExit atomic.Bool
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (c *cluster) now() time.Duration { return time.Since(c.began) }
func (c *cluster) members() []*member { return *c.listed.Load() }
func (c *cluster) secretFile() string { return filepath.Join(c.dir, "secret") }
func (c *cluster) names() string      { return c.subnet + "1" + namesPort }

func (c *cluster) logf(format string, args ...any) {
	fmt.Fprintf(c.t.Output(), "%6.1f  %s\n", c.now().Seconds(), fmt.Sprintf(format, args...))
}

func (c *cluster) failf(format string, args ...any) {
	c.logf("FINDING: "+format, args...)
	c.t.Fail()
}

// abortf ends the calling goroutine, which together must have started, and the schedule. The history is still checked.
func (c *cluster) abortf(format string, args ...any) {
	if !c.aborted.Swap(true) {
		c.failf(format, args...)
	}
	runtime.Goexit()
}

func (c *cluster) must(err error) {
	if err != nil {
		c.abortf("the driver cannot continue: %v", err)
	}
}

func together(jobs ...func()) {
	var all sync.WaitGroup
	for _, job := range jobs {
		all.Go(job)
	}
	all.Wait()
}

// within reports whether a condition becomes true in time.
func (c *cluster) within(limit time.Duration, ok func() bool) bool {
	for end := c.now() + limit; c.now() < end; time.Sleep(100 * time.Millisecond) {
		if c.aborted.Load() {
			runtime.Goexit()
		}
		for _, m := range c.members() {
			if p := m.process.Load(); p != nil && closed(p.done) && !p.mayExit.Swap(true) {
				c.abortf("%v stopped by itself: %s", m, m.lastLine())
			}
		}
		if ok() {
			return true
		}
	}
	return false
}

func (c *cluster) await(what string, ok func() bool) {
	if !c.within(*patience, ok) {
		out, _ := c.admin("status")
		c.abortf("waited %v until %s\n%s", *patience, what, out)
	}
}

// form takes a free subnet and starts the servers.
func (c *cluster) form() {
	c.await("a loopback subnet is free", func() bool {
		c.subnet = fmt.Sprintf("127.%d.%d.", 16+rand.IntN(200), rand.IntN(256))
		claim, err := net.Listen("tcp", c.subnet+"1"+clientPort)
		if err == nil {
			c.t.Cleanup(func() { _ = claim.Close() })
		}
		return err == nil
	})
	c.spawn(exec.Command(c.current, "namesrv", "--bind", c.subnet+"1", "--port", namesPort[1:]), "namesrv", nil)
	first := cmp.Or(c.old, c.current)
	c.listed.Store(&[]*member{c.newMember(first), c.newMember(first), c.newMember(first)})
	if c.retention {
		c.writeAgedStore(c.members()[0].dir)
		if c.old != "" {
			c.stateFormatOfLastRelease(c.members()[0].dir)
		}
	}
	for _, m := range c.members() {
		c.start(m)
	}
	c.awaitWhole()
}

func (c *cluster) newMember(program string) *member {
	c.created++
	name := fmt.Sprint("m", c.created)
	return &member{
		name: name, dir: filepath.Join(c.dir, name), program: program, settings: c.brokerSettings(),
		host: fmt.Sprint(c.subnet, 10+c.created), bind: fmt.Sprint(c.subnet, 130+c.created),
	}
}

// spawn starts a process that ends with the test at the latest. The relay's listeners close when it ends, so that
// callers are refused.
func (c *cluster) spawn(cmd *exec.Cmd, name string, d *disk, listeners ...net.Listener) *process {
	log, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	c.must(err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p, started := &process{Cmd: cmd, done: make(chan struct{})}, make(chan error)
	go func() {
		defer close(p.done)
		runtime.LockOSThread() // the filter and Pdeathsig belong to this thread, which ends with the goroutine
		if d != nil && c.uses("disk") {
			if err := d.attach(p.done); err != nil {
				started <- err
				return
			}
		}
		started <- cmd.Start()
		_ = cmd.Wait()
		for _, l := range listeners {
			_ = l.Close()
		}
	}()
	c.must(<-started)
	c.t.Cleanup(func() { _ = p.Process.Kill(); <-p.done })
	return p
}

func (c *cluster) start(m *member) {
	relay := func(port, target, to string, caller func(string) string) net.Listener {
		l, err := net.Listen("tcp", m.host+port)
		c.must(err)
		go c.relay(c.t.Context(), l, target, to, caller)
		return l
	}
	bySource := func(host string) string {
		if strings.HasPrefix(host, c.subnet) {
			return host
		}
		return clients
	}
	cmd := exec.Command(m.program, "broker", "--store", m.dir, "--name", brokerName, "--peers", c.peers(), "--self", m.addr(),
		"--bind", m.bind, "--namesrv", m.host+namesPort, "--http", m.bind+httpPort)
	for _, setting := range m.settings {
		cmd.Args = append(cmd.Args, "--set", setting)
	}
	m.process.Store(c.spawn(cmd, m.name, &m.disk,
		relay(clientPort, m.bind+clientPort, m.bind, bySource),
		relay(groupPort, m.bind+groupPort, m.bind, bySource),
		relay(namesPort, c.names(), nameServer, func(string) string { return m.bind })))
}

func (c *cluster) stop(m *member, signal syscall.Signal) {
	p := m.process.Load()
	if p == nil {
		return
	}
	expected := p.mayExit.Swap(true)
	if closed(p.done) {
		if !expected {
			c.failf("%v stopped by itself: %s", m, m.lastLine())
		}
		return
	}
	_ = p.Process.Signal(signal)
	select {
	case <-p.done:
		if signal == syscall.SIGTERM && !p.ProcessState.Success() {
			c.failf("%v ends with %v after SIGTERM: %s", m, p.ProcessState, m.lastLine())
		}
	case <-time.After(*patience):
		c.failf("%v ignores signal %d; its log has the stacks", m, signal)
		_ = p.Process.Signal(syscall.SIGABRT)
		<-p.done
	}
}

func (m *member) lastLine() string {
	b, _ := os.ReadFile(m.dir + ".log")
	text := strings.TrimSpace(string(b))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

func (c *cluster) peers() string {
	var addrs []string
	for _, m := range c.members() {
		addrs = append(addrs, m.addr())
	}
	return strings.Join(addrs, ",")
}

func (c *cluster) storectl(args ...string) (output string, ok bool) {
	ctx, cancel := context.WithTimeout(c.t.Context(), *patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, c.current, args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err == nil
}

func (c *cluster) admin(args ...string) (output string, ok bool) {
	if c.keyed.Load() != nil {
		args = append(args, "--ha-secret-file", c.secretFile())
	}
	return c.storectl(slices.Concat([]string{"members"}, args, []string{"--peers", c.peers()})...)
}

// status asks a member directly, whatever the network does. The result is zero if the member does not answer.
func (c *cluster) status(m *member) consensus.Status {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	s, _ := cmp.Or(c.keyed.Load(), &consensus.Client{}).StatusOf(ctx, m.bind+clientPort)
	return s
}

// serving returns one of the members that serves as the leader, or nil.
func (c *cluster) serving(among ...*member) *member {
	for _, m := range among {
		if c.status(m).Serving {
			return m
		}
	}
	return nil
}

func (c *cluster) awaitLeader() (m *member) {
	c.await("a member leads", func() bool { m = c.serving(c.members()...); return m != nil })
	return m
}

// whole returns a condition: all members vote and have the log that the leader had at first, and `members status` agrees.
func (c *cluster) whole() func() bool {
	var end int64
	return func() bool {
		leader := c.serving(c.members()...)
		if leader == nil {
			return false
		}
		if end == 0 {
			end = c.status(leader).LogEnd
		}
		for _, m := range c.members() {
			if s := c.status(m); !s.Voter || s.Leader != leader.addr() || s.LogEnd < end || s.Role == consensus.Copying {
				return false
			}
		}
		_, ok := c.admin("status")
		return ok
	}
}

func (c *cluster) awaitWhole() { c.await("the group is whole", c.whole()) }
