package storetest

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// Records that an iterator yielded stay as they were when their files are deleted and the store is closed.
func TestKeptRecordsOutliveTheStore(t *testing.T) {
	longtest.Only(t)
	s := open(t, golden.TempDir(t), small())
	for i := range 60 {
		_, err := s.Put(t.Context(), msg("T", 0, fmt.Sprintf("%0400d", i), "tag", "key"))
		require.NoError(t, err)
	}
	kept := map[string][]commitlog.Record{}
	for r, err := range s.Messages("T", 0, 0) {
		require.NoError(t, err)
		kept["Messages"] = append(kept["Messages"], r)
	}
	for r, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "key"}) {
		require.NoError(t, err)
		kept["Query"] = append([]commitlog.Record{r}, kept["Query"]...) // the newest comes first
	}
	pointers := []*commitlog.Record{}
	for r, err := range (*assembly.Store)(s).Records(0) {
		require.NoError(t, err)
		pointers = append(pointers, r)
	}
	for _, r := range pointers {
		kept["Records"] = append(kept["Records"], *r)
	}
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.NotEmpty(t, expired.Files)
	require.NoError(t, s.Close(context.Background()))
	for name, records := range kept {
		require.Len(t, records, 60, name)
		for i, r := range records {
			require.Equal(t, fmt.Sprintf("%0400d", i), string(r.Body), name)
			require.Equal(t, "T", string(r.Topic), name)
			require.Contains(t, string(r.Properties), "tag", name)
		}
	}
}

// After Release, nothing in a result points to borrowed memory.
func TestReleaseEmptiesTheResult(t *testing.T) {
	s := open(t, golden.TempDir(t), small())
	_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "key"))
	require.NoError(t, err)
	res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
	require.NoError(t, err)
	require.Len(t, res.Records, 1)
	res.Release()
	require.Empty(t, res.Records)
	require.Empty(t, res.Offsets)
	res.Release() // a second call does nothing
}
