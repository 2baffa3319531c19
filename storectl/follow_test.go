package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/take"
)

func startFollowed(t *testing.T, dir string) *broker.Broker {
	b, err := broker.Start(t.Context(), &broker.Options{Name: "b", Port: -1, HA: true, Dir: dir, Store: rocketstore.Options{
		SegmentSize: 16384, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 1000, HoldDelayed: true,
		Compaction: rocketstore.Compaction{SegmentSize: 3400, QueueSegmentSize: 560},
	}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Shutdown(context.Background())) })
	return b
}

func putFollowed(t *testing.T, s *rocketstore.Store, topic string, properties message.Properties, n int) (last rocketstore.PutResult) {
	for range n {
		var err error
		last, err = s.Put(t.Context(), &message.Message{Topic: topic, Body: make([]byte, 1000), Properties: properties})
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	return last
}

// divergedCopy returns a master that lost 25 messages, a copy that has them, and their last common record.
func divergedCopy(t *testing.T) (b *broker.Broker, masterDir, dir string, common int64) {
	masterDir, dir = golden.TempDir(t), filepath.Join(golden.TempDir(t), "copy")
	original := golden.TempDir(t)
	b = startFollowed(t, original)
	s := b.Store()
	common = putFollowed(t, s, "T", "KEYS\x01kept\x02", 20).PhysicalOffset
	mustWork(t, "follow", b.Addr(), masterDir, "--until-caught-up")
	mustWork(t, "diff", original, masterDir)
	putFollowed(t, s, "T", "KEYS\x01lost\x02", 20)
	putFollowed(t, s, "U", "", 3)
	putFollowed(t, s, "T", "DELAY\x011\x02", 2)
	s.SetConsumerOffset("T", "G", 0, 35)
	s.SetConsumerOffset("U", "G", 0, 3)
	(*assembly.Store)(s).SetDelay(progress.Delay{Level: 1, Offset: 2})
	mustWork(t, "follow", b.Addr(), dir, "--until-caught-up")
	return startFollowed(t, masterDir), masterDir, dir, common
}

func TestFollowCutsADivergedCopyBackOnRequest(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	b, masterDir, dir, common := divergedCopy(t)
	putFollowed(t, b.Store(), "T", "KEYS\x01new\x02", 40)
	putFollowed(t, b.Store(), "U", "", 1)
	status, _, text := call(t, "follow", b.Addr(), dir)
	require.Equal(t, cli.StatusFindings, status, text)
	require.Contains(t, text, fmt.Sprintf("last common record is at %d (topic T, queue 0, queue offset 19)", common))
	require.Contains(t, text, "--cut-back FILE")

	file := filepath.Join(golden.TempDir(t), "tail.jsonl")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	status, _, _ = call(t, "follow", b.Addr(), dir, "--cut-back", file)
	require.Equal(t, cli.StatusTrouble, status, "the file exists")
	require.NoError(t, os.Remove(file))

	mustWork(t, "follow", b.Addr(), dir, "--until-caught-up", "--cut-back", file)
	lines, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, 25, strings.Count(string(lines), `"record":`))
	mustWork(t, "diff", masterDir, dir)
	mustWork(t, "check", dir)
}

func TestACutSurvivesAKillAndLowersOffsets(t *testing.T) {
	t.Parallel()
	b, _, dir, _ := divergedCopy(t)
	at := b.Stats().LogEnd
	require.NoError(t, take.CutCopyBack(t.Context(), cli.New(io.Discard, io.Discard), dir, filepath.Join(golden.TempDir(t), "tail"), at))
	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	require.NoError(t, s.Abandon())
	s = startFollowed(t, dir).Store()
	_, end := s.Bounds()
	require.Equal(t, at, end)
	require.Zero(t, (*assembly.Store)(s).DelayOffsets()[1])
	for topic, want := range map[string]int64{"T": 20, "U": 0} {
		offset, _ := s.ConsumerOffset(topic, "G", 0)
		require.Equal(t, want, offset)
		require.Equal(t, want, putFollowed(t, s, topic, "", 1).QueueOffset)
	}
}

func TestFollowStartsOverOnRequest(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	b, dir := startFollowed(t, golden.TempDir(t)), filepath.Join(golden.TempDir(t), "copy")
	putFollowed(t, b.Store(), "T", "", 3)
	mustWork(t, "follow", b.Addr(), dir, "--until-caught-up")
	putFollowed(t, b.Store(), "T", "", 60)
	_, err := b.Store().Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 40_000})
	require.NoError(t, err)
	status, _, text := call(t, "follow", b.Addr(), dir)
	require.Equal(t, cli.StatusFindings, status, text)
	require.Contains(t, text, "--start-over")
	require.Contains(t, mustWork(t, "follow", b.Addr(), dir, "--until-caught-up", "--start-over", "--json"), fmt.Sprint(`"synced":`, b.Stats().LogEnd))
	mustWork(t, "check", dir)
	mustWork(t, "check", dir+".old")
}

func TestFollowServesMetricsAndStopsCleanly(t *testing.T) {
	t.Parallel()
	b, dir := startFollowed(t, golden.TempDir(t)), golden.TempDir(t)
	putFollowed(t, b.Store(), "T", "", 3)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, w := io.Pipe()
	status := make(chan int, 1)
	go func() {
		status <- run(ctx, []string{"follow", b.Addr(), dir, "--http", ":0", "--report-every", "10ms", "--max-age", "72h"}, w, io.Discard)
		_ = w.Close()
	}()
	var addr string
	for lines := bufio.NewScanner(r); !strings.HasPrefix(lines.Text(), "following"); {
		require.True(t, lines.Scan())
		if rest, ok := strings.CutPrefix(lines.Text(), "metrics and health on "); ok {
			addr = rest
		}
	}
	go func() { _, _ = io.Copy(io.Discard, r) }()
	resp, err := http.Get("http://" + addr + "/metrics")
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	for _, want := range []string{"lag_bytes 0", "lag_seconds 0", "reconnects_total 0", `state{state="following"} 1`} {
		require.Contains(t, string(text), "rocketstore_follow_"+want)
	}
	cancel()
	require.Equal(t, cli.StatusFine, <-status)
	require.NoFileExists(t, filepath.Join(dir, "abort"))
}

func TestFollowContinuesASnapshotAndCutsCompactedTopics(t *testing.T) {
	t.Parallel()
	original, folder := golden.TempDir(t), golden.TempDir(t)
	older, dir, compacted := filepath.Join(folder, "older"), filepath.Join(folder, "copy"), filepath.Join(folder, "compacted")
	b := startFollowed(t, original)
	require.NoError(t, b.Store().SetCompacted("T"))
	putFollowed(t, b.Store(), "T", "KEYS\x01expired\x02", 1)
	putFollowed(t, b.Store(), "U", "", 20)
	_, err := b.Store().Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	mustWork(t, "snapshot", original, "--to", older)
	mustWork(t, "snapshot", original, "--to", dir)
	putFollowed(t, b.Store(), "T", "KEYS\x01lost\x02", 3)
	mustWork(t, "follow", b.Addr(), dir, "--until-caught-up")
	require.NoError(t, b.Store().Compact(t.Context(), "T"))
	mustWork(t, "snapshot", original, "--to", compacted)

	b = startFollowed(t, older)
	putFollowed(t, b.Store(), "T", "KEYS\x01new\x02", 1)
	mustWork(t, "follow", b.Addr(), dir, "--until-caught-up", "--cut-back", dir+".tail")
	for key, want := range map[string]bool{"expired": true, "lost": false, "new": true} {
		require.Equal(t, want, strings.Contains(mustWork(t, "cat", dir, "--topic", "T"), key), key)
	}
	mustWork(t, "check", dir)

	status, _, text := call(t, "follow", b.Addr(), compacted, "--until-caught-up", "--cut-back", compacted+".tail")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, text, "storectl snapshot")
	require.Contains(t, mustWork(t, "cat", compacted, "--topic", "T"), "lost")
}
