package forensics_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// memTarget keeps a snapshot in memory.
type memTarget struct {
	files  map[string]*memFile
	shared []string
}

type memFile struct{ b []byte }

func (f *memFile) ReadAt(b []byte, off int64) (int, error) {
	return bytes.NewReader(f.b).ReadAt(b, off)
}
func (f *memFile) WriteAt(b []byte, off int64) (int, error) { return copy(f.b[off:], b), nil }
func (f *memFile) Close() error                             { return nil }

func (m *memTarget) Share(name string) error  { m.shared = append(m.shared, name); return nil }
func (m *memTarget) Mkdir(string) error       { return nil }
func (m *memTarget) Remove(name string) error { delete(m.files, name); return nil }
func (m *memTarget) Create(name string, size int64) (snapshot.TargetFile, error) {
	if m.files == nil {
		m.files = make(map[string]*memFile)
	}
	m.files[name] = &memFile{make([]byte, size)}
	return m.files[name], nil
}

func (m *memTarget) Open(name string) (snapshot.TargetFile, error) {
	if f := m.files[name]; f != nil {
		return f, nil
	}
	return nil, errors.New(name)
}

// A snapshot omits writes in progress: a partial record or unit, a unit past the log, and an uncounted index entry.
func TestASnapshotLeavesOutWhatIsNotWhole(t *testing.T) {
	s := newTree()
	s.put("abort", nil)
	s.log(0, 4096, records(0, 3), blank(4096, 3*recordSize))
	half := record(4096+recordSize, "body")
	s.log(4096, 4096, record(4096, "body"), half[:60])
	s.queue("TopicA", 0, 0, 10, unit(0, recordSize), unit(4096, recordSize), unit(4096+recordSize, recordSize), unit(5000, 0))
	x := indexFile([]string{"a", "b"}, []int64{0, 4096})
	x[39] = 2 // it counts the first only
	s.put("index/20240101000000000", indexFile([]string{"k", "l"}, []int64{0, recordSize}))
	s.put("index/20240101000000001", x)
	m := &memTarget{}
	got, err := backup.Run(t.Context(), mustOpen(s), m, func(f finding.Finding) { t.Fatal(f) })
	require.NoError(t, err)
	require.Equal(t, int64(4096+recordSize), got.LogEnd)
	require.Positive(t, got.LeftOut)
	require.Equal(t, []string{"commitlog/00000000000000000000"}, m.shared)

	copied := newTree()
	copied.MapFS = fstest.MapFS{"commitlog/00000000000000000000": s.MapFS["commitlog/00000000000000000000"]}
	for name, f := range m.files {
		copied.put(name, f.b)
	}
	at, c := offsets(t, copied, read.LogRange{})
	require.Len(t, at, 4)
	require.Empty(t, c.all)
	units, c := indexes(t, copied)
	require.Equal(t, []int64{0, 1}, units)
	require.Empty(t, c.all)
	for f, err := range checker.Run(t.Context(), mustOpen(copied), checker.Options{}) {
		require.NoError(t, err)
		require.NotContains(t, []finding.Kind{finding.UnitBeyond, finding.BadIndex, finding.EntryBeyond, finding.BadUnit}, f.Kind, f)
	}
}

// RocketMQ queues no new message while a queue ends with a filler that reaches past the log.
func TestASnapshotLeavesOutTheFillersBeforeAMissingMessage(t *testing.T) {
	s := newTree()
	s.put("abort", nil)
	s.log(0, 4096, records(0, 1))
	repeat, next := consumequeue.FillerAt(0, recordSize).AppendTo(nil), unit(recordSize, recordSize)
	s.queue("TopicA", 0, 0, 10, unit(0, recordSize), repeat, consumequeue.FillerAt(recordSize, recordSize).AppendTo(nil), next)
	s.queue("TopicB", 0, 0, 10, consumequeue.Filler().AppendTo(nil), next)
	m := &memTarget{}
	_, err := backup.Run(t.Context(), mustOpen(s), m, func(f finding.Finding) { t.Fatal(f) })
	require.NoError(t, err)
	want := make([]byte, 10*consumequeue.UnitSize)
	require.Equal(t, want, m.files["consumequeue/TopicB/0/00000000000000000000"].b)
	copy(want, append(unit(0, recordSize), repeat...))
	require.Equal(t, want, m.files["consumequeue/TopicA/0/00000000000000000000"].b)
}

// lateUnit is a target whose copy of a queue file misses one unit, as if the broker had written it a moment later.
type lateUnit struct {
	memTarget
	at int
}

func (m *lateUnit) Open(name string) (snapshot.TargetFile, error) {
	clear(m.files[name].b[m.at*consumequeue.UnitSize:][:consumequeue.UnitSize])
	return m.memTarget.Open(name)
}

func TestASnapshotCopiesAMissedUnitAgain(t *testing.T) {
	const name = "consumequeue/TopicA/0/00000000000000000000"
	s := newTree()
	s.put("abort", nil)
	s.log(0, 4096, records(0, 3))
	s.queue("TopicA", 0, 0, 10, unit(0, recordSize), unit(recordSize, recordSize), unit(2*recordSize, recordSize))
	for at := range 2 {
		m := &lateUnit{at: at}
		_, err := backup.Run(t.Context(), mustOpen(s), m, func(f finding.Finding) { t.Fatal(f) })
		require.NoError(t, err)
		require.Equal(t, s.MapFS[name].Data, m.files[name].b)
	}
}

func Example_snapshot() {
	s := exampleStore()
	m := &memTarget{} // a directory: see storectl snapshot
	got, err := backup.Run(context.Background(), mustOpen(s), m, func(finding.Finding) {})
	fmt.Println(got.LogEnd, got.Shared, got.Copied, err)
	// Output: 4211 1 4 <nil>
}
