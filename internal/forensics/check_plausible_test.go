package forensics_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
)

// These values are valid in isolation and wrong only in comparison with the rest of the store.
func TestCheckFindsWhatIsPlausibleByItself(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for store, rows := range planted.Plausible() {
		whole := golden.Unpack(t, store)
		for _, tt := range rows {
			t.Run(store+"/"+tt.Name, func(t *testing.T) { findsPlanted(t, whole, tt) })
		}
	}
}

// An offset for a missing queue would hide the first messages of that queue.
func TestCheckNamesOffsetsOfQueuesThatAreNotThere(t *testing.T) {
	h := planted.New(t, golden.Unpack(t, store49))
	h.Write("config/consumerOffset.json", `{"offsetTable":{"GoldenNormal@g":{77:3}}}`)
	for _, f := range check(t, open(t, h.Dir), checker.Options{}) {
		if f.Kind == finding.OffsetBeyond {
			require.Equal(t, [3]any{finding.Warning, "config/consumerOffset.json", int64(16)}, [3]any{f.Severity, f.File, f.Offset})
			return
		}
	}
	t.Fatal("nothing was said")
}
