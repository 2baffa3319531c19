package compactor

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParseSightings(f *testing.F) {
	f.Add([]byte(`[{"end":3,"time":9},{"end":7,"time":12}]`))
	f.Add([]byte(`[{"end":7},{"end":3}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		sightings := parseSightings(text)
		for i := 1; i < len(sightings); i++ {
			require.LessOrEqual(t, sightings[i-1].End, sightings[i].End)
		}
	})
}
