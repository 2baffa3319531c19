package storetest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// Open and identify agree on the line of a store, whatever extra files it has.
func TestOpeningAndIdentifyAgreeOnTheLine(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		for _, folder := range []string{"transaction", "timerwheel", "transaction/statetable"} {
			dir := golden.TempDir(t)
			o := small()
			o.Dialect = dialect
			s := open(t, dir, o)
			_, err := s.Put(t.Context(), msg("T", 0, "body", "", ""))
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))
			require.NoError(t, os.MkdirAll(filepath.Join(dir, folder), 0o750))
			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			id, err := identify.Run(t.Context(), d)
			require.NoError(t, err)
			s = open(t, dir, nil)
			require.Equal(t, id.Dialect, s.Dialect().Name, "%s with %s", dialect, folder)
			if folder != "timerwheel" {
				require.Equal(t, dialect, id.Dialect, folder)
			}
			require.NoError(t, s.Close(t.Context()))
		}
	}
}

// Open and check trust the same queue offsets when a queue lacks its last units.
func TestOpeningAndCheckAgreeOnGapsInQueueOffsets(t *testing.T) {
	for _, tt := range []struct {
		offset   int64
		believed bool
	}{{10, true}, {15, true}, {1000, true}, {100_000, false}, {1 << 50, false}} {
		h := newHarmed(t, "4.9", false)
		h.raw(t, commitlog.Record{Topic: []byte("T"), QueueOffset: tt.offset})
		remove(t, h.path("consumequeue/T/0"))
		require.NoError(t, os.Mkdir(h.path("consumequeue/T/0"), 0o750))
		units := make([]byte, 400)
		for i, put := range h.put[:5] {
			copy(units[20*i:], consumequeue.Unit{PhysicalOffset: put.PhysicalOffset, Size: int32(put.Size), TagsCode: message.TagsCode("tag")}.AppendTo(nil))
		}
		require.NoError(t, os.WriteFile(h.queue(), units, 0o600))

		d, err := read.Open(os.DirFS(h.dir))
		require.NoError(t, err)
		believed := true
		for f, err := range check.Run(t.Context(), d, check.Options{}) {
			require.NoError(t, err)
			believed = believed && f.Kind != finding.WrongField
		}
		require.Equal(t, tt.believed, believed, "check, %d", tt.offset)
		s := open(t, h.dir, nil)
		require.Equal(t, tt.believed, !slices.ContainsFunc(s.Report().Warnings, func(w recovery.Warning) bool {
			return w.Kind == kinds.Hole && w.File == derive.CommitLogDir
		}), "opening, %d", tt.offset)
		require.NoError(t, s.Close(t.Context()))
	}
}
