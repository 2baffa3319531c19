package rocketstore_test

import (
	"bytes"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// A store that was killed on a disk without a free block opens again, and deleting old messages makes room there.
func TestAStoreKilledOnAFullDiskOpensAndMakesRoom(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		for _, records := range []int{30, 61, 150} {
			for _, ahead := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %d records, a log file made ahead %t", dialect, records, ahead), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { killedOnFullDisk(t, dialect, records, ahead) })
				})
			}
		}
	}
}

func killedOnFullDisk(t *testing.T, dialect string, records int, ahead bool) {
	fsys := memfs.New()
	o := &rocketstore.Options{SegmentSize: 8192, QueueSegmentSize: 400, IndexSlots: 50, IndexEntries: 40}
	o.FS, o.Dialect, o.HoldDelayed = fsys, dialect, true
	o.Retention.NoKeptFiles = records == 30 // so few segments do not pay for the blocks of two more files
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	keyed, err := message.NewProperties("TAGS", "tag", "KEYS", "key")
	require.NoError(t, err)
	put := func() error {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: bytes.Repeat([]byte("x"), 1000), Properties: keyed})
		return err
	}
	for i := range records {
		require.NoError(t, put())
		if i%5 == 4 && dialect != "3.1" { // 3.1 rebuilds its state table, which needs space
			p, err := message.NewProperties("TRAN_MSG", "true", "PGROUP", "producers", "UNIQ_KEY", strconv.Itoa(i))
			require.NoError(t, err)
			_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("prepared"), Properties: p})
			require.NoError(t, err)
		}
	}
	synctest.Wait()
	fsys.Limit(fsys.Used())
	if !ahead {
		_, err := (*assembly.Store)(s).Log().Queue().DropAhead()
		require.NoError(t, err)
		fsys.Limit(fsys.Used())
	}
	acknowledged := records
	for err = put(); err == nil; err = put() {
		acknowledged++
	}
	require.ErrorIs(t, err, rocketstore.ErrDiskFull)
	require.NoError(t, s.Abandon())

	fsys.Limit(fsys.Used())
	s, err = rocketstore.Open("", o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Abandon() })
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
	require.NoError(t, err)
	require.NotEmpty(t, expired.Files)
	time.Sleep(time.Second) // fake clock: the dispatch has tried again
	require.NoError(t, put())
	res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: int64(acknowledged)})
	require.NoError(t, err)
	require.Len(t, res.Records, 1)
	res.Release()
	require.NoError(t, s.Close(t.Context()))
	s, err = rocketstore.Open("", o)
	require.NoError(t, err)
	require.Empty(t, s.Report().Warnings)
	require.NoError(t, s.Close(t.Context()))
}

func TestANewStoreOnAFullDiskNamesTheCause(t *testing.T) {
	fsys := memfs.New()
	fsys.Limit(100)
	_, err := rocketstore.Open("", &rocketstore.Options{FS: fsys})
	require.ErrorIs(t, err, rocketstore.ErrDiskFull)
}
