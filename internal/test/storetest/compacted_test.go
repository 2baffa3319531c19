package storetest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/message"
)

// warningsOnOpening returns the texts of one kind of warning.
func warningsOnOpening(t *testing.T, dir, kind string, readOnly bool) string {
	t.Helper()
	var texts strings.Builder
	s, err := rocketstore.Open(dir, &rocketstore.Options{ReadOnly: readOnly})
	require.NoError(t, err)
	for _, w := range s.Report().Warnings {
		if w.Kind == kind {
			texts.WriteString(w.Text)
		}
	}
	require.NoError(t, s.Close(t.Context()))
	return texts.String()
}

func TestOpeningWarnsOfPartsThatAreNotRead(t *testing.T) {
	for _, readOnly := range []bool{true, false} {
		require.Empty(t, warningsOnOpening(t, golden.Unpack(t, golden.Compacted), kinds.Compaction, readOnly))
		require.Empty(t, warningsOnOpening(t, golden.UnpackMode(t, "default-5.5.0"), kinds.NotRead, readOnly))
	}
}

func TestAReadOnlyOpeningWarnsOfAMissingLog(t *testing.T) {
	dir := golden.Unpack(t, planted.Store49)
	planted.New(t, dir).Move("commitlog", "old")
	require.Contains(t, warningsOnOpening(t, dir, kinds.EmptyLog, true), "the folder old looks like the log: open with LogDirs DIR/old")
}

func TestEveryKindOfPutToACompactedTopicNeedsAKey(t *testing.T) {
	for name, harm := range map[string]func(*planted.Harm){
		"as RocketMQ left it":   func(*planted.Harm) {},
		"no compaction log yet": func(h *planted.Harm) { h.Remove("compaction") },
		"only the backup":       func(h *planted.Harm) { h.Remove("compaction"); h.Remove("config/topics.json") },
		"no topic table":        func(h *planted.Harm) { h.Remove("config") },
		"a damaged topic table": func(h *planted.Harm) { h.Write("config/topics.json", "{]") },
	} {
		t.Run(name, func(t *testing.T) {
			dir, ctx := golden.Unpack(t, golden.Compacted), t.Context()
			harm(planted.New(t, dir))
			s, err := rocketstore.Open(dir, nil)
			require.NoError(t, err)
			_, before := s.Bounds()
			refused := func(_ any, err error) {
				t.Helper()
				require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
				require.ErrorContains(t, err, "AmberPrices is a compacted topic")
			}
			for _, p := range []message.Properties{"", "KEYS\x01 \t\x02", "DELAY\x012\x02", "TRAN_MSG\x01true\x02PGROUP\x01G\x02"} {
				m := &message.Message{Topic: "AmberPrices", QueueID: 2, Body: []byte("x"), Properties: p}
				refused(s.Put(ctx, m))
				refused((*assembly.Store)(s).Put(ctx, m, assembly.Again))
				refused(s.PutLoose(ctx, m))
			}
			m := &message.Message{Topic: "AmberPrices", Body: []byte("x")}
			refused(s.PutBatch(ctx, []*message.Message{m, m}))
			_, after := s.Bounds()
			require.Equal(t, before, after)
			_, err = s.Put(ctx, &message.Message{Topic: "AmberPlain", Body: []byte("x")})
			require.NoError(t, err)
			require.NoError(t, s.Close(ctx))
		})
	}
}

func TestKeylessMessagesThatWaitForACompactedTopicKeepWaiting(t *testing.T) {
	for _, engine := range []rocketstore.Engine{rocketstore.HalfTopic, rocketstore.StateTable} {
		synctest.Test(t, func(t *testing.T) {
			dir, ctx := golden.TempDir(t), t.Context()
			topics := filepath.Join(dir, "config", "topics.json")
			open := func() *rocketstore.Store {
				s, err := rocketstore.Open(dir, &rocketstore.Options{
					Dialect: "5.3", Transactions: engine, SegmentSize: 1 << 16, QueueSegmentSize: 1000, StateSegmentSize: 2400, RedoSegmentSize: 2000, NoIndex: true,
				})
				require.NoError(t, err)
				return s
			}
			count := func(s *rocketstore.Store, topic string) (n int) {
				time.Sleep(2 * time.Minute)
				for _, err := range s.Messages(topic, 0, 0) {
					require.NoError(t, err)
					n++
				}
				return n
			}
			s := open()
			for _, topic := range []string{"C", "Plain"} {
				_, err := s.Put(ctx, &message.Message{Topic: topic, Body: []byte("x"), Properties: "DELAY\x013\x02"})
				require.NoError(t, err)
			}
			half, err := s.Put(ctx, &message.Message{Topic: "C", Body: []byte("x"), SysFlag: message.FlagPrepared, Properties: "TRAN_MSG\x01true\x02PGROUP\x01G\x02"})
			require.NoError(t, err)
			require.NoError(t, s.Close(ctx))
			commit := rocketstore.TransactionEnd{ProducerGroup: "G", PreparedOffset: half.PhysicalOffset, Number: half.QueueOffset, Commit: true}

			require.NoError(t, os.WriteFile(topics, []byte(`{"topicConfigTable":{"C":{"topicName":"C","attributes":{"cleanup.policy":"COMPACTION"}}}}`), 0o600))
			s = open()
			_, err = s.EndTransaction(ctx, commit)
			require.ErrorContains(t, err, "C is a compacted topic")
			require.Equal(t, 1, count(s, "Plain"))
			require.Zero(t, count(s, "C"))
			require.NoError(t, s.Close(ctx))

			require.NoError(t, os.Remove(topics))
			s = open()
			_, err = s.EndTransaction(ctx, commit)
			require.NoError(t, err)
			require.Equal(t, 2, count(s, "C"))
			require.NoError(t, s.Close(ctx))
		})
	}
}

func TestExpireLeavesWhatRocketMQStillNeeds(t *testing.T) {
	s, err := rocketstore.Open(golden.Unpack(t, golden.Compacted), &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.NotContains(t, strings.Join(done.Queues, " "), "AmberPrices")
	require.NoError(t, s.Close(t.Context()))
}
