package storetest

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/message"
)

func keysInQueue(t *testing.T, s *rocketstore.Store, topic string) (keys []string) {
	for r, err := range s.Messages(topic, 0, 0) {
		require.NoError(t, err)
		keys = append(keys, r.Message().Property(message.PropertyKeys))
	}
	return keys
}

// commitsFor returns a commit for each open transaction of the group shop.
func commitsFor(t *testing.T, s *rocketstore.Store) (ends []rocketstore.TransactionEnd) {
	for tx, err := range s.OpenTransactions(t.Context()) {
		require.NoError(t, err)
		ends = append(ends, rocketstore.TransactionEnd{ProducerGroup: "shop", PreparedOffset: tx.PhysicalOffset, Number: tx.Number, Commit: true})
	}
	return ends
}

func TestTransactionsInRocksDBSurviveAnInterruptedTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := golden.UnpackNewest(t, "rocksdbstore")
		held := &rocketstore.Options{HoldDelayed: true}
		s := open(t, dir, held)
		ends := commitsFor(t, s)
		require.Len(t, ends, 2)
		require.NoError(t, s.Close(t.Context()))
		for kept := 3; kept >= 0; kept-- { // of two copies and two op messages
			s = open(t, dir, nil)
			pass(time.Second)
			require.Equal(t, []string{"open0", "open1"}, keysInQueue(t, s, names.HalfTopic))
			var written []int64
			for r, err := range (*assembly.Store)(s).Records(0) {
				require.NoError(t, err)
				if topic := string(r.Topic); topic == names.HalfTopic || written != nil && topic == names.RocksDBOpTopic {
					written = append(written, r.PhysicalOffset)
				}
			}
			require.Len(t, written, 4)
			require.NoError(t, s.Close(t.Context()))
			s = open(t, dir, held)
			require.NoError(t, s.Truncate(t.Context(), written[kept]))
			require.Len(t, commitsFor(t, s), 2)
			require.NoError(t, s.Close(t.Context()))
		}
		s = open(t, dir, held)
		for _, end := range ends { // as the producer knows them from RocketMQ
			_, err := s.EndTransaction(t.Context(), end)
			require.NoError(t, err)
			_, err = s.EndTransaction(t.Context(), end)
			require.ErrorIs(t, err, rocketstore.ErrAlreadyEnded)
		}
		require.Empty(t, commitsFor(t, s))
		require.Equal(t, []string{"committed0", "committed1", "open0", "open1"}, keysInQueue(t, s, "Pay"))
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestACommitOf55WithoutItsOpMessageIsNotRepeated(t *testing.T) {
	for _, name := range []string{"default", "rocksdbstore"} {
		s := open(t, golden.UnpackNewest(t, name), &rocketstore.Options{HoldDelayed: true})
		var commitEnd, half int64
		for r, err := range s.Messages("Pay", 0, 0) {
			require.NoError(t, err)
			commitEnd, half = r.PhysicalOffset+int64(r.Size), r.PreparedTransactionOffset
		}
		require.NoError(t, s.Truncate(t.Context(), commitEnd))
		require.Positive(t, half)
		require.False(t, slices.ContainsFunc(commitsFor(t, s), func(e rocketstore.TransactionEnd) bool { return e.PreparedOffset == half }), name)
		require.NoError(t, s.Close(t.Context()))
	}
}

func TestTimersOf55ArriveOnce(t *testing.T) {
	const now = 1_900_000_000_000
	for _, name := range []string{"timers-rocksdb", "rocksdbstore", "rocksdbstore restarted", "users-snapshot", "default lagging"} {
		synctest.Test(t, func(t *testing.T) {
			store, change, _ := strings.Cut(name, " ")
			dir := golden.UnpackNewest(t, store)
			file := filepath.Join(dir, "config", "timercheck")
			if change != "" {
				b, err := os.ReadFile(file)
				require.NoError(t, err)
				if change == "restarted" { // the wheel takes the database's queue offset at a start
					binary.BigEndian.PutUint64(b[16:], 1)
				} else { // a kill came before the read time was saved
					binary.BigEndian.PutUint64(b, binary.BigEndian.Uint64(b)-3_600_000)
				}
				require.NoError(t, os.WriteFile(file, b, 0o600))
			}
			for range 2 {
				s := open(t, dir, &rocketstore.Options{Now: func() int64 { return now }})
				pass(time.Second)
				require.ElementsMatch(t, golden.LoadNewest(t, store).Served["billing pulls Timers, sorted"], keysInQueue(t, s, "Timers"), name)
				require.NoError(t, s.Close(t.Context()))
			}
			if store == "timers-rocksdb" {
				require.NoDirExists(t, filepath.Join(dir, "timerlog"), "RocketMQ may want files of another length")
			}
			snapshots, err := filepath.Glob(filepath.Join(dir, "timerwheel.*"))
			require.NoError(t, err)
			require.Empty(t, snapshots, "RocketMQ would load them instead of the new wheel")
		})
	}
}

func TestAStoreOf55KeepsItsTagsAndItsSixthCheckpointField(t *testing.T) {
	original, converted := golden.UnpackNewest(t, "default"), filepath.Join(t.TempDir(), "new")
	source, err := read.Open(os.DirFS(original))
	require.NoError(t, err)
	_, err = convert.Store(t.Context(), source, converted, nil)
	require.NoError(t, err)
	entries := func(dir string) []byte {
		files, err := filepath.Glob(filepath.Join(dir, "index", "*"))
		require.NoError(t, err)
		b, err := os.ReadFile(files[0])
		require.NoError(t, err)
		return b[32:440] // counts and slots
	}
	require.Equal(t, entries(original), entries(converted))

	for _, dir := range []string{original, converted} {
		sixth := func() int64 {
			b, err := os.ReadFile(filepath.Join(dir, "checkpoint"))
			require.NoError(t, err)
			return int64(binary.BigEndian.Uint64(b[40:]))
		}
		require.Positive(t, sixth())
		s := open(t, dir, &rocketstore.Options{HoldDelayed: true})
		put, err := s.Put(t.Context(), &message.Message{Topic: "Orders", Properties: "TAGS\x01a b\x02"})
		require.NoError(t, err)
		var found []int64
		for r, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "Orders", Key: "a b", ByTag: true}) {
			require.NoError(t, err)
			found = append(found, r.PhysicalOffset)
		}
		require.Equal(t, []int64{put.PhysicalOffset}, found)
		require.NoError(t, s.Checkpoint(t.Context()))
		require.Greater(t, sixth(), put.PhysicalOffset)
		require.NoError(t, s.Truncate(t.Context(), put.PhysicalOffset))
		require.LessOrEqual(t, sixth(), put.PhysicalOffset)
		require.NoError(t, s.Close(t.Context()))
	}
}

func TestAnIndexWithoutTagsRefusesAQueryByTag(t *testing.T) {
	s := open(t, t.TempDir(), nil)
	var failure error
	for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "Orders", Key: "a", ByTag: true}) {
		failure = err
	}
	require.ErrorIs(t, failure, errors.ErrUnsupported)
	require.NoError(t, s.Close(t.Context()))
}
