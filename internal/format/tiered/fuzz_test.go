package tiered_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func scanAll(t *testing.T, f files) {
	d, err := tiered.Open(f.fs(), tiered.Options{})
	if err != nil {
		return
	}
	for _, n := range d.Queues() {
		q, err := d.Open(n)
		require.NoError(t, err)
		at, end := q.Bounds()
		require.LessOrEqual(t, at, end)
		require.NoError(t, q.Scan(at, end, 0, func(e *tiered.Entry) bool {
			require.Greater(t, e.Next, at)
			at = e.Next
			if e.Err == nil {
				require.NoError(t, e.Record.CheckBody())
				require.Equal(t, n.Topic, string(e.Record.Topic))
			}
			return true
		}))
		_, _, err = q.StoreTime(q.Bounds())
		require.NoError(t, err)
	}
}

func FuzzQueue(f *testing.F) {
	store := realStore(f)
	f.Add(store[records(0)][:1500], store[records(5845)][:800], store[units(0)])
	f.Fuzz(func(t *testing.T, first, second, unitBytes []byte) {
		scanAll(t, files{records(0): first, records(5845): second, units(0): unitBytes})
	})
}

func FuzzMetadata(f *testing.F) {
	store := realStore(f)
	f.Add(store[tiered.MetadataFile], []byte(`{"AmberOrders/0":{"offset":3,"time":1898311559018}}`))
	f.Fuzz(func(t *testing.T, metadata, floors []byte) {
		scanAll(t, files{records(0): store[records(0)], tiered.MetadataFile: metadata, tiered.FloorsFile: floors})
	})
}

func FuzzIndex(f *testing.F) {
	f.Add(realStore(f)[keys(7012)], false)
	f.Add(localIndex(f), true)
	f.Fuzz(func(t *testing.T, b []byte, local bool) {
		r := bytes.NewReader(b)
		x, err := tiered.ReadIndex("index", r, r.Size(), local)
		if err != nil {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
			return
		}
		require.NoError(t, x.Scan(r, func(i tiered.Item) bool {
			return x.Lookup(r, i.Hash, func(found tiered.Item) bool {
				require.Equal(t, i.Hash, found.Hash)
				return true
			}) == nil
		}))
	})
}
