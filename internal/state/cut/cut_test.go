package cut_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// FuzzPlan cuts a log of any bytes at any place. The progress never moves ahead.
func FuzzPlan(f *testing.F) {
	var log []byte
	const delayed = "DELAY\x011\x02REAL_TOPIC\x01T\x02REAL_QID\x010\x02"
	for _, r := range []commitlog.Record{
		{Topic: []byte(names.ScheduleTopic), Properties: []byte(delayed)},
		{Topic: []byte(names.HalfTopic), Properties: []byte("UNIQ_KEY\x01k\x02")},
		{Topic: []byte("T"), Properties: []byte(delayed)},
		{Topic: []byte(names.OpTopic), Properties: []byte("TAGS\x01d\x02"), Body: []byte("0")},
	} {
		f.Add(log, uint16(0))
		r.Magic, r.PhysicalOffset, r.BodyCRC = commitlog.MagicV1, int64(len(log)), message.CRC(r.Body)
		log = r.AppendTo(log)
		f.Add(append(log, make([]byte, 99)...), uint16(r.PhysicalOffset))
	}
	f.Fuzz(func(t *testing.T, log []byte, at uint16) {
		fsys, size, tables := memfs.New(), int64(len(log)), progress.New("4.9", "")
		require.NoError(t, fsys.WriteFile("segment", log))
		tables.SetDelay(progress.Delay{Level: 1, Offset: 1})
		tables.SetOffset(names.HalfTopic, names.TransactionGroup, 0, 1)
		files := state.Log{FS: fsys, Segments: []mappedfile.SegmentInfo{{Name: "segment", Length: size}}, SegmentSize: size}
		plan, err := cut.New(t.Context(), cut.Request{Log: files, At: min(int64(at), size), End: size, Tables: tables})
		require.NoError(t, err)
		_, err = plan.Apply()
		require.NoError(t, err)
		half, _ := tables.Offset(names.HalfTopic, names.TransactionGroup, 0)
		require.LessOrEqual(t, max(half, tables.Delay(1).Offset), int64(1))
	})
}

func FuzzParseDeleted(f *testing.F) {
	f.Add(compacted.Deleted{Queues: 4, Oldest: -1}.Text())
	f.Add("")
	f.Fuzz(func(t *testing.T, text string) {
		if was, ok := compacted.ParseDeleted("T", text); ok {
			require.Equal(t, text, was.Text())
			require.Positive(t, was.Queues)
		}
	})
}
