// Package torn writes stores with atomic batches, and the states in which a kill leaves them. Only tests import it.
package torn

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Group reads the six messages of the topic In, and writes batches to the queues 0 and 1 of Out.
const (
	Group = "G"
	In    = "In"
	Out   = "Out"
)

// Store is a closed store.
type Store struct {
	Dir     string
	Options rocketstore.Options
	Batches [][]rocketstore.PutResult
	tb      testing.TB
}

// New returns a store with two batches: "a" has 3 messages, and "b" has 20 in three segments.
func New(tb testing.TB, dialect string) *Store {
	s := &Store{Dir: golden.TempDir(tb), tb: tb, Options: rocketstore.Options{
		Dialect: dialect, SegmentSize: 8192, QueueSegmentSize: 6000, IndexSlots: 16, IndexEntries: 1000, HoldDelayed: true,
	}}
	s.Options.Recovery.DelayLevels = "1s"
	s.With(func(store *rocketstore.Store) {
		for i := range 6 {
			_, err := store.Put(tb.Context(), &message.Message{Topic: In, Body: fmt.Append(nil, "in", i), Properties: "KEYS\x01in\x02"})
			require.NoError(tb, err)
		}
		s.Commit(store, "a", 3)
		s.Commit(store, "b", 20)
	})
	return s
}

func (s *Store) open() *rocketstore.Store {
	store, err := rocketstore.Open(s.Dir, &s.Options)
	require.NoError(s.tb, err)
	return store
}

// With opens the store for the time of a call.
func (s *Store) With(do func(*rocketstore.Store)) {
	store := s.open()
	defer func() { require.NoError(s.tb, store.Close(s.tb.Context())) }()
	do(store)
}

// Commit stores a batch with an id and n messages. Their keys are the id and a number, and their bodies the key and dots. The
// offset of Group becomes the number of batches.
func (s *Store) Commit(store *rocketstore.Store, id string, n int) {
	b := store.NewBatch()
	for i := range n {
		key := fmt.Sprint(id, i)
		b.Put(&message.Message{
			Topic: Out, QueueID: int32(i % 2), Body: []byte(key + strings.Repeat(".", 700)), Properties: message.Properties("KEYS\x01" + key + "\x02"),
		})
	}
	b.SetOffset(In, Group, 0, int64(len(s.Batches)+1))
	b.IfNew(id)
	results, err := b.Commit(s.tb.Context())
	require.NoError(s.tb, err)
	s.Batches = append(s.Batches, results)
}

// Kill leaves a further batch "c" of 20 messages in the log alone, as a kill before its dispatch does.
func (s *Store) Kill() *Store {
	require.NoError(s.tb, s.open().Abandon())
	killed := golden.TempDir(s.tb)
	require.NoError(s.tb, os.CopyFS(killed, os.DirFS(s.Dir)))
	s.With(func(store *rocketstore.Store) { s.Commit(store, "c", 20) })
	require.NoError(s.tb, os.RemoveAll(filepath.Join(killed, derive.CommitLogDir)))
	require.NoError(s.tb, os.Rename(filepath.Join(s.Dir, derive.CommitLogDir), filepath.Join(killed, derive.CommitLogDir)))
	s.Dir = killed
	return s
}

// Tear is Kill after only n messages of the batch were written.
func (s *Store) Tear(n int) *Store {
	s.Kill()
	at, size := s.Batches[len(s.Batches)-1][n].PhysicalOffset, s.Options.SegmentSize
	s.Patch(at, make([]byte, size-at%size))
	for at += size; os.Remove(s.segment(at)) == nil; {
		at += size
	}
	return s
}

// Patch overwrites the log at a physical offset.
func (s *Store) Patch(at int64, b []byte) {
	f, err := os.OpenFile(s.segment(at), os.O_WRONLY, 0)
	require.NoError(s.tb, err)
	_, err = f.WriteAt(b, at%s.Options.SegmentSize)
	require.NoError(s.tb, err)
	require.NoError(s.tb, f.Close())
}

func (s *Store) segment(at int64) string {
	return filepath.Join(s.Dir, derive.CommitLogDir, mappedfile.SegmentName(at-at%s.Options.SegmentSize))
}

// Require opens the store, and compares the number of messages in Out and the offset of Group.
func (s *Store) Require(messages int, offset int64) {
	s.tb.Helper()
	s.With(func(store *rocketstore.Store) {
		n := 0
		for id := range int32(2) {
			for _, err := range store.Messages(Out, id, 0) {
				require.NoError(s.tb, err)
				n++
			}
		}
		require.Equal(s.tb, messages, n, "messages")
		got, _ := store.ConsumerOffset(In, Group, 0)
		require.Equal(s.tb, offset, got, "offset")
	})
}
