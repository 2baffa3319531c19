package replica_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replica"
)

const segment = 16384

func small(fsys mappedfile.FS) *rocketstore.Options {
	return &rocketstore.Options{FS: fsys, SegmentSize: segment, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 1000, HoldDelayed: true}
}

func open(t testing.TB, dir string, o *rocketstore.Options) *rocketstore.Store {
	t.Helper()
	s, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Abandon() })
	return s
}

func newStore(t testing.TB) *rocketstore.Store { return open(t, "", small(memfs.New())) }

// put stores n messages in topic T, each with 1000 repeats of word, and returns the last one's physical offset.
func put(t testing.TB, s *rocketstore.Store, word string, n int) (last int64) {
	t.Helper()
	for range n {
		r, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte(strings.Repeat(word, 1000))})
		require.NoError(t, err)
		last = r.PhysicalOffset
	}
	return last
}

func endOf(s *rocketstore.Store) int64 {
	_, end := s.Bounds()
	return end
}

func logOf(t testing.TB, s *rocketstore.Store) (all []byte) {
	t.Helper()
	for start, end := s.Bounds(); start+int64(len(all)) < end; {
		require.NoError(t, s.ReadRaw(start+int64(len(all)), 5000, func(b []byte) error {
			all = append(all, b...)
			return nil
		}))
	}
	return all
}

func requireSameLog(t *testing.T, a, b *rocketstore.Store) {
	t.Helper()
	require.Equal(t, endOf(a), endOf(b))
	require.True(t, bytes.Equal(logOf(t, a), logOf(t, b)), "the logs differ")
}

func expire(t *testing.T, s *rocketstore.Store) {
	t.Helper()
	require.NoError(t, s.WaitDispatched(t.Context(), endOf(s)))
	gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 3 * segment})
	require.NoError(t, err)
	require.Positive(t, gone.LogStart)
}

// connect runs Feed and Follow for a minute of a bubble's time, and returns Follow's error if it stops earlier.
func connect(t *testing.T, master, backup *rocketstore.Store, o *replica.FollowOptions) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	near, far := net.Pipe()
	var feed sync.WaitGroup
	feed.Go(func() { _ = replica.Feed(t.Context(), master, far, nil) }) // fails when Follow hangs up
	err := replica.Follow(ctx, backup, near, o)
	feed.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// replay sends a master's frames to Follow and then hangs up.
func replay(t *testing.T, s *rocketstore.Store, stream []byte) error {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, far) }()
	go func() {
		_, _ = far.Write(stream)
		_ = far.Close()
	}()
	return replica.Follow(t.Context(), s, near, nil)
}

// frames cuts a log that starts at offset 0 into frames.
func frames(log []byte, size int) (stream []byte) {
	for at := 0; at < len(log); at += size {
		b := log[at:min(at+size, len(log))]
		stream = append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(stream, uint64(at)), uint32(len(b))), b...)
	}
	return stream
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}
