package recovery_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// The clock goes back after a checkpoint, and the record before that is damaged. The sound records after it then look stale.
func TestRecordsThatOnlyLookOlderAreKeptBeforeTheCut(t *testing.T) {
	const storeTimeAt, inBody = 56, 90
	fsys, segment := memfs.New(), "commitlog/"+mappedfile.SegmentName(0)
	p, s := startSession(t, fsys)
	require.NoError(t, appendMessages(t, p, 10))
	require.NoError(t, s.Dispatch(t.Context()))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, appendMessages(t, p, 10))
	_, end := p.Log.Bounds()
	require.NoError(t, p.Close())

	log := contentOf(t, fsys, segment)
	size := end / 20
	damaged := 12 * size
	log[damaged+inBody]++
	for at := damaged + size; at < end; at += size {
		stored := log[at+storeTimeAt:]
		binary.BigEndian.PutUint64(stored, binary.BigEndian.Uint64(stored)-3_600_000)
	}
	require.NoError(t, fsys.WriteFile(segment, bytes.Clone(log)))

	full := crashfs.New(crashfs.New(fsys).Image(1))
	full.Fail(crashfs.OpMkdir, recovery.LostAndFound, syscall.ENOSPC)
	_, s = startSession(t, fsys)
	require.Equal(t, damaged, s.Report().LogEnd)
	kept := contentOf(t, fsys, fmt.Sprintf("%s/%s.%d", recovery.LostAndFound, segment, damaged))
	require.Equal(t, log[damaged:end], kept)
	require.Contains(t, fmt.Sprint(s.Report().Warnings), "kept in "+recovery.LostAndFound)

	_, s = startSession(t, full)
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
