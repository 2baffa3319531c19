//go:build interop

package interop_test

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replica"
)

// measures reports whether to run a measurement in this process. Measurements only log their figures.
func measures(t *testing.T, variable string) bool {
	if os.Getenv(variable) == "" {
		t.Skipf("a measurement: set %s=1", variable)
	}
	return inNamespace(t)
}

func TestSpeedOfACopyFromARealMaster(t *testing.T) {
	if !measures(t, "INTEROP_FOLLOW_BENCH") {
		return
	}
	p := newReplicaPair(t, wireLines()[1])
	s, err := rocketstore.Open(p.masterDir, &rocketstore.Options{Sync: rocketstore.SyncInterval, QueueSegmentSize: 6_000_000})
	require.NoError(t, err)
	m := &message.Message{Topic: "Orders", Body: make([]byte, 1024)}
	for range 500_000 {
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	p.startMaster = func() *javaProcess {
		return p.startReal(p.masterDir, "mappedFileSizeCommitLog=1073741824", "mappedFileSizeConsumeQueue=6000000")
	}
	p.bootMaster()
	end := p.logEnd(pairMaster)
	for range 4 {
		discard := timeDiscard(t, end)
		disk := timeWrite(t, end)
		synced, closed := p.timeCopy(end)
		t.Logf("%d MB: discarding %v, writing and syncing alone %v, follow %v (closed after %v), ratio %.2f",
			end/1e6, discard, disk, synced, closed, discard.Seconds()/synced.Seconds())
		require.NoError(t, os.RemoveAll(p.copyDir))
	}
}

// timeCopy returns how long a new copy takes until its log is synced up to end, and until it is closed.
func (p *replicaPair) timeCopy(end int64) (synced, closed time.Duration) {
	c, ended := &replica.Copy{Master: pairMaster, Dir: p.copyDir, UntilCaughtUp: true}, make(chan error, 1)
	began := time.Now()
	go func() { ended <- c.Run(p.t.Context()) }()
	for len(ended) == 0 && c.Status().Synced < end {
		time.Sleep(2 * time.Millisecond)
	}
	synced = time.Since(began)
	require.NoError(p.t, <-ended)
	return synced, time.Since(began)
}

// timeWrite writes n bytes to a new file and syncs it. It shows whether the disk limits a copy.
func timeWrite(t *testing.T, n int64) time.Duration {
	began, chunk := time.Now(), make([]byte, 1<<20)
	f, err := os.CreateTemp(t.TempDir(), "")
	require.NoError(t, err)
	for ; n > 0 && err == nil; n -= int64(len(chunk)) {
		_, err = f.Write(chunk)
	}
	require.NoError(t, errors.Join(err, f.Sync(), f.Close()))
	took := time.Since(began)
	require.NoError(t, os.Remove(f.Name()))
	return took
}

// timeDiscard reads n bytes from the master's HA port and throws them away.
func timeDiscard(t *testing.T, n int64) time.Duration {
	began := time.Now()
	conn, err := net.Dial("tcp", "127.0.0.1:10912")
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, binary.Write(conn, binary.BigEndian, int64(1)))
	_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, io.LimitReader(conn, n), make([]byte, 1<<20))
	require.NoError(t, err)
	return time.Since(began)
}

// Two masters receive the same bursts in turn, so that other load on the machine affects both alike.
func TestCostOfAFollowerForOurMaster(t *testing.T) {
	if !measures(t, "INTEROP_FOLLOW_BENCH") {
		return
	}
	const bursts, senders, each = 40, 16, 250
	const aloneAddr = "127.0.0.1:30911"
	const unsynced = "flushDiskType=ASYNC_FLUSH"
	p := newReplicaPair(t, wireLines()[1])
	p.startMaster = func() *javaProcess {
		return p.startStorectl("broker", "--store", p.masterDir, "--name", "b", "--set", unsynced, "--set", "haEnable=true")
	}
	p.bootMaster()
	alone := p.startStorectl("broker", "--store", t.TempDir(), "--name", "b", "--set", unsynced, "--set", "listenPort=30911")
	eventually(t, answerTime, alone, "the second master serves", func() bool { return p.logEnd(aloneAddr) >= 0 })
	p.follower = p.startStorectl("follow", pairMaster, p.copyDir)
	for burst := range 2 * bursts {
		var all sync.WaitGroup
		for range senders {
			all.Go(func() {
				for range each {
					if err := p.sendTo([]string{pairMaster, aloneAddr}[burst%2], "Orders", 1024); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		all.Wait()
	}
	p.stop(p.follower, syscall.SIGTERM)
	t.Log(p.follower.log)
	perMessage := func(master *javaProcess) time.Duration {
		p.stop(master, syscall.SIGTERM)
		used := master.cmd.ProcessState
		return (used.UserTime() + used.SystemTime()) / (bursts * senders * each)
	}
	with, without := perMessage(p.master), perMessage(alone)
	t.Logf("CPU time per message: %v with a follower, %v without, ratio %.3f", with, without, with.Seconds()/without.Seconds())
}
