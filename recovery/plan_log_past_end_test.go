package recovery_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// clockWentBack leaves a killed store of 20 records. The clock has gone back after the 13th, whose byte at damagedByte is
// changed. It returns the log's bytes, and where that record starts.
func clockWentBack(t *testing.T, damagedByte int64) (_ *memfs.FS, log []byte, damaged int64) {
	t.Helper()
	const storeTimeAt = 56
	fsys := memfs.New()
	p, s := startSession(t, fsys)
	require.NoError(t, appendMessages(t, p, 10))
	require.NoError(t, s.Dispatch(t.Context()))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, appendMessages(t, p, 10))
	_, end := p.Log.Bounds()
	require.NoError(t, p.Close())

	log = contentOf(t, fsys, firstSegment)
	size := end / 20
	damaged = 12 * size
	log[damaged+damagedByte]++
	for at := damaged + size; at < end; at += size {
		stored := log[at+storeTimeAt:]
		binary.BigEndian.PutUint64(stored, binary.BigEndian.Uint64(stored)-3_600_000)
		commitlog.Reseal(log[at:at+size], commitlog.Sealed)
	}
	require.NoError(t, fsys.WriteFile(firstSegment, bytes.Clone(log)))
	return fsys, log[:end], damaged
}

const (
	firstSegment    = "commitlog/00000000000000000000"
	inMagic, inBody = 5, 90
)

func startWith(t *testing.T, fsys mappedfile.FS, choice recovery.OnDamage) (*recovery.Session, error) {
	t.Helper()
	return recovery.Start(t.Context(), partsOf(t, fsys), &recovery.Options{OnDamage: choice})
}

func TestAClockThatWentBackDoesNotMakeRecordsStale(t *testing.T) {
	for _, c := range []struct {
		name        string
		damagedByte int64
		ours        bool
	}{{"our log, a body", inBody, true}, {"our log, a header", inMagic, true}, {"RocketMQ's log, a body", inBody, false}} {
		t.Run(c.name, func(t *testing.T) {
			fsys, log, damaged := clockWentBack(t, c.damagedByte)
			if !c.ours {
				require.NoError(t, fsys.Remove(layout.Marker))
			}
			_, err := startWith(t, fsys, recovery.Refuse)
			var refused *recovery.RefusedError
			require.ErrorAs(t, err, &refused)
			require.Equal(t, kinds.Damage, refused.Kind)
			require.Equal(t, damaged, refused.Offset)
			require.Contains(t, refused.Text, "7 good records")

			s, err := startWith(t, fsys, recovery.Skip)
			require.NoError(t, err)
			require.EqualValues(t, len(log), s.Report().LogEnd)
		})
	}
}

// In RocketMQ's log, older records after a destroyed header look like those that its own cuts leave.
func TestRecordsThatMayBeLeftOverAreNotCutWithoutACopy(t *testing.T) {
	fsys, log, damaged := clockWentBack(t, inMagic)
	require.NoError(t, fsys.Remove(layout.Marker))
	full := crashfs.New(crashfs.New(fsys).Image(1))
	full.Fail(crashfs.OpMkdir, layout.LostAndFound, syscall.ENOSPC)

	_, s := startSession(t, fsys)
	require.Equal(t, damaged, s.Report().LogEnd)
	require.Equal(t, log[damaged:], contentOf(t, fsys, fmt.Sprintf("%s/%s.%d", layout.LostAndFound, firstSegment, damaged)))
	require.Contains(t, fmt.Sprint(s.Report().Warnings), "kept in "+layout.LostAndFound)

	_, err := startWith(t, full, recovery.Refuse)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.ErrorContains(t, err, "cut-and-keep")
	require.Equal(t, log, contentOf(t, full, firstSegment)[:len(log)])
	s, err = startWith(t, full, recovery.CutAndKeep)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(s.Report().Warnings), "the disk is too full for a copy")
}

func contentOf(t *testing.T, fsys mappedfile.FS, name string) []byte {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	return b
}
