package forensics_test

import (
	"crypto/md5"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
)

// sums returns the MD5 of each file below a folder of a directory, by path.
func sums(t *testing.T, dir, folder string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	require.NoError(t, filepath.WalkDir(filepath.Join(dir, folder), func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		sum := md5.Sum(b)
		inside, err := filepath.Rel(dir, name)
		all[filepath.ToSlash(inside)] = hex.EncodeToString(sum[:])
		return err
	}))
	return all
}

// For a clean store, the rebuilt state table and redo log equal Java's byte for byte. After a crash, exactly the
// open transactions are open, each under the number in its message.
func TestTransactionFilesAreMadeAsJavaWroteThem(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	equal := 0
	for _, name := range golden.Names("3.1.4") {
		exp, base := golden.Load(t, name), filepath.Base(name)
		t.Run(base, func(t *testing.T) {
			d, to := open(t, golden.Unpack(t, name)), golden.TempDir(t)
			fsys := ostest.OpenDir(t, to, nil)
			made, err := rebuild.Run(t.Context(), d, fsys, rebuild.Options{
				States: true, Redo: true, Sizes: read.Sizes{StateTable: 288},
			}, func(finding.Finding) {})
			require.NoError(t, err)
			files := sums(t, to, "transaction")
			if base == "clean" || base == "mid-transaction" || base == "abort" || base == "abort-oneredo" {
				want := make(map[string]string)
				for _, f := range exp.Files() {
					if strings.HasPrefix(f.Path, "transaction/") {
						want[f.Path] = f.MD5
					}
				}
				require.Equal(t, want, files)
				equal++
			}
			rebuilt := open(t, to)
			var got []golden.OpenTransaction
			n := int64(0)
			for s, err := range transactions.StateTable(t.Context(), rebuilt, func(finding.Finding) {}) {
				require.NoError(t, err)
				n++
				if s.State == 4 {
					got = append(got, golden.OpenTransaction{PhysicalOffset: s.CommitOffset, Number: s.Number})
				}
			}
			require.ElementsMatch(t, exp.Derived().OpenTransactions, got)
			require.Equal(t, n, made.States)
			require.Positive(t, made.RedoUnits)
		})
	}
	require.Equal(t, 4, equal)
}
