package storetest

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// checked returns the counts of a check, and whether it has found an error.
func (d *depot) checked() (stats check.Stats, isDamaged bool) {
	dir, err := read.Open(readfs.Of(d.disk))
	require.NoError(d, err)
	for f, err := range check.Run(d.Context(), dir, check.Options{Stats: &stats}) {
		require.NoError(d, err)
		isDamaged = isDamaged || f.Severity == finding.Error
	}
	return stats, isDamaged
}

func (d *depot) records() (all []*commitlog.Record) {
	require.NoError(d, d.Sync())
	for r, err := range (*assembly.Store)(d.Store).Records(0) {
		require.NoError(d, err)
		all = append(all, r)
	}
	return all
}

// withEachBitChanged calls notices while one bit of a record is wrong, for all its bits.
func (d *depot) withEachBitChanged(file string, r *commitlog.Record, notices func(bit int) bool) {
	f, err := d.disk.OpenFile(file, os.O_RDWR, 0)
	require.NoError(d, err)
	defer f.Close()
	b := r.AppendTo(nil)
	for bit := range 8 * len(b) {
		at := r.PhysicalOffset + int64(bit/8)
		_, err := f.WriteAt([]byte{b[bit/8] ^ 1<<(bit%8)}, at)
		require.NoError(d, err)
		if !notices(bit) {
			d.Fatalf("nobody has noticed bit %d of byte %d in %q", bit%8, bit/8, b)
		}
		_, err = f.WriteAt(b[bit/8:][:1], at)
		require.NoError(d, err)
	}
}

func leavePlain(d *depot) {
	d.put(&message.Message{Topic: "T"})
	d.put(&message.Message{Topic: "T", Body: []byte("pay"), Properties: "AMOUNT\x01EUR 100"})
	_, err := d.PutBatch(d.Context(), []*message.Message{
		{Topic: "T", Properties: "bitmap\x01\x00\x00"},
		{Topic: "T", Properties: message.PropertyMultiDispatch + "\x01%LMQ%a\x02"},
	})
	require.NoError(d, err)
}

func TestAChangedBitOfAnyRecordIsReported(t *testing.T) {
	checkEvery := longtest.Size(61, 1)
	for _, h := range append(holders(), holder{name: "plain", leavePending: leavePlain, settle: func(*depot) {}}) {
		t.Run(h.name, func(t *testing.T) {
			inDepot(t, func(o *rocketstore.Options) { o.Dialect = h.dialect }, func(d *depot) {
				h.leavePending(d)
				h.settle(d)
				records := d.records()
				require.NoError(d, d.Close(d.Context()))
				stats, isDamaged := d.checked()
				require.False(d, isDamaged)
				require.Zero(d, stats.Unsealed)
				d.opts.ReadOnly = true
				d.open()
				for _, r := range records {
					require.Equal(d, commitlog.Sealed, r.Seal, "%s", r.Topic)
					d.withEachBitChanged("commitlog/"+mappedfile.SegmentName(0), r, func(bit int) bool {
						_, err := (*assembly.Store)(d.Store).RawAt(r.PhysicalOffset)
						if err == nil || bit%checkEvery > 0 {
							return err != nil
						}
						_, isDamaged := d.checked()
						return isDamaged
					})
				}
			})
		})
	}
}

func TestEachWayToReadReportsAChangedHeader(t *testing.T) {
	inDepot(t, func(*rocketstore.Options) {}, func(d *depot) {
		put := d.put(msg("T", 0, "pay", "tag", "key"))
		d.put(msg("T", 0, "next", "tag", "other"))
		first := d.records()[0]
		d.withEachBitChanged("commitlog/"+mappedfile.SegmentName(0), first, func(int) bool {
			if _, err := d.Message(d.Context(), "T", 0, put.QueueOffset); err == nil {
				return false
			}
			for r, err := range d.Messages("T", 0, rocketstore.FromOldest) {
				if err == nil && string(r.Body) == "pay" {
					return false
				}
			}
			for r, err := range d.Query(d.Context(), rocketstore.QueryRequest{Topic: "T", Key: "key"}) {
				if err == nil && string(r.Body) == "pay" {
					return false
				}
			}
			return true
		})
	})
}

func TestAChangedStoreTimeMisleadsNoSearch(t *testing.T) {
	inDepot(t, func(*rocketstore.Options) {}, func(d *depot) {
		for range 200 {
			d.put(&message.Message{Topic: "T"})
			time.Sleep(time.Second)
		}
		records := d.records()
		for _, r := range slices.Backward(records[151:]) {
			const inStoreTime = 56 + 3 // its bit 2 is worth 199 days
			flipBit(t, d.disk, "commitlog/"+mappedfile.SegmentName(0), r.PhysicalOffset+inStoreTime)
			at, err := d.OffsetAt(d.Context(), "T", 0, records[150].StoreTimestamp)
			require.NoError(d, err)
			require.EqualValues(d, 150, at)
		}
	})
}

func TestACopyInACompactionLogHasItsOwnSeal(t *testing.T) {
	inDepot(t, func(*rocketstore.Options) {}, func(d *depot) {
		d.put(&message.Message{Topic: "Other"})
		leaveKey(d)
		time.Sleep(time.Minute)
		require.NoError(d, d.Close(d.Context()))
		file := "compaction/compactionLog/T/0/" + mappedfile.SegmentName(0)
		r, err := commitlog.Decode(fileBytes(d.T, d.disk, file))
		require.NoError(d, err)
		require.Equal(d, commitlog.Sealed, r.Seal)
		checkEvery := longtest.Size(13, 1)
		d.withEachBitChanged(file, &r, func(bit int) bool {
			if bit%checkEvery > 0 {
				return true
			}
			_, isDamaged := d.checked()
			return isDamaged
		})
		d.open()
	})
}

func TestASealNeverDecidesWhetherAMessageFits(t *testing.T) {
	largest := func(noSeal bool, put func(d *depot, body []byte) error) (size int) {
		inDepot(t, func(o *rocketstore.Options) { o.NoSeal = noSeal }, func(d *depot) {
			for step := depotSegment; step > 0; step /= 2 {
				if err := put(d, make([]byte, size+step)); err == nil {
					size += step
				} else {
					require.ErrorIs(d, err, commitlog.ErrMessageIllegal)
				}
			}
			d.restart()
			require.NotEmpty(d, d.records())
		})
		return size
	}
	for name, put := range map[string]func(*depot, []byte) error{
		"put": func(d *depot, body []byte) error {
			_, err := d.Put(d.Context(), &message.Message{Topic: "T", Body: body})
			return err
		},
		"delayed": func(d *depot, body []byte) error {
			_, err := d.Put(d.Context(), &message.Message{Topic: "T", Body: body, Properties: "DELAY\x011"})
			return err
		},
		"several": func(d *depot, body []byte) error {
			_, err := d.PutBatch(d.Context(), []*message.Message{{Topic: "T"}, {Topic: "T", Body: body}, {Topic: "T", Properties: "a\x01b"}})
			return err
		},
		"atomic": func(d *depot, body []byte) error {
			return d.commit(func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: "T", Body: body}) })
		},
		"properties": func(d *depot, body []byte) error {
			_, err := d.Put(d.Context(), &message.Message{Topic: "T", Properties: message.Properties("a\x01" + strings.Repeat("b", len(body)))})
			return err
		},
	} {
		require.Equal(t, largest(true, put), largest(false, put), name)
	}
}

func TestNobodySeesTheSeal(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inDepot(t, func(o *rocketstore.Options) { o.Dialect = dialect }, func(d *depot) {
			for i, properties := range []message.Properties{"", "a\x01b", "a\x01b\x02", "a\x01b\x02~000000000000\x02"} {
				d.put(&message.Message{Topic: "T", Properties: properties})
				r, err := d.Message(d.Context(), "T", 0, int64(i))
				require.NoError(d, err)
				require.Equal(d, properties, r.Message().Properties, fmt.Sprint(dialect, i))
			}
		})
	}
}

func TestWithoutSealsEvenACopyHasNone(t *testing.T) {
	inDepot(t, func(*rocketstore.Options) {}, func(d *depot) {
		d.put(&message.Message{Topic: "T", Body: []byte("pending"), Properties: "DELAY\x012"})
		d.opts.NoSeal = true
		d.restart()
		time.Sleep(4 * time.Minute)
		records := d.records()
		require.Len(d, records, 2)
		require.Equal(d, commitlog.Sealed, records[0].Seal)
		require.Equal(d, commitlog.Unsealed, records[1].Seal)
		require.True(d, bytes.HasSuffix(records[1].AppendTo(nil), records[1].Properties))
		stats, _ := d.checked()
		require.EqualValues(d, 1, stats.Unsealed)
	})
}
