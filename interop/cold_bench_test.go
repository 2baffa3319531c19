//go:build interop

package interop_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/coldstore"
)

// One consumer pulls a queue that is not cached, from our broker and from 5.3.3, which take turns on one directory.
func TestColdPullRate(t *testing.T) {
	n, err := strconv.Atoi(os.Getenv("INTEROP_COLD_BENCH"))
	if err != nil {
		t.Skip("set INTEROP_COLD_BENCH to the number of messages in the log")
	}
	if !inNamespace(t) {
		return
	}
	t.Setenv("_JAVA_OPTIONS", "-Xmx4g -XX:TieredStopAtLevel=4")
	s := newShifts(t, wireLines()[2])
	maps.Copy(s.settings, map[string]string{
		"mappedFileSizeCommitLog": "67108864", "mappedFileSizeConsumeQueue": "6000000", "maxHashSlotNum": "5000000", "maxIndexNum": "20000000",
		"flushDiskType": "ASYNC_FLUSH",
	})
	const recovered = 240_000 // messages in the last files, which RocketMQ reads when it starts
	store, err := rocketstore.Open(s.masterDir, &rocketstore.Options{Sync: rocketstore.SyncInterval, Dialect: "5.3", SegmentSize: 64 << 20})
	require.NoError(t, err)
	var topics config.Topics
	for _, of := range []int{4, 64, 1000} {
		topics.Table.Set(coldstore.Topic(of), config.NewTopic(coldstore.Topic(of)))
	}
	require.NoError(t, errors.Join(coldstore.Fill(t.Context(), store, n+recovered), store.SaveTable(&topics), store.Close(t.Context())))
	for _, of := range []int{4, 64, 1000} {
		for _, who := range []string{"ours", "real", "real without read-ahead"} {
			process := "self"
			if who == "ours" {
				s.beginOurs()
			} else {
				s.beginReal(map[string]string{"maxRecoveryCommitlogFiles": "3", "dataReadAheadEnable": strconv.FormatBool(who == "real")})
				process = strconv.Itoa(s.master.cmd.Process.Pid)
			}
			for range 20 { // warms up the JVM
				s.pullRange(4, (n+recovered/2)/4, (n+recovered)/4)
			}
			require.NoError(t, coldstore.Evict(s.masterDir+"/commitlog"))
			before, began := coldstore.DiskBytes(process), time.Now()
			s.pullRange(of, 0, n/of)
			t.Logf("one queue of %d, %s: %.0f messages a second, %.1f bytes from the disk for each byte of body", of, who,
				float64(n/of)/time.Since(began).Seconds(), float64(coldstore.DiskBytes(process)-before)/float64(n/of*coldstore.Body))
			s.end(false)
		}
	}
}

func (s *shifts) pullRange(of, from, to int) {
	for from < to {
		resp := s.must(remoting.PullMessage, fmt.Sprintf("consumerGroup=G topic=%s queueId=0 queueOffset=%d maxMsgNums=32 "+
			"sysFlag=4 commitOffset=0 suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG", coldstore.Topic(of), from))
		for at := 0; at < len(resp.Body); from++ {
			r, err := commitlog.Decode(resp.Body[at:])
			if err != nil || binary.BigEndian.Uint64(r.Body) != uint64(from) {
				s.t.Fatalf("wrong message at offset %d: %v", from, err)
			}
			at += int(r.Size)
		}
	}
}
