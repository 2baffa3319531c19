//go:build interop

package interop_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/namesrv"
)

const (
	pairMaster, pairSlave = "127.0.0.1:10911", "127.0.0.1:20911"
	pairSegment           = 256 << 10
	pairIndexEntries      = "1000000"
)

// replicaPair is a master and its copy, each in a process that can be killed.
type replicaPair struct {
	t                  *testing.T
	line               wireLine
	program, namesrv   string
	masterDir, copyDir string
	client             *remoting.Client

	master, follower           *javaProcess
	startMaster, startFollower func() *javaProcess
}

func newReplicaPair(t *testing.T, l wireLine) *replicaPair {
	p := &replicaPair{
		t: t, line: l, program: builtStorectl(t), namesrv: startOurs(t, namesrv.Options{}).addr,
		masterDir: t.TempDir(), copyDir: t.TempDir(),
	}
	var err error
	p.client, err = remoting.NewClient(nil)
	require.NoError(t, err)
	t.Cleanup(p.client.Close)
	return p
}

// pairWithRealMaster starts a real master. Its follower is storectl follow.
func pairWithRealMaster(t *testing.T, l wireLine) *replicaPair {
	p := newReplicaPair(t, l)
	p.startMaster = func() *javaProcess { return p.startReal(p.masterDir) }
	p.startFollower = func() *javaProcess { return p.startStorectl("follow", pairMaster, p.copyDir) }
	p.bootMaster()
	return p
}

// pairWithRealSlave starts our master. Its follower is a real slave.
func pairWithRealSlave(t *testing.T, l wireLine) *replicaPair {
	p := newReplicaPair(t, l)
	p.startMaster = func() *javaProcess {
		return p.startStorectl("broker", "--store", p.masterDir, "--name", "broker-a", "-n", p.namesrv, "--dialect", l.version[:3],
			"--set", "haEnable=true",
			"--set", "mappedFileSizeCommitLog="+strconv.Itoa(pairSegment), "--set", "mappedFileSizeConsumeQueue=60000",
			"--set", "maxHashSlotNum=1000", "--set", "maxIndexNum="+pairIndexEntries)
	}
	p.startFollower = func() *javaProcess {
		return p.startReal(p.copyDir, "brokerId=1", "brokerRole=SLAVE", "listenPort=20911", "haListenPort=20912",
			"haSendHeartbeatInterval=500")
	}
	p.bootMaster()
	return p
}

func (p *replicaPair) startReal(dir string, more ...string) *javaProcess {
	settings := map[string]string{
		"storePathRootDir": dir, "storePathCommitLog": filepath.Join(dir, "commitlog"),
		"mappedFileSizeCommitLog": strconv.Itoa(pairSegment), "waitTimeMillsInSendQueue": "60000",
		// After a kill, a real broker deletes its last index file. It indexes those records again only with this setting.
		"messageIndexSafe": "true", "maxIndexNum": pairIndexEntries,
	}
	for _, pair := range more {
		name, value, _ := strings.Cut(pair, "=")
		settings[name] = value
	}
	return p.line.startBroker(p.t, p.namesrv, settings)
}

func (p *replicaPair) startStorectl(args ...string) *javaProcess {
	process := &javaProcess{cmd: exec.CommandContext(p.t.Context(), p.program, args...), log: &tail{}, gone: make(chan struct{})}
	process.cmd.Stdout, process.cmd.Stderr = process.log, process.log
	require.NoError(p.t, process.cmd.Start())
	go func() {
		_ = process.cmd.Wait()
		close(process.gone)
	}()
	p.t.Cleanup(func() { <-process.gone })
	return process
}

func (p *replicaPair) storectl(args ...string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), answerTime)
	defer cancel()
	out, err := exec.CommandContext(ctx, p.program, args...).CombinedOutput()
	require.NoError(p.t, err, "%v: %s", args, out)
}

func (p *replicaPair) stop(process *javaProcess, s syscall.Signal) {
	p.t.Helper()
	require.NoError(p.t, process.cmd.Process.Signal(s), "%s", process.log)
	<-process.gone
}

func (p *replicaPair) bootMaster() {
	p.master = p.startMaster()
	eventually(p.t, answerTime, p.master, "the master serves", func() bool { return p.logEnd(pairMaster) >= 0 })
}

// request sends a request whose fields are NAME=VALUE words.
func (p *replicaPair) request(addr string, code int32, fields string, body []byte) (*remoting.Command, error) {
	req := requestOf(code, fields)
	req.Body = body
	ctx, cancel := context.WithTimeout(p.t.Context(), 30*time.Second)
	defer cancel()
	resp, err := p.client.Call(ctx, addr, req)
	if err == nil && resp.Code != remoting.Success {
		err = fmt.Errorf("code %d: %s", resp.Code, resp.Remark)
	}
	return resp, err
}

func (p *replicaPair) must(code int32, fields string) *remoting.Command {
	p.t.Helper()
	resp, err := p.request(pairMaster, code, fields, nil)
	require.NoError(p.t, err)
	return resp
}

func (p *replicaPair) send(topic string, size int) error { return p.sendTo(pairMaster, topic, size) }

func (p *replicaPair) sendTo(addr, topic string, size int) error {
	fields := "a=PG b=" + topic + " c=TBW102 d=4 e=0 f=0 g=1 h=0 i=KEYS\x01k" + strconv.Itoa(size)
	_, err := p.request(addr, remoting.SendMessageV2, fields, bytes.Repeat([]byte("x"), size))
	return err
}

// fill sends messages of 10 kB.
func (p *replicaPair) fill(topic string, n int) {
	for range n {
		require.NoError(p.t, p.send(topic, 10_000))
	}
}

// logEnd returns the end of a broker's log, or -1 if it does not answer.
func (p *replicaPair) logEnd(addr string) int64 {
	resp, err := p.request(addr, remoting.GetBrokerRuntimeInfo, "", nil)
	if err != nil {
		return -1
	}
	table, err := route.ParseTable(resp.Body)
	require.NoError(p.t, err)
	end, err := strconv.ParseInt(table["commitLogMaxOffset"], 10, 64)
	require.NoError(p.t, err)
	return end
}

// copied reports whether the copy's segments equal the master's from offset 0 to end.
func (p *replicaPair) copied(end int64) bool {
	for at := end - 1 - (end-1)%pairSegment; at >= 0; at -= pairSegment {
		name, n := fmt.Sprintf("commitlog/%020d", at), min(pairSegment, end-at)
		want, err := os.ReadFile(filepath.Join(p.masterDir, name))
		require.NoError(p.t, err)
		if got, _ := os.ReadFile(filepath.Join(p.copyDir, name)); !bytes.HasPrefix(got, want[:n]) {
			return false
		}
	}
	return true
}

func (p *replicaPair) awaitCopy() {
	p.t.Helper()
	end := p.logEnd(pairMaster)
	require.Positive(p.t, end)
	eventually(p.t, answerTime, p.follower, "equal logs", func() bool { return p.copied(end) })
}

// awaitAtSlave waits until a real slave's response contains want.
func (p *replicaPair) awaitAtSlave(code int32, want string) {
	p.t.Helper()
	eventually(p.t, answerTime, p.follower, want, func() bool {
		resp, err := p.request(pairSlave, code, "", nil)
		return err == nil && strings.Contains(string(resp.Body), want)
	})
}

// awaitTables changes the master's tables and waits until a real slave has polled them.
func (p *replicaPair) awaitTables() {
	p.fill("Last", 1)
	p.must(remoting.PullMessage, "consumerGroup=LastGroup topic=Last queueId=0 queueOffset=0 maxMsgNums=1 sysFlag=5 commitOffset=1 "+
		"suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG")
	p.awaitAtSlave(remoting.GetAllTopicConfig, `"Last"`)
	p.awaitAtSlave(remoting.GetAllConsumerOffset, `"Last@LastGroup"`)
	p.awaitAtSlave(remoting.GetAllSubscriptionGroups, `"LastGroup"`)
}

// eachPairLine runs a test for one release, or for all given releases with INTEROP=all.
func eachPairLine(t *testing.T, releases []wireLine, test func(*testing.T, wireLine)) {
	if !everything() {
		releases = releases[:1]
	}
	for _, l := range releases {
		t.Run(l.version, func(t *testing.T) {
			if inNamespace(t) {
				test(t, l)
			}
		})
	}
}

func TestFollowCopiesARealMaster(t *testing.T) {
	eachPairLine(t, with55(wireLines()[1:]...), func(t *testing.T, l wireLine) {
		p := pairWithRealMaster(t, l)
		p.fill("Orders", 70)
		p.fill("Reborn", 5)
		p.fill("Deleted", 5)
		p.must(remoting.PullMessage, "consumerGroup=G topic=Orders queueId=0 queueOffset=0 maxMsgNums=1 sysFlag=5 commitOffset=7 "+
			"suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG")
		p.storectl("follow", pairMaster, p.copyDir, "--until-caught-up")
		p.storectl("diff", p.masterDir, p.copyDir)

		p.must(remoting.DeleteTopicInBroker, "topic=Reborn")
		p.must(remoting.DeleteTopicInBroker, "topic=Deleted")
		p.fill("Reborn", 2)
		p.fill("Orders", 30)
		p.storectl("follow", pairMaster, p.copyDir, "--until-caught-up")
		end := p.logEnd(pairMaster)
		require.True(t, p.copied(end))
		require.NoDirExists(t, filepath.Join(p.copyDir, "consumequeue", "Deleted"))
		p.storectl("check", p.copyDir)

		p.stop(p.master, syscall.SIGKILL)
		p.masterDir = p.copyDir
		p.bootMaster()
		require.Equal(t, end, p.logEnd(pairMaster))
		require.Equal(t, "7", p.must(remoting.QueryConsumerOffset, "consumerGroup=G topic=Orders queueId=0").Fields.Get("offset"))
		require.Equal(t, "100", p.must(remoting.GetMaxOffset, "topic=Orders queueId=0").Fields.Get("offset"))
		require.Equal(t, "2", p.must(remoting.GetMaxOffset, "topic=Reborn queueId=0").Fields.Get("offset"))
	})
}

func TestARealSlaveCopiesOurWholeLog(t *testing.T) {
	eachPairLine(t, wireLines()[1:], func(t *testing.T, l wireLine) {
		p := pairWithRealSlave(t, l)
		p.fill("Orders", 70)
		p.must(remoting.UpdateConsumerOffset, "consumerGroup=G topic=Orders queueId=0 commitOffset=7")
		p.follower = p.startFollower()
		p.awaitCopy()
		p.fill("Orders", 30)
		p.awaitCopy()
		p.awaitAtSlave(remoting.GetAllTopicConfig, `"Orders"`)
		p.awaitAtSlave(remoting.GetAllConsumerOffset, `"Orders@G":{0:7`)
		if l.version == "5.3.3" {
			timer := binary.BigEndian.AppendUint64(make([]byte, 16), 0x1234_5678) // as if a real master had left it
			require.NoError(t, os.WriteFile(filepath.Join(p.masterDir, "config", "timercheck"), append(timer, make([]byte, 4096-24)...), 0o600))
			p.awaitAtSlave(remoting.GetTimerCheckpoint, string(timer[16:]))
			p.awaitAtSlave(remoting.GetTimerMetrics, `"timestamp":0`)
			tool := &mqadmin{t, l.startJava(t, t.TempDir(), true, "rocketstore.interop.WireDriver"), p.namesrv}
			tool.shows(fmt.Sprintf(`127\.0\.0\.1:\d+\s+%d\s+0\s`, p.logEnd(pairMaster)), "haStatus", "-b", pairMaster)
		}
	})
}

// killRounds kills either side at random moments while messages flow.
func (p *replicaPair) killRounds() {
	seed := rand.Uint64()
	p.t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	p.fill("Orders", 30)
	p.follower = p.startFollower()
	ctx, cancel := context.WithCancel(p.t.Context())
	var connected atomic.Bool
	var sender sync.WaitGroup
	defer sender.Wait()
	defer cancel()
	sender.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			_ = p.send("Orders", 1+n*37%3000) // fails while the master is down
			time.Sleep(2 * time.Millisecond)
			if !connected.Load() {
				time.Sleep(100 * time.Millisecond) // keeps the log short while a JVM starts
			}
		}
	})
	for range 20 {
		p.fill("Orders", 1)
		p.awaitCopy()
		connected.Store(true)
		time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
		connected.Store(false)
		if random.IntN(2) == 0 {
			p.stop(p.master, syscall.SIGKILL)
			p.bootMaster()
		} else {
			p.stop(p.follower, syscall.SIGKILL)
			p.follower = p.startFollower()
		}
	}
}

func TestCopiesSurviveKillsOfEitherSide(t *testing.T) {
	for name, start := range map[string]func(*testing.T, wireLine) *replicaPair{"realMaster": pairWithRealMaster, "realSlave": pairWithRealSlave} {
		t.Run(name, func(t *testing.T) {
			eachPairLine(t, wireLines()[1:], func(t *testing.T, l wireLine) {
				p := start(t, l)
				p.killRounds()
				if name == "realSlave" {
					p.awaitTables()
				}
				p.fill("Orders", 1)
				p.awaitCopy()
				p.stop(p.follower, syscall.SIGTERM)
				if name == "realMaster" {
					// A real broker adds a system topic when it first stops cleanly, and the copy's tables lag by some seconds.
					p.stop(p.master, syscall.SIGTERM)
					p.bootMaster()
					p.storectl("follow", pairMaster, p.copyDir, "--until-caught-up")
				}
				p.stop(p.master, syscall.SIGTERM)
				p.storectl("diff", p.masterDir, p.copyDir)
			})
		})
	}
}
