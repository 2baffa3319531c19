package forensics_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
)

// openOnes counts the open transactions, and returns the findings.
func openOnes(t *testing.T, dir string) (rows int, c *collector) {
	t.Helper()
	c = &collector{}
	for tx, err := range transactions.List(t.Context(), open(t, dir), transactions.Query{}, c.add) {
		require.NoError(t, err)
		if tx.History.Open {
			rows++
		}
	}
	return rows, c
}

// Whichever 3.1 transaction file is lost, check and diff notice it, and the open transactions are still reported.
func TestLostTransactionFilesAreFoundByTheLog(t *testing.T) {
	t.Parallel()
	good := golden.Unpack(t, "rocketmq-3.1.4/mid-transaction")
	want, _ := openOnes(t, good)
	require.Positive(t, want)
	for _, tt := range []struct {
		name        string
		do          func(h *harm)
		state, redo bool // is found missing
		told        int  // open transactions reported without a table
	}{
		{"all", func(h *harm) { h.Remove("transaction") }, true, true, want},
		{"all and the index", func(h *harm) { h.Remove("transaction"); h.Remove("index") }, true, true, want},
		{"redo log", func(h *harm) { h.Remove("transaction/redolog") }, false, true, 0},
		{"table", func(h *harm) { h.Remove("transaction/statetable") }, true, false, want},
		{"all by a kill", func(h *harm) { h.Remove("transaction"); h.Write("abort", "") }, false, false, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := planted.New(t, golden.Copy(t, good))
			tt.do(h)
			found := countKinds(check(t, open(t, h.Dir), checker.Options{}))
			require.Equal(t, tt.state, found[finding.MissingState] > 0, "%v", found)
			require.Equal(t, tt.redo, found[finding.MissingRedo] > 0, "%v", found)
			listed, c := openOnes(t, h.Dir)
			require.Equal(t, want, listed)
			n := 0
			for _, f := range c.all {
				if f.Kind == finding.MissingState {
					require.Equal(t, finding.Warning, f.Severity)
					n++
				}
			}
			require.Equal(t, tt.told, n, "%v", c.all)
			r, _ := compared(t, good, h.Dir)
			require.Positive(t, r.Findings)
			require.True(t, open(t, h.Dir).HasStateTable())
		})
	}
}
