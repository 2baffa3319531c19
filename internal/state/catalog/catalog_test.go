package catalog_test

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

func sample() []catalog.Entry {
	return []catalog.Entry{
		{Kind: catalog.Trim, Name: "T", QueueID: 1, Before: 100, At: 500},
		{Kind: catalog.DeleteTopic, Name: "U", At: 500},
		{Kind: catalog.SetValue, Name: "k", Value: "v", At: 500},
		{Kind: catalog.DeleteValue, Name: "l", At: 500},
	}
}

func sampleTable() *catalog.Table {
	table := catalog.NewTable()
	table.Apply(catalog.Record{At: 500, Next: 1, Sum: 7, Entries: sample()})
	return table
}

func TestBytesOfVersionSixStay(t *testing.T) {
	const trim, deletion, value = "\x01\x02T\x02\xc8\x01\x00", "\x02\x02U\x00\x00\x00", "\x03\x02k\x00\x00\x02v"
	body := []byte("\x01" + trim + deletion + value + "\x04\x02l\x00\x00\x00")
	require.Equal(t, body, catalog.AppendBody(nil, sample()))
	r, err := catalog.Decode(&commitlog.Record{PhysicalOffset: 500, Body: body})
	require.NoError(t, err)
	require.Equal(t, sample(), r.Entries)
	const at = "\xe8\x07"
	require.Equal(t, withCRC([]byte("\x01"+at+"\x02\x0e\x00"+at+trim+at+deletion+at+value)), sampleTable().AppendTo(nil))
}

func withCRC(b []byte) []byte {
	return binary.BigEndian.AppendUint32(slices.Clip(b), crc32.ChecksumIEEE(b))
}

func TestRemovalConcernsOnlyEarlierRecords(t *testing.T) {
	for _, tt := range []struct {
		topic, properties string
		offset, physical  int64
		want              bool
	}{
		{"T", "", 99, 499, true},
		{"T", "", 100, 499, false},
		{"T", "", 0, 501, false},
		{"U", "", 1000, 499, true},
		{"U", "", 0, 501, false},
		{names.ScheduleTopic, "REAL_TOPIC\x01U", 0, 499, true},
		{names.ScheduleTopic, "REAL_TOPIC\x01T", 0, 499, false},
		{names.ScheduleTopic, "REAL_TOPIC\x01U\x02TIMER_ORIGIN\x013 9", 0, 501, false},
		{names.TimerTopic, "REAL_TOPIC\x01U\x02TIMER_ORIGIN\x013 9", 0, 501, true},
		{names.HalfTopic, "REAL_TOPIC\x01U", 0, 499, false},
	} {
		_, removed := sampleTable().RemovalOf(&commitlog.Record{
			Topic: []byte(tt.topic), QueueID: 1, QueueOffset: tt.offset, PhysicalOffset: tt.physical, Properties: []byte(tt.properties),
		})
		require.Equal(t, tt.want, removed, "%+v", tt)
	}
}

func TestRemovalOfAllocatesNothing(t *testing.T) {
	table, r := sampleTable(), &commitlog.Record{Topic: bytes.Repeat([]byte("T"), 100)}
	require.Zero(t, testing.AllocsPerRun(10, func() { table.RemovalOf(r) }))
}

func BenchmarkRemovalOf(b *testing.B) {
	table, r := sampleTable(), &commitlog.Record{Topic: []byte("T"), QueueID: 1}
	for b.Loop() {
		table.RemovalOf(r)
	}
}

func FuzzDecode(f *testing.F) {
	file := sampleTable().AppendTo(nil)
	f.Add(catalog.AppendBody(nil, sample()))
	f.Add(file[:len(file)-4])
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := catalog.Decode(&commitlog.Record{Body: b}); err == nil {
			again, err := catalog.Decode(&commitlog.Record{Body: catalog.AppendBody(nil, r.Entries)})
			require.NoError(t, err)
			require.Equal(t, r, again)
		}
		if table, err := catalog.DecodeTable(withCRC(b)); err == nil {
			again, err := catalog.DecodeTable(table.AppendTo(nil))
			require.NoError(t, err)
			require.ElementsMatch(t, table.Removals(), again.Removals())
			require.Equal(t, slices.Collect(table.Values("")), slices.Collect(again.Values("")))
		}
	})
}

// queue holds the physical offsets of the messages of queue 1, from queue offset 0 on.
type queue struct {
	topic    string
	physical []int64
}

func (q queue) Topic() string              { return q.topic }
func (q queue) ID() int32                  { return 1 }
func (q queue) Bounds() (first, end int64) { return 0, int64(len(q.physical)) }

func (q queue) MinFor(physical int64) (int64, error) {
	at, _ := slices.BinarySearch(q.physical, physical)
	return int64(at), nil
}

func TestARemovalReachesArchivedMessagesThatTheLogHasLost(t *testing.T) {
	for name, tt := range map[string]struct {
		queue
		logStart, floor, archived int64
	}{
		"a trim past the end":         {queue{"T", []int64{10, 20}}, 0, 2, 100},
		"a queue that started again":  {queue{"T", []int64{600, 700}}, 0, 0, 0},
		"a deletion at the end":       {queue{"U", []int64{10, 20}}, 0, 2, math.MaxInt64},
		"a deletion, then a message":  {queue{"U", []int64{10, 20, 600}}, 0, 2, 2},
		"a deletion that has expired": {queue{"U", []int64{10, 20}}, 1000, 2, 0},
	} {
		floor, err := sampleTable().Floor(tt.topic, 1, tt.MinFor)
		require.NoError(t, err)
		archived, err := sampleTable().ArchiveFloor(tt.queue, tt.logStart)
		require.NoError(t, err)
		require.Equal(t, [2]int64{tt.floor, tt.archived}, [2]int64{floor, archived.Before}, name)
	}
}
