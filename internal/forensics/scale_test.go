package forensics_test

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// openCounter counts how often each file of a store is opened.
type openCounter struct {
	tree
	opens map[string]int
}

func (c openCounter) Open(name string) (fs.File, error) {
	c.opens[name]++
	return c.tree.Open(name)
}

func countOpens(t *testing.T, s tree) (*read.Dir, map[string]int) {
	t.Helper()
	c := openCounter{s, make(map[string]int)}
	d, err := read.Open(c)
	require.NoError(t, err)
	return d, c.opens
}

func TestCheckOfManyQueuesDoesNotOpenAFilePerRecord(t *testing.T) {
	const queue = "consumequeue/TopicA/70/00000000000000000000"
	s, _ := queuedStore(t, 100, 600) // more queues than open files, and more units than one read
	s.MapFS[queue].Data[599*consumequeue.UnitSize+19]++
	d, opens := countOpens(t, s)
	require.Equal(t, map[finding.Kind]int{finding.WrongUnit: 1}, countKinds(check(t, d, checker.Options{})))
	require.InDelta(t, 3, opens[queue], 2)
}

func TestCheckLocatesTheOffsetsOfManyGroups(t *testing.T) {
	s, _ := queuedStore(t, 1, 1)
	text := []byte(`{"offsetTable":{`)
	var want, got []int64
	for i := range 10_000 {
		want = append(want, int64(len(text)))
		text = fmt.Appendf(text, `"Gone@g%d":{0:5},`, i)
	}
	s.put(config.ConsumerOffsetsFile, append(text, "}}"...))
	for _, f := range check(t, mustOpen(s), checker.Options{Max: -1}) {
		if f.Kind == finding.OffsetBeyond {
			got = append(got, f.Offset)
		}
	}
	require.Equal(t, want, got)
}

func TestAKeyWithManyHitsDoesNotOpenTheLogPerHit(t *testing.T) {
	s, want := queuedStore(t, 1, 500)
	made := golden.TempDir(t)
	to, err := mappedfile.OpenDir(made, nil)
	require.NoError(t, err)
	defer to.(io.Closer).Close()
	o := rebuild.Options{Index: true, Sizes: read.Sizes{IndexSlots: 7, IndexEntries: 600}}
	_, err = rebuild.Run(t.Context(), mustOpen(s), to, o, func(finding.Finding) {})
	require.NoError(t, err)
	names, err := fs.Glob(os.DirFS(made), "index/*")
	require.NoError(t, err)
	s.put(names[0], []byte(planted.New(t, made).Read(names[0])))

	d, opens := countOpens(t, s)
	var looked finder.Looked
	var got []int64
	for r, err := range finder.InLog(t.Context(), d, finder.Filter{Topic: "TopicA", Key: "k"}, finder.Options{Looked: &looked}, func(finding.Finding) {}) {
		require.NoError(t, err)
		got = append(got, r.PhysicalOffset)
	}
	require.Equal(t, want, got)
	require.False(t, looked.Scanned())
	require.Less(t, opens[log0], 10)
}
