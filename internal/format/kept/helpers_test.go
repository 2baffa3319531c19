package kept_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

var (
	light  = names.Queue{Topic: "%LMQ%a"}
	audit  = names.Queue{Topic: "Audit"}
	orders = names.Queue{Topic: "Orders", ID: 3}
)

const (
	boundary  = 4096
	farOffset = 5_000_000_000 // a queue offset after a gap that no loop could walk
)

// messageOf returns a message whose record is a text. The format does not decode records.
func messageOf(q names.Queue, at, physical int64, record, keys string) kept.Message {
	return kept.Message{
		Queue: q, Offset: at, Record: []byte(record), Keys: index.Keys{Topic: []byte(q.Topic), Keys: []byte(keys)},
		Unit: consumequeue.Unit{PhysicalOffset: physical, Size: int32(len(record)), TagsCode: -physical},
	}
}

// sample has a record that a light queue shares, a run, a single message before a long gap, and a key that occurs twice.
func sample() []kept.Message {
	shared := messageOf(audit, 7, 200, "seven, also in %LMQ%a", "")
	shared.Keys.UniqueKey, shared.Keys.Tag = []byte("U7"), []byte("red")
	inLight := shared
	inLight.Queue, inLight.Offset = light, 0
	return []kept.Message{
		inLight, shared,
		messageOf(audit, 8, 400, "eight", "alice bob"),
		messageOf(audit, 9, 900, "nine", "alice"),
		messageOf(orders, 2, 100, "an open job", "alice"),
		messageOf(orders, farOffset, 700, "a late order", ""),
	}
}

// write returns a file with some messages, and its runs.
func write(tb testing.TB, to io.Writer, number int64, messages []kept.Message) (kept.File, map[names.Queue][]kept.Run) {
	tb.Helper()
	w := kept.NewWriter(to, number)
	for i := range messages {
		require.NoError(tb, w.Add(&messages[i]))
	}
	f, err := w.Finish()
	require.NoError(tb, err)
	return f, w.Runs
}

// build returns the bytes of file 7 with some messages, and a list that names them all.
func build(tb testing.TB, messages []kept.Message) ([]byte, *kept.List) {
	tb.Helper()
	var b bytes.Buffer
	f, runs := write(tb, &b, 7, messages)
	return b.Bytes(), listOf(f, runs)
}

func listOf(f kept.File, runs map[names.Queue][]kept.Run) *kept.List {
	queues := map[names.Queue]kept.Queue{}
	for q, r := range runs {
		queues[q] = kept.Queue{First: r[len(r)-1].From, Runs: r}
	}
	return kept.NewList(boundary, []kept.File{f}, queues)
}

// folder returns a store that has only some files.
func folder(tb testing.TB, files map[string][]byte) *memfs.FS {
	tb.Helper()
	fsys := memfs.New()
	require.NoError(tb, fsys.MkdirAll(layout.CommitLog, 0o750))
	for name, content := range files {
		require.NoError(tb, fsys.WriteFile(name, content))
	}
	return fsys
}

func shelfOf(tb testing.TB, file []byte, list *kept.List) *kept.Shelf {
	tb.Helper()
	s, err := kept.Open(folder(tb, map[string][]byte{kept.Name(7): file, layout.KeptList: list.Encode()}))
	require.NoError(tb, err)
	tb.Cleanup(s.Close)
	return s
}

func first(c *kept.Chunk, err error) (string, error) {
	if err != nil || len(c.Rows) == 0 {
		return "", err
	}
	record, err := c.Record(0)
	return fmt.Sprintf("%s %+v", record, c.Rows[0].Unit), err
}

// answer is the result of one read.
type answer struct {
	text string
	err  error
}

// askAll reads each message of the sample in each way.
func askAll(s *kept.Shelf) (all []answer) {
	add := func(text string, err error) { all = append(all, answer{text, err}) }
	var c kept.Chunk
	for _, m := range sample() {
		add(first(&c, s.Read(m.Queue, kept.Span{From: m.Offset, To: m.Offset + 1}, 1, &c)))
		add(first(&c, s.Find(m.Unit.PhysicalOffset, &c)))
		u, err := s.Unit(m.Queue, m.Offset)
		add(fmt.Sprint(u), err)
		for _, key := range slices.Concat(bytes.Fields(m.Keys.Keys), [][]byte{m.Keys.UniqueKey}) {
			hits, _, err := s.Hits(kept.KeyHash(m.Keys.Topic, key), boundary)
			add(fmt.Sprint(hits), err)
		}
	}
	return all
}

// verify reads each byte of a file, and returns the first damage.
func verify(f kept.File, file []byte) error {
	c := &kept.Content{File: f, ReaderAt: bytes.NewReader(file)}
	for n := range f.Units {
		if _, _, err := c.Record(n, nil); err != nil {
			return err
		}
	}
	if err := c.EachPlace(0, func(_, _ int64) bool { return true }); err != nil {
		return err
	}
	return c.EachKey(0, func(int64, uint32) bool { return true })
}
