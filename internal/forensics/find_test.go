package forensics_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	finder "github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

func TestFindSaysHowFarItLooked(t *testing.T) {
	d, err := read.Open(os.DirFS(golden.Unpack(t, "rocketmq-4.9.7/missing-index")))
	require.NoError(t, err)
	looked := &finder.Looked{}
	find := func(key string, most int64) (n int) {
		for _, err := range finder.InLog(t.Context(), d, finder.Filter{Topic: "GoldenNormal", Key: key}, finder.Options{MaxScan: most, Looked: looked}, func(finding.Finding) {}) {
			require.NoError(t, err)
			n++
		}
		return n
	}
	require.Equal(t, 1, find("key0", 0))
	require.Equal(t, looked.LogStart, looked.From)
	whole := looked.To
	require.Zero(t, find("key0", 100_000))
	require.Greater(t, looked.From, looked.LogStart)
	require.LessOrEqual(t, looked.To-looked.From, int64(100_000))
	require.Equal(t, whole, looked.To)
	require.True(t, looked.Scanned())
}

// Lookup by queue position also works without the queue's files.
func TestEveryRecordIsFoundByItsPlace(t *testing.T) {
	for _, name := range []string{"rocketmq-4.9.7/clean", "rocketmq-5.3.3/missing-cq", "rocketmq-3.1.4/clean"} {
		d, err := read.Open(os.DirFS(golden.Unpack(t, name)))
		require.NoError(t, err)
		n := 0
		for r, err := range d.Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
			require.NoError(t, err)
			n++
			if n%7 != 0 || !r.SysFlag.Queued() {
				continue
			}
			var got []int64
			for r, err := range finder.ByPlace(t.Context(), d, string(r.Topic), r.QueueID, r.QueueOffset, finder.Options{}, func(finding.Finding) {}) {
				require.NoError(t, err)
				got = append(got, r.PhysicalOffset)
			}
			require.Contains(t, got, r.PhysicalOffset, "%s: %s/%d/%d", name, r.Topic, r.QueueID, r.QueueOffset)
		}
		require.Positive(t, n)
	}
}

func Example_find() {
	looked := &finder.Looked{}
	for r, err := range finder.InLog(context.Background(), mustOpen(exampleStore()), finder.Filter{Topic: "TopicA", Key: "order-1"}, finder.Options{Looked: looked}, func(finding.Finding) {}) {
		fmt.Println(r.PhysicalOffset, err)
	}
	fmt.Println(looked)
	// Output:
	// 4096 <nil>
	// searched 1 index files
}

func Example_byPlace() {
	for r, err := range finder.ByPlace(context.Background(), mustOpen(exampleStore()), "TopicA", 0, 0, finder.Options{}, func(finding.Finding) {}) {
		fmt.Println(r.PhysicalOffset, err)
	}
	// Output: 0 <nil>
}

func Example_fromTime() {
	for r, err := range finder.FromTime(context.Background(), mustOpen(exampleStore()), 1700000000100, finder.Filter{}, func(finding.Finding) {}) {
		fmt.Println(r.PhysicalOffset, err)
	}
	// Output:
	// 202 <nil>
	// 4096 <nil>
}

func Example_unitAt() {
	u, ok, err := mustOpen(exampleStore()).UnitAt("TopicA", 0, 1)
	fmt.Println(u.PhysicalOffset, u.Size, ok, err)
	// Output: 101 101 true <nil>
}

func BenchmarkMatchWhere(b *testing.B) {
	d, f := &read.Dir{}, &finder.Filter{Where: func(r *commitlog.Record) bool { return r.Size > 0 }}
	b.ReportAllocs()
	for b.Loop() {
		finder.Match(d, f, &read.LogRecord{})
	}
}

func TestFromTimeStepsOverWrongTimes(t *testing.T) {
	const dawn, future = 1_700_000_000_000, 1 << 50
	files, offset := fstest.MapFS{}, int64(0)
	r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), BodyCRC: message.CRC(nil)}
	r.Size = int32(r.EncodedSize())
	for _, times := range [][]int64{{dawn, future}, {dawn + 1, dawn + 5}, {7, future}, {dawn + 6, 8}} {
		var b []byte
		for _, r.StoreTimestamp = range times {
			r.PhysicalOffset = offset + int64(len(b))
			b = r.AppendTo(b)
		}
		b = append(b, 0, 0, 0, 8, 0xcb, 0xd4, 0x31, 0x94) // a blank
		files[fmt.Sprintf("commitlog/%020d", offset)] = &fstest.MapFile{Data: b}
		offset += int64(len(b))
	}
	d, err := read.Open(files)
	require.NoError(t, err)
	var got []int64
	for r, err := range finder.FromTime(t.Context(), d, dawn+2, finder.Filter{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		got = append(got, r.StoreTimestamp)
	}
	require.Equal(t, []int64{dawn + 5, future, dawn + 6}, got)
}
