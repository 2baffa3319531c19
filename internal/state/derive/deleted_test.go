package derive_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func FuzzLoadDeletions(f *testing.F) {
	f.Add([]byte(`{"takeovers":[{"before":100,"until":5,"kept":{"SELF_TEST_TOPIC":true}}],"queues":{"T":{"0":{"before":9,"until":1}}}}`))
	f.Add([]byte(`{"takeovers":[{"before":100,"until":5}]}`))
	f.Add([]byte(`{"queues":{"T":null}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		fsys, r := memfs.New(), &commitlog.Record{Topic: []byte("T"), PhysicalOffset: 8}
		require.NoError(t, errors.Join(fsys.MkdirAll(layout.Config, 0o750), safefile.Replace[mappedfile.File](fsys, layout.DeletedTopics, b, 0o640)))
		d, err := derive.LoadDeletions(fsys)
		if err != nil {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
			require.False(t, d.Has(r), "a damaged file deletes nothing")
			return
		}
		require.NoError(t, d.Save(fsys))
		again, err := derive.LoadDeletions(fsys)
		require.NoError(t, err)
		require.Equal(t, d.Has(r), again.Has(r))
		d.AddQueue(names.Queue{Topic: "T"}, r.PhysicalOffset, 0)
		require.False(t, d.Without([]string{"T"}).Has(r))
		d.Limit(0, r.PhysicalOffset)
		require.False(t, d.Has(r), "no rule outlives a cut")
	})
}
