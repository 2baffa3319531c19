package erase

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// keptDisk returns a store with one kept file. That has a live message of each name, but the list no longer names the one of david.
func keptDisk(t *testing.T) (_ *memfs.FS, file string) {
	t.Helper()
	fsys := memfs.New()
	s, err := rocketstore.Open("", &rocketstore.Options{FS: fsys, SegmentSize: 16384, QueueSegmentSize: 200, IndexSlots: 7, IndexEntries: 80})
	require.NoError(t, err)
	put := func(m *message.Message) {
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	for _, name := range []string{"david", "carol", "alice", "frank", "grace"} {
		put(&message.Message{Topic: "Orders", Body: []byte("order of " + name), Properties: message.Properties("KEYS\x01" + name + "\x02")})
	}
	for range 12 {
		put(&message.Message{Topic: "Clicks", Body: make([]byte, 7000)})
	}
	require.NoError(t, s.DeleteTopic(t.Context(), "Clicks"))
	_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))

	shelf, err := kept.Open(fsys)
	require.NoError(t, err)
	list := shelf.List()
	require.Len(t, list.Files, 1)
	for name, q := range list.Queues {
		list.Queues[name] = kept.Queue{First: 1, Runs: []kept.Run{q.Runs[0].Within(kept.Span{From: 1, To: 5})}}
	}
	require.NoError(t, shelf.Commit(kept.NewList(list.Boundary, list.Files, list.Queues)))
	require.Equal(t, []string{list.Files[0].Name()}, grep(t, fsys, "david"))
	return fsys, list.Files[0].Name()
}

// ordersOf returns what an open store serves, and checks that each key leads to its message.
func ordersOf(t *testing.T, fsys mappedfile.FS) (names []string) {
	t.Helper()
	s, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	for at := int64(1); at < 5; at++ {
		r, err := s.Message(t.Context(), "Orders", 0, at)
		if err != nil {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
			names = append(names, "damaged")
			continue
		}
		key, hits := string(keysOf(&r)), 0
		for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "Orders", Key: key}) {
			require.NoError(t, err)
			hits++
		}
		require.Equal(t, 1, hits, key)
		names = append(names, key)
	}
	return names
}

func TestLiveAndDeadRecordsLeaveAKeptFile(t *testing.T) {
	for name, want := range map[string]string{"alice": "carol ***** frank grace", "david": "carol alice frank grace"} {
		fsys, old := keptDisk(t)
		receipt := run(t, fsys, selecting(t, `"`+name+`" in keys`))
		require.Equal(t, 1, receipt.Messages)
		require.Contains(t, receipt.Files, old)
		require.Empty(t, receipt.Leftovers)
		require.Empty(t, grep(t, fsys, name))
		require.NotContains(t, filesOf(t, fsys), old)
		require.Equal(t, []finding.Kind{finding.KeptFiles}, findingsOf(t, filesOf(t, fsys)))
		require.Equal(t, strings.Fields(want), ordersOf(t, fsys))
	}
}

func TestADamagedKeptRecordIsErasedAndStaysDamaged(t *testing.T) {
	for _, distance := range []int{0, -posBody + posMagic} { // the body, and the magic number
		fsys, file := keptDisk(t)
		at := bytes.Index([]byte(golden.ReadFile(t, fsys, file)), []byte("order of alice"))
		write(t, fsys, file, int64(at+distance), []byte("X"))
		run(t, fsys, selecting(t, `"alice" in keys`))
		require.Empty(t, grep(t, fsys, "alice"))
		require.Equal(t, strings.Fields("carol damaged frank grace"), ordersOf(t, fsys))
	}
}

func TestAKeptFileWithADamagedRowIsNotReplaced(t *testing.T) {
	fsys, file := keptDisk(t)
	list, err := kept.ReadList(fsys)
	require.NoError(t, err)
	write(t, fsys, file, list.Files[0].Bytes+50, []byte("XX"))
	p, err := Prepare(t.Context(), fsys, selecting(t, `"alice" in keys`))
	require.NoError(t, err)
	require.ErrorContains(t, p.Apply(t.Context()), "put the file back from a backup")
	require.Equal(t, []string{file}, grep(t, fsys, "grace"))
}

func TestAPowerCutAtEveryStepOfReplacingAKeptFile(t *testing.T) {
	const chosen = `"alice" in keys`
	fsys, _ := keptDisk(t)
	start := crashfs.New(fsys)
	for steps, done := 0, false; !done; steps++ {
		disk := crashfs.New(start.Image(1))
		p, err := Prepare(t.Context(), disk, selecting(t, chosen))
		require.NoError(t, err)
		disk.CrashAfter(steps)
		done = p.Apply(t.Context()) == nil
		for _, seed := range []uint64{0, 1, uint64(2 + steps)} {
			require.Contains(t, []string{"carol alice frank grace", "carol ***** frank grace"}, strings.Join(ordersOf(t, disk.Image(seed)), " "))
			image := disk.Image(seed)
			if !done {
				run(t, image, selecting(t, chosen))
			}
			require.Empty(t, grep(t, image, "alice"), "step %d", steps)
			require.Equal(t, strings.Fields("carol ***** frank grace"), ordersOf(t, image))
		}
	}
}
