package derive_test

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func FuzzAJournalOnlyLowersTheMarker(f *testing.F) {
	files := fstest.MapFS{layout.Marker: {Data: []byte(`{"clean":{"logEnd":900,"lastRecord":800,"dispatched":900}}`)}}
	sum, err := derive.MarkerSum(mappedfile.IOFS(files))
	require.NoError(f, err)
	for _, end := range []string{"100", "1000", "-1", "null", `"x"`} {
		f.Add([]byte(`{"number":1,"kind":"cut","state":"done","note":"` + sum + `","logEnd":` + end + `,"steps":[{"op":`))
	}
	f.Fuzz(func(t *testing.T, journal []byte) {
		files["lost+found/repair.1/journal.json"] = &fstest.MapFile{Data: journal}
		marker, err := derive.LoadMarker(mappedfile.IOFS(files))
		require.NoError(t, err)
		stop := marker.Clean
		require.True(t, 0 <= stop.LogEnd && stop.LogEnd <= 900 && stop.Dispatched == stop.LogEnd && stop.LastRecord < stop.LogEnd, "%+v", stop)
	})
}

func FuzzARepairHasCutOnlyWhatFollowsItsEnd(f *testing.F) {
	f.Add([]byte(`{"state":"done","logEnd":100,"steps":[{"op":"patch","file":"commitlog/00000000000000000000","offset":100,"length":50}]}`), int64(120))
	f.Fuzz(func(t *testing.T, journal []byte, physical int64) {
		fsys := mappedfile.IOFS(fstest.MapFS{"lost+found/repair.1/journal.json": {Data: journal}})
		for _, g := range derive.RepairLosses(fsys) {
			require.Equal(t, "lost+found/repair.1", g.Journal)
			if g.HasCut(fsys, physical) {
				require.LessOrEqual(t, *g.LogEnd, physical)
			}
		}
	})
}
