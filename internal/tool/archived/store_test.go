package archived_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
)

// run opens a store for writing until the test ends.
func run(t *testing.T, dir string, o *rocketstore.Options) *rocketstore.Store {
	t.Helper()
	engine, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, engine.Close(context.WithoutCancel(t.Context()))) })
	return engine
}

func put(t *testing.T, engine *rocketstore.Store, topic, key string, bodyBytes int) {
	t.Helper()
	m := &message.Message{Topic: topic, Body: bytes.Repeat([]byte("x"), bodyBytes)}
	m.Properties, _ = m.Properties.Set(message.PropertyKeys, key)
	_, err := engine.Put(t.Context(), m)
	require.NoError(t, errors.Join(err, engine.Sync()))
}

func consumed(t *testing.T, engine *rocketstore.Store, topic string, queueID int32) (offsets []int64) {
	t.Helper()
	for r, err := range engine.Messages(topic, queueID, 0) {
		require.NoError(t, err)
		offsets = append(offsets, r.QueueOffset)
	}
	return offsets
}

// kept returns the offsets of a queue's messages that are not removed.
func (s *store) kept(topic string, queueID int32) (offsets []int64) {
	removals, err := removal.ReadCatalog(s.t.Context(), s.dir, s.report)
	require.NoError(s.t, err)
	for _, r := range s.all() {
		if _, removed := removals.RemovalOf(&r.Record); !removed && string(r.Topic) == topic && r.QueueID == queueID {
			offsets = append(offsets, r.QueueOffset)
		}
	}
	return offsets
}

func TestRemovalsHideArchivedMessagesAsTheStoreDoes(t *testing.T) {
	longtest.Only(t)
	for name, topics := range map[string][2]string{golden.Compacted: {"AmberPrices", "AmberPlain"}, golden.Tiered: {"AmberOrders", "AmberAudit"}} {
		s := unpack(t, name)
		engine, trimmed, deleted := run(t, s.Path("."), nil), topics[0], topics[1]
		require.NoError(t, errors.Join(engine.Trim(t.Context(), trimmed, 1, 20), engine.DeleteTopic(t.Context(), deleted)))
		for range 2 { // the second time, the records of the removals have expired
			require.NotEmpty(t, s.kept(trimmed, 1))
			require.Equal(t, consumed(t, engine, trimmed, 1), s.kept(trimmed, 1))
			require.Empty(t, s.kept(deleted, 0))
			for range 20 {
				put(t, engine, "Other", "k", 2000)
			}
			_, err := engine.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
			require.NoError(t, err)
		}
	}
}

func TestARoundDuringAWalkRepeatsAndLosesNothing(t *testing.T) {
	s := unpack(t, golden.Compacted)
	engine := run(t, s.Path("."), nil)
	var got []int64
	for r, err := range s.walk(find.ArchiveOptions{}) {
		require.NoError(t, err)
		if string(r.Topic) != "AmberPrices" || r.QueueID != 0 {
			continue
		}
		if got = append(got, r.QueueOffset); len(got) == 1 {
			put(t, engine, "AmberPrices", "once-3", 1)
			if err := engine.Compact(t.Context(), "AmberPrices"); !inuse.Is(err) { // on Windows the round waits for the walk
				require.NoError(t, err)
			}
		}
	}
	require.NoError(t, engine.Compact(t.Context(), "AmberPrices"))
	require.IsIncreasing(t, got)
	require.Subset(t, got, consumed(t, engine, "AmberPrices", 0))
	require.Empty(t, s.findings)
}

func TestAnImportKeepsACompactedTopic(t *testing.T) {
	s := unpack(t, golden.Compacted)
	var lines bytes.Buffer
	for _, r := range s.all() {
		line := transfer.NewLine(&r.Record, r.AppendTo(nil))
		line.Compacted = line.Topic == "AmberPrices"
		require.NoError(t, json.NewEncoder(&lines).Encode(line))
	}
	spool, err := transfer.NewSpool(t.Context(), &lines, golden.TempDir(t))
	require.NoError(t, err)
	source, target := run(t, s.Path("."), nil), run(t, golden.TempDir(t), &rocketstore.Options{
		SegmentSize: 1 << 16, QueueSegmentSize: 4000, NoIndex: true, HoldDelayed: true,
		Compaction: rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 4600},
	})
	done, err := transfer.Build(t.Context(), target, 1<<16, spool)
	require.NoError(t, errors.Join(err, spool.Close(), source.Compact(t.Context(), "AmberPrices"), target.Compact(t.Context(), "AmberPrices")))
	require.Zero(t, done.Renumbered+done.Gaps)
	for id := range int32(2) {
		require.Equal(t, consumed(t, source, "AmberPrices", id), consumed(t, target, "AmberPrices", id))
	}
}
