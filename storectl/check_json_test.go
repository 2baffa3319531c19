package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestNoSummarySaysZeroDamageBesideALoss(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		first, end int // the records that become zeros
		want       string
		verbs      []string
	}{
		{1, 3, `"damaged":2,`, []string{"check", "identify", "stat"}},
		{3, 4, `"damaged":1,`, []string{"check"}}, // only its unit shows the last record
	} {
		starts := []int64{0}
		dir := storeAfter(t, func(s *rocketstore.Store) {
			for range 3 {
				res, err := s.Put(t.Context(), &message.Message{Topic: "Jobs", Body: []byte("body")})
				require.NoError(t, err)
				starts = append(starts, res.PhysicalOffset)
			}
			_, end := s.Bounds()
			starts = append(starts, end)
		})
		segment := filepath.Join(dir, "commitlog", "00000000000000000000")
		b, err := os.ReadFile(segment)
		require.NoError(t, err)
		clear(b[starts[tt.first]:starts[tt.end]])
		require.NoError(t, os.WriteFile(segment, b, 0o600))
		require.Contains(t, output(t, cli.StatusFindings, "check", dir, "--json"), tt.want)
		for _, verb := range tt.verbs {
			_, out, _ := call(t, verb, dir, "--json")
			require.Regexp(t, `"damaged":[1-9]`, out, verb)
		}
	}
}
