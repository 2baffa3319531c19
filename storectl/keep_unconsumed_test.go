package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// withProgram opens a store as its program does. A new one gets old messages that the group slow has not read.
func withProgram(t *testing.T, dir string, keep bool) {
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: 4096, QueueSegmentSize: 2000, IndexSlots: 10, IndexEntries: 100, Retention: rocketstore.Retention{KeepUnconsumed: keep},
		Now: func() int64 { return time.Now().Add(-48 * time.Hour).UnixMilli() },
	})
	require.NoError(t, err)
	if _, ok := s.Queue("T", 0); !ok {
		for range 6 {
			_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, 1500)})
			require.NoError(t, err)
		}
		s.SetConsumerOffset("T", "slow", 0, 0)
	}
	require.NoError(t, s.Close(t.Context()))
}

func TestExpireObeysTheRecordedKeepUnconsumed(t *testing.T) {
	root := golden.TempDir(t)
	at := func(name string) string { return filepath.Join(root, name) }
	expire := func(name string, flags ...string) string {
		return exits(t, 0, append([]string{"expire", at(name), "--older-than=1h"}, flags...)...)
	}
	withProgram(t, at("store"), true)
	exits(t, 0, "recover", at("store"))
	exits(t, 0, "snapshot", at("store"), "--to", at("snapshot"))
	exits(t, 0, "convert", at("store"), "--to", at("converted"))
	require.NoError(t, os.WriteFile(at("lines"), []byte(exits(t, 0, "export", at("store"), "--state")), 0o600))
	exits(t, 0, "import", at("imported"), at("lines"), "--segment-size=4096", "--index-slots=10", "--index-entries=100")
	master, err := broker.Start(t.Context(), &broker.Options{
		Name: "b", Port: -1, HA: true, Dir: at("store"), Store: rocketstore.Options{Retention: rocketstore.Retention{KeepUnconsumed: true}},
	})
	require.NoError(t, err)
	exits(t, 0, "follow", master.Addr(), at("followed"), "--until-caught-up")
	require.NoError(t, master.Shutdown(t.Context()))
	for _, name := range []string{"store", "snapshot", "converted", "imported", "followed"} {
		for _, flags := range [][]string{{"--dry-run"}, nil, nil} {
			out := expire(name, flags...)
			require.Contains(t, out, "stay until T@slow has consumed them", name)
			require.True(t, strings.HasSuffix(out, "the log begins at 0\n"), out)
		}
	}
	require.Contains(t, expire("snapshot", "--force"), "the log begins at 8192")
	withProgram(t, at("store"), false)
	require.Contains(t, expire("store"), "the log begins at 8192")
}

func TestExpireObeysTheRecordedRefuseWhenFull(t *testing.T) {
	dir := golden.TempDir(t)
	withProgram(t, dir, true)
	s, err := rocketstore.Open(dir, &rocketstore.Options{Retention: rocketstore.Retention{RefuseWhenFull: true}})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	for range 2 {
		require.Contains(t, exits(t, 0, "expire", dir, "--max-bytes=1"), "stay until T@slow has consumed them")
	}
	require.Contains(t, exits(t, 0, "expire", dir, "--max-bytes=1", "--force"), "the log begins at 8192")
}

func TestEachVerbShowsTheMessagesThatAGroupHasMissed(t *testing.T) {
	for name, remove := range map[string]func(dir string){
		"by retention": func(dir string) { exits(t, 0, "expire", dir, "--older-than=1h") },
		"by hand": func(dir string) {
			for _, start := range []int64{0, 4096} {
				require.NoError(t, os.Remove(filepath.Join(dir, "commitlog", mappedfile.SegmentName(start))))
			}
		},
	} {
		dir := golden.TempDir(t)
		withProgram(t, dir, false)
		remove(dir)
		for range 2 {
			require.Contains(t, exits(t, 0, "check", dir, "--all"), "group slow has missed 4 messages of T", name)
			require.Contains(t, exits(t, 0, "group", "status", dir, "--group", "slow"), "slow has missed 4 messages of T", name)
			require.Regexp(t, `MISSED\nslow +T .* 4\n`, exits(t, 0, "top", dir, "--by", "lag"), name)
			require.Regexp(t, `"missed": ?4`, exits(t, 0, "stat", dir, "--json"), name)
			s, err := rocketstore.Open(dir, nil)
			require.NoError(t, err)
			s.SetConsumerOffset("T", "slow", 0, 6)
			require.NoError(t, s.Close(t.Context()))
		}
	}
}

func TestIdentifyNamesTheSettingThatTheOffsetsNeed(t *testing.T) {
	for file, want := range map[string]bool{config.LMQOffsetsFile: true, config.ConsumerOffsetsFile: false} {
		dir := golden.TempDir(t)
		s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 2000, NoIndex: true, ConsumerOffsetsFile: file})
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("read")})
		require.NoError(t, err)
		s.SetConsumerOffset("T", "G", 0, 1)
		require.NoError(t, s.Close(t.Context()))
		require.Equal(t, want, strings.Contains(exits(t, 0, "identify", dir), "enableLmq=true"), file)
	}
}

func TestIdentifyNamesTheSettingsOfTheTimerFiles(t *testing.T) {
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: "5.3", SegmentSize: 65536, QueueSegmentSize: 2000, NoIndex: true})
	require.NoError(t, err)
	m := &message.Message{Topic: "T", Body: []byte("later")}
	m.SetDeliverAt(time.Now().Add(time.Hour))
	_, err = s.Put(t.Context(), m)
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	require.Subset(t, strings.Fields(exits(t, 0, "identify", dir)), []string{"mappedFileSizeTimerLog=104857600", "timerPrecisionMs=1000"})
}

func TestIdentifyNamesTheSizeThatALargeTimerNeeds(t *testing.T) {
	for size, want := range map[int]bool{1 << 20: false, 4 << 20: true} {
		dir := golden.TempDir(t)
		s, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: "5.3", SegmentSize: 16 << 20, QueueSegmentSize: 2000, NoIndex: true})
		require.NoError(t, err)
		m := &message.Message{Topic: "T", Body: make([]byte, size)}
		m.SetDeliverAt(time.Now().Add(time.Hour))
		_, err = s.Put(t.Context(), m)
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
		require.Equal(t, want, strings.Contains(exits(t, 0, "identify", dir), "maxMessageSize=4195"), size)
	}
}

func TestIdentifyNamesTheSizesThatNoFileShowsYet(t *testing.T) {
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect: "5.3", SegmentSize: 65536, QueueSegmentSize: 2000, IndexSlots: 10, IndexEntries: 100,
		Compaction: rocketstore.Compaction{SegmentSize: 92_000, QueueSegmentSize: 9200},
	})
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("no key")})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	require.Subset(t, strings.Fields(exits(t, 0, "identify", dir)), []string{
		"mappedFileSizeCommitLog=65536", "mappedFileSizeConsumeQueue=2000", "maxHashSlotNum=10", "maxIndexNum=100",
		"compactionMappedFileSize=92000", "compactionCqMappedFileSize=9200",
	})
}
