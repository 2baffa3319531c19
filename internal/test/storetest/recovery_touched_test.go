package storetest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ageMarker makes the store's marker older than its other files, whatever the resolution of file times.
func ageMarker(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.Chtimes(filepath.Join(dir, layout.Marker), time.Time{}, time.Now().Add(-time.Hour)))
}

func TestAQueueWrittenAfterTheCleanStopIsComparedWithTheLog(t *testing.T) {
	dir, _ := manyFiles(t, true)
	file, harm := "consumequeue/A/0/"+mappedfile.SegmentName(400), planted.New(t, dir)
	want := harm.Read(file)
	harm.Swap(file, 5*consumequeue.UnitSize, 6*consumequeue.UnitSize, consumequeue.UnitSize) // no edge shows it
	ageMarker(t, dir)

	s := open(t, dir, nil)
	require.Contains(t, s.Report().Reason, "a queue file is newer")
	require.NoError(t, s.Close(t.Context()))
	require.Equal(t, want, harm.Read(file))
	require.True(t, open(t, dir, nil).Report().Trusted)
}

func TestFileTimesAloneNeverMakeAnOpeningFail(t *testing.T) {
	dir, _ := manyFiles(t, true)
	file := "commitlog/" + mappedfile.SegmentName(4096)
	planted.New(t, dir).Xor(file, 90) // in the first body
	ageMarker(t, dir)

	warnings := open(t, dir, nil).Report().Warnings
	require.Len(t, warnings, 1)
	require.Equal(t, kinds.Damage, warnings[0].Kind)
	require.Equal(t, file, warnings[0].File)
}
