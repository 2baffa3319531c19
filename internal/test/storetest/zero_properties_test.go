package storetest

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func zeros(n int) string { return strings.Repeat("\x00", n) }

func hasRecordCRC(t *testing.T, s *rocketstore.Store, offset int64) bool {
	t.Helper()
	raw, err := (*assembly.Store)(s).RawAt(offset)
	require.NoError(t, err)
	stored, computed, ok := commitlog.PropertyCRC(raw)
	require.Equal(t, computed, stored)
	return ok
}

func TestZerosInAPropertySurviveAPowerCut(t *testing.T) {
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		for _, p := range []string{"k\x01" + zeros(1500) + "\x02", "k\x01" + zeros(600), zeros(1) + "\x01v\x02"} {
			disk, o := crashfs.New(memfs.New()), small()
			o.FS, o.Sync, o.Dialect = disk, rocketstore.SyncGroup, line
			s := open(t, "", o)
			for range 8 {
				_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("b"), Properties: message.Properties(p)})
				require.NoError(t, err)
			}
			o.FS = disk.Image(0)
			s = open(t, "", o)
			require.Len(t, bodies(t, s, "T", 0), 8)
			for r, err := range s.Messages("T", 0, 0) {
				require.NoError(t, err)
				require.Equal(t, p, string(r.Properties[:len(p)]))
			}
			plain, err := s.Put(t.Context(), msg("T", 0, "plain", "tag", "key"))
			require.NoError(t, err)
			require.False(t, hasRecordCRC(t, s, plain.PhysicalOffset), "other records stay as they are")
		}
	}
}

// Whichever sectors a power cut takes, a record with zeros is served whole or not at all.
func TestTornRecordWithZerosIsNotServed(t *testing.T) {
	for shift := range 60 {
		disk, o := crashfs.New(memfs.New()), small()
		o.FS, o.FlushEvery = disk, time.Hour
		s := open(t, "", o)
		value := strings.Repeat("v"+zeros(100), 14) + strings.Repeat("v", shift)
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Properties: message.Properties("k\x01" + value + "\x02")})
		require.NoError(t, err)
		whole := disk.Snapshot()
		for sector := range int64(4) {
			o.FS = whole.Image(1)
			patchSegment(t, o.FS, sector*512, zeros(512))
			for r, err := range open(t, "", o).Messages("T", 0, 0) {
				require.NoError(t, err)
				require.Equal(t, value, r.Message().Property("k"), "shift %d, sector %d", shift, sector)
			}
		}
	}
}

// patchSegment changes bytes of the first segment.
func patchSegment(t *testing.T, fsys mappedfile.FS, at int64, b string) {
	t.Helper()
	overwriteLog(t, fsys, at, []byte(b))
}

// RocketMQ and earlier releases write such records without a checksum.
func TestZerosWithoutAChecksumAreKeptUnlessAPowerCutExplainsThem(t *testing.T) {
	const start = commitlog.MinRecordSize + len("T") + len("k\x01") // of the first record's value
	aligned := strings.Repeat("v", 512-start) + zeros(1024) + "v"
	for _, tt := range []struct {
		name, value string
		following   int
		checkpoint  int64
		kept        bool
	}{
		{"last record", zeros(1500) + "v", 0, 0, true},
		{"records follow", zeros(1500) + "v", 3, 0, true},
		{"zeros end the record", zeros(1500), 0, 0, true},
		{"whole sectors", aligned, 0, 0, false},
		{"whole sectors up to the end", aligned[:1200], 0, 0, false},
		{"whole sectors before the checkpoint", aligned, 3, 2000, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var log []byte
			for i := range 1 + tt.following {
				r := commitlog.Record{
					Magic: commitlog.MagicV1, QueueOffset: int64(i), PhysicalOffset: int64(len(log)), StoreTimestamp: 1000,
					Topic: []byte("T"), Properties: []byte("k\x01" + tt.value),
				}
				log = r.AppendTo(log)
			}
			dir, o := golden.TempDir(t), small()
			require.NoError(t, os.Mkdir(filepath.Join(dir, "commitlog"), 0o750))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "commitlog", mappedfile.SegmentName(0)), append(log, make([]byte, 8192-len(log))...), 0o600))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
			o.FS, o.Dialect = onHeap(t, dir), "4.9"
			require.NoError(t, recovery.WriteCheckpoint(o.FS, recovery.Checkpoint{Physic: tt.checkpoint}, 0o600))
			for range 2 { // the second time after our own crash
				s := open(t, "", o)
				if !tt.kept {
					require.Empty(t, bodies(t, s, "T", 0))
					return
				}
				require.Len(t, bodies(t, s, "T", 0), 1+tt.following)
				require.Contains(t, fmt.Sprint(s.Report().Warnings), kinds.Zeros)
				require.NoError(t, s.Abandon())
			}
		})
	}
}

func TestZerosWithoutRoomForAChecksumAreRefused(t *testing.T) {
	s := open(t, "", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true})
	put := func(size int) error {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Properties: message.Properties("k\x01" + zeros(size-3) + "\x02")})
		return err
	}
	require.NoError(t, put(math.MaxInt16-commitlog.PropertyCRCSize))
	require.ErrorIs(t, put(math.MaxInt16-commitlog.PropertyCRCSize+1), rocketstore.ErrMessageIllegal)
}

func TestRecordCRCFindsAChangedProperty(t *testing.T) {
	o := small()
	o.FS, o.RecordCRC = memfs.New(), true
	s := open(t, "", o)
	first, err := s.Put(t.Context(), msg("T", 0, "body", "100", "key"))
	require.NoError(t, err)
	_, err = s.Put(t.Context(), msg("T", 0, "body", "200", "key"))
	require.NoError(t, err)
	raw, err := (*assembly.Store)(s).RawAt(first.PhysicalOffset)
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	patchSegment(t, o.FS, int64(bytes.Index(raw, []byte("\x01100"))+1), "9")
	for _, readOnly := range []bool{true, false} {
		s = open(t, "", &rocketstore.Options{FS: o.FS, ReadOnly: readOnly})
		_, err = s.Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
		require.ErrorIs(t, err, rocketstore.ErrCorrupt)
		require.ErrorContains(t, err, "does not match its property")
		_, err = (*assembly.Store)(s).MessageAt(first.PhysicalOffset)
		require.ErrorIs(t, err, commitlog.ErrCRC)
		for _, err = range (*assembly.Store)(s).Records(0) {
			require.ErrorIs(t, err, rocketstore.ErrCorrupt)
		}
		for _, err = range (*assembly.Store)(s).Records(int64(first.Size)) {
			require.NoError(t, err)
		}
	}
}

func TestRecordCRCOutlastsRecordsThatDoNotShowIt(t *testing.T) {
	o := small()
	o.FS, o.RecordCRC = memfs.New(), true
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", zeros(1)))
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	s = open(t, "", &rocketstore.Options{FS: o.FS})
	put, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "key"))
	require.NoError(t, err)
	require.True(t, hasRecordCRC(t, s, put.PhysicalOffset))
}

func TestCopyDoesNotKeepTheChecksumOfItsOriginal(t *testing.T) {
	o := small()
	o.FS, o.NoSeal = memfs.New(), true
	s := open(t, "", o)
	res, err := s.Put(t.Context(), msg("T", 0, "body", zeros(1), "key"))
	require.NoError(t, err)
	m, err := (*assembly.Store)(s).MessageAt(res.PhysicalOffset)
	require.NoError(t, err)
	res, err = s.Put(t.Context(), m)
	require.NoError(t, err)
	require.True(t, hasRecordCRC(t, s, res.PhysicalOffset))
	m.Properties = m.Properties.Delete(message.PropertyTags)
	res, err = s.Put(t.Context(), m)
	require.NoError(t, err)
	require.False(t, hasRecordCRC(t, s, res.PhysicalOffset))
}

// A sync may end a few bytes before the end of a page, and the next page may reach the disk without the rest.
func TestPowerCutThatTakesOnlyTheEndOfAPageOpens(t *testing.T) {
	for _, rest := range []int{4, 12, 100} {
		disk, o := crashfs.New(memfs.New()), small()
		o.FS, o.FlushEvery = disk, time.Hour
		s := open(t, "", o)
		for i, size := range []int{4096 - rest - commitlog.MinRecordSize - 1 - commitlog.SealSize, 500, 500} {
			_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: bytes.Repeat([]byte("x"), size)})
			require.NoError(t, err)
			if i == 0 {
				require.Len(t, bodies(t, s, "T", 0), 1)
				require.NoError(t, s.Checkpoint(t.Context()))
			}
		}
		image := disk.Snapshot()
		o.FS = image.Image(1)
		patchSegment(t, o.FS, int64(4096-rest), zeros(rest))
		require.Len(t, bodies(t, open(t, "", o), "T", 0), 1)
	}
}

func TestRefusalNamesALostVolume(t *testing.T) {
	o := small()
	o.FS = unrestarted{memfs.New()}
	s := open(t, "", o)
	for range 4 {
		_, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 700), "tag", "key"))
		require.NoError(t, err)
	}
	require.NoError(t, s.Abandon())
	patchSegment(t, o.FS, 1024, zeros(512))
	_, err := rocketstore.Open("", o)
	require.ErrorContains(t, err, "if the volume was lost and attached again")
}
