package repair_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/recovery"
)

// A cut is interrupted before it is marked as done, and the store gets a new message where the log was cut.
func TestAnInterruptedRepairDoesNotOverwriteLaterMessages(t *testing.T) {
	for name, writer := range map[string]func(t *testing.T, dir string, end int64){
		"the first release, which rewrites the marker": func(t *testing.T, dir string, _ int64) {
			require.NoError(t, os.WriteFile(filepath.Join(dir, layout.Marker), []byte(`{"dialect":"4.9"}`), 0o600))
		},
		"the second and third, which leave a sign": func(t *testing.T, dir string, _ int64) {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "lost+found", "repair.1", "opened"), nil, 0o600))
		},
		"RocketMQ, which knows no journal": func(t *testing.T, dir string, end int64) {
			write(t, dir, log0, end, []byte("a new record"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
			end := place(t, dir, "GoldenNormal", 3)
			fsys := ostest.OpenDir(t, dir, nil)
			r, err := repair.Open(fsys)
			require.NoError(t, err)
			j, err := r.Cut(t.Context(), end)
			require.NoError(t, err)
			require.NoError(t, r.Close())
			journal := filepath.Join(dir, j.Dir(), "journal.json")
			text, err := os.ReadFile(journal)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(journal, []byte(strings.Replace(string(text), `"done"`, `"begun"`, 1)), 0o600))

			_, err = rocketstore.Open(dir, nil)
			refusal, _ := errors.AsType[*recovery.RefusedError](err)
			require.Equal(t, kinds.HalfRepaired, refusal.Kind, "this release keeps its writers out")
			require.ErrorContains(t, err, "--finish")

			writer(t, dir, end)

			s, err := rocketstore.Open(golden.Copy(t, dir), nil)
			require.NoError(t, err)
			require.Contains(t, s.Report().Warnings[0].Text, "the store is only partly repaired")
			require.NoError(t, s.Close(t.Context()))

			before := golden.ReadFile(t, fsys, log0)
			r, err = repair.Open(fsys)
			require.NoError(t, err)
			defer func() { require.NoError(t, r.Close()) }()
			_, err = r.Finish()
			require.ErrorIs(t, err, repair.ErrOpened)
			require.ErrorContains(t, err, "move "+j.Dir()+" out of the store")
			_, err = r.Undo()
			require.ErrorIs(t, err, repair.ErrOpened)
			require.Equal(t, before, golden.ReadFile(t, fsys, log0), "the log is unchanged")
			r.Force = true
			_, err = r.Undo()
			require.NoError(t, err)
		})
	}
}
