package transfer

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestTheTransactionsListedBeforeAFailureSurviveAPowerCut(t *testing.T) {
	open := func(fsys mappedfile.FS, dialect string) *rocketstore.Store {
		s, err := rocketstore.Open("", &rocketstore.Options{
			FS: fsys, Dialect: dialect, FlushEvery: time.Hour, SegmentSize: 65536, QueueSegmentSize: 1000,
			StateSegmentSize: 2400, RedoSegmentSize: 2000, IndexSlots: 20, IndexEntries: 400,
		})
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Abandon() })
		return s
	}
	source, disk := open(memfs.New(), "3.1"), crashfs.New(memfs.New())
	var prepared []int64
	for i := range 20 {
		r, err := source.Put(t.Context(), &message.Message{Topic: "T", Body: fmt.Append(nil, i), Properties: "TRAN_MSG\x01true\x02PGROUP\x01p\x02"})
		require.NoError(t, err)
		prepared = append(prepared, r.PhysicalOffset)
	}
	const noRecord = 1
	rows, err := CopyTransactions(t.Context(), source, open(disk, "4.9"), append(prepared, noRecord), false)
	require.Error(t, err)
	require.Len(t, rows, len(prepared))
	for seed := range uint64(4) {
		_, err := (*assembly.Store)(open(disk.Snapshot().Image(seed), "4.9")).MessageAt(rows[len(rows)-1].HalfOffset)
		require.NoError(t, err)
	}
}
