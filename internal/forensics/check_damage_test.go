package forensics_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
)

// harm does damage to a store directory.
type harm = planted.Harm

// Places in the golden stores.
const (
	log0     = planted.Log0
	log1     = planted.Log1
	log2     = planted.Log2
	normal   = planted.Normal
	normal2  = planted.Normal2
	delayed  = planted.Delayed
	idx1     = planted.Idx1
	idx2     = planted.Idx2
	entries  = planted.Entries
	states   = planted.States
	redo     = planted.Redo
	batch    = planted.Batch
	extFile  = planted.ExtFile
	extUnit  = planted.ExtUnit
	store31  = planted.Store31
	store49  = planted.Store49
	storeBCQ = planted.StoreBCQ
	storeExt = planted.StoreExt
	storeCRC = planted.StoreCRC
)

// Each damage is reported at its file and offset, with few follow-up findings.
func TestCheckFindsEachPlantedDamage(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	t.Parallel()
	n := 0
	for store, rows := range planted.All() {
		whole := golden.Unpack(t, store)
		for _, tt := range rows {
			n++
			t.Run(store+"/"+tt.Name, func(t *testing.T) { findsPlanted(t, whole, tt) })
		}
	}
	require.GreaterOrEqual(t, n, 40)
}

// findsPlanted damages a copy of a store and requires the expected finding.
func findsPlanted(t *testing.T, whole string, tt planted.Damage) {
	t.Helper()
	h := planted.New(t, golden.Copy(t, whole))
	want := tt.Offset
	if want == -3 && tt.File == log0 {
		want = h.Record(normal, 3)
	}
	tt.Do(h)
	before := golden.Snapshot(t, h.Dir)
	c, found := &collector{}, false
	for _, f := range check(t, open(t, h.Dir), checker.Options{}) {
		if f.Severity != finding.Info {
			c.add(f)
			found = found || f.Kind == tt.Kind && f.File == tt.File && (f.Offset == want || want == -3)
		}
	}
	require.True(t, found, "%s at %s %d: %q", tt.Kind, tt.File, want, c.brief())
	require.Less(t, len(c.all), 40, "%q", c.brief())
	require.Equal(t, before, golden.Snapshot(t, h.Dir))
	t.Log(c.brief())
}

func TestOneDamagedEntryDoesNotHideTheOthersOfASmallIndexFile(t *testing.T) {
	for name, do := range map[string]func(h *harm, at int64){
		"first entry":  func(h *harm, at int64) { h.Zero(idx1, at+20, 20) },
		"its offset":   func(h *harm, at int64) { h.Xor(idx1, at+20+7) },
		"third entry":  func(h *harm, at int64) { h.Xor(idx1, at+3*20) },
		"its previous": func(h *harm, at int64) { h.Xor(idx1, at+3*20+16) },
	} {
		t.Run(name, func(t *testing.T) {
			h := planted.New(t, golden.Unpack(t, store49))
			h.Remove(idx2) // an intact neighbour would reveal the shape
			var before, after checker.Stats
			check(t, open(t, h.Dir), checker.Options{Stats: &before})
			do(h, entries)
			named := 0
			for _, f := range check(t, open(t, h.Dir), checker.Options{Stats: &after}) {
				if strings.Contains(f.Text, "entry 1 ") || strings.Contains(f.Text, "entry 3 ") {
					named++
				} else if f.File == idx1 && f.Severity != finding.Info {
					require.Equal(t, finding.MissingKeys, f.Kind, f)
				}
			}
			require.Equal(t, 1, named)
			require.Equal(t, before.Entries, after.Entries)
		})
	}
}
