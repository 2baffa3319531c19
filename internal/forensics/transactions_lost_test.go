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

// openOnes returns the open transactions from the state table and from the findings.
func openOnes(t *testing.T, dir string) (rows int, c *collector) {
	t.Helper()
	c = &collector{}
	for tx, err := range transactions.InStateTable(t.Context(), open(t, dir), c.add) {
		require.NoError(t, err)
		if tx.Open() {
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
		name         string
		do           func(h *harm)
		state, redo  bool // is found missing
		told         int  // open transactions reported without a table
		severityOfTx finding.Severity
	}{
		{"all", func(h *harm) { h.Remove("transaction") }, true, true, want, finding.Warning},
		{"all and the index", func(h *harm) { h.Remove("transaction"); h.Remove("index") }, true, true, want, finding.Warning},
		{"redo log", func(h *harm) { h.Remove("transaction/redolog") }, false, true, 0, ""},
		{"table", func(h *harm) { h.Remove("transaction/statetable") }, true, false, want, finding.Warning},
		{"all by a kill", func(h *harm) { h.Remove("transaction"); h.Write("abort", "") }, false, false, want, finding.Info},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := planted.New(t, golden.Copy(t, good))
			tt.do(h)
			found := countKinds(check(t, open(t, h.Dir), checker.Options{}))
			require.Equal(t, tt.state, found[finding.MissingState] > 0, "%v", found)
			require.Equal(t, tt.redo, found[finding.MissingRedo] > 0, "%v", found)
			_, c := openOnes(t, h.Dir)
			n := 0
			for _, f := range c.all {
				if f.Kind == finding.MissingState {
					require.Equal(t, tt.severityOfTx, f.Severity)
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
