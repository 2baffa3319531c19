package storetest

import (
	"bytes"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// smallStoreOptions returns the options of a small store in memory, and its log.
func smallStoreOptions(line string) (*rocketstore.Options, *bytes.Buffer) {
	o, said := small(), new(bytes.Buffer)
	o.FS, o.Dialect, o.StateSegmentSize, o.RedoSegmentSize = memfs.New(), line, 240, 200
	o.DelayLevels, o.Logger = "10m", slog.New(slog.NewTextHandler(said, nil))
	return o, said
}

// noise fills that many segments of a small store.
func noise(t *testing.T, s *rocketstore.Store, segments int) {
	t.Helper()
	for range 2 * segments {
		_, err := s.Put(t.Context(), msg("Noise", 0, strings.Repeat("x", 3500), "tag", "key"))
		require.NoError(t, err)
	}
}

func logLength(s *rocketstore.Store) int64 {
	start, end := s.Bounds()
	return end - start
}

func TestRetentionWaitsForWhatIsPending(t *testing.T) {
	for name, rules := range map[string]rocketstore.Retention{
		"MaxBytes":  {MaxBytes: 2 * 8192},
		"MaxAge":    {MaxAge: time.Second, Hours: rocketstore.EveryHour()},
		"DiskRatio": {DiskRatio: 0.5, Usage: func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: 9, Total: 10}, nil }},
	} {
		t.Run(name, func(t *testing.T) {
			eachEngine(t, func(t *testing.T, line string) {
				synctest.Test(t, func(t *testing.T) {
					o, said := smallStoreOptions(line)
					o.Retention = rules
					forbidKept(o)
					s := open(t, "", o)
					noise(t, s, 2)
					later, err := s.Put(t.Context(), delayed(t, "later", "1"))
					require.NoError(t, err)
					noise(t, s, 3)
					prepared, err := s.Put(t.Context(), transactional(t, "paid"))
					require.NoError(t, err)
					noise(t, s, 5)
					for _, first := range []rocketstore.PutResult{later, prepared} {
						pass(6 * time.Minute)
						start, _ := s.Bounds()
						require.Equal(t, first.PhysicalOffset/8192*8192, start)
					}
					require.Equal(t, 1, strings.Count(said.String(), "retention keeps old segments"), said.String())
					commit(t, s, prepared)
					synctest.Wait()
					require.Equal(t, []string{"later", "paid"}, bodies(t, s, "T", 3))
					pass(time.Minute)
					require.LessOrEqual(t, logLength(s), int64(2*8192))
					if rules.MaxAge == 0 { // otherwise they are old too by now
						require.Equal(t, []string{"later", "paid"}, bodies(t, s, "T", 3))
					}
					require.NoError(t, s.Close(t.Context()))
				})
			})
		})
	}
}

func TestMaxBytesActsSoonAfterADelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		o.DelayLevels, o.Retention = "5s", rocketstore.Retention{MaxBytes: 2 * 8192}
		s := open(t, "", o)
		_, err := s.Put(t.Context(), delayed(t, "later", "1"))
		require.NoError(t, err)
		noise(t, s, 5)
		pass(30 * time.Second) // before the first round
		require.LessOrEqual(t, logLength(s), int64(2*8192))
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestMaxBytesHoldsAfterATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		o.HoldDelayed, o.Retention = true, rocketstore.Retention{MaxBytes: 2 * 8192, NoKeptFiles: true}
		s := open(t, "", o)
		noise(t, s, 1)
		later, err := s.Put(t.Context(), delayed(t, "later", "1"))
		require.NoError(t, err)
		noise(t, s, 10)
		pass(time.Second)
		require.NoError(t, s.Truncate(t.Context(), later.PhysicalOffset))
		noise(t, s, 5)
		pass(time.Second)
		require.LessOrEqual(t, logLength(s), int64(2*8192))
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestForceDeletesWhatIsPendingAndCountsIt(t *testing.T) {
	eachEngine(t, func(t *testing.T, line string) {
		synctest.Test(t, func(t *testing.T) {
			o, said := smallStoreOptions(line)
			var used atomic.Int64
			o.Retention = rocketstore.Retention{NoKeptFiles: true, ForceRatio: 0.85, Usage: func() (mappedfile.Usage, error) {
				return mappedfile.Usage{Used: used.Load(), Total: 10}, nil
			}}
			s := open(t, "", o)
			leavePending := func() {
				for _, body := range []string{"a", "b", "c"} {
					_, err := s.Put(t.Context(), delayed(t, body, "1"))
					require.NoError(t, err)
					res, err := s.Put(t.Context(), transactional(t, body))
					require.NoError(t, err)
					if body == "b" {
						commit(t, s, res)
					}
					noise(t, s, 1)
				}
				noise(t, s, 1)
			}
			leavePending()
			want := rocketstore.Owed{Delayed: 3, Transactions: 2}
			for _, e := range []rocketstore.ExpireOptions{{DryRun: true}, {}, {DryRun: true, Force: true}, {Force: true}} {
				e.MaxBytes = 1
				done, err := s.Expire(t.Context(), e)
				require.NoError(t, err)
				if !e.Force {
					require.Equal(t, rocketstore.Expired{Kept: want}, done)
					continue
				}
				require.Equal(t, []rocketstore.Owed{{}, want}, []rocketstore.Owed{done.Kept, done.Dropped})
			}
			leavePending()
			used.Store(9)
			pass(2 * time.Minute)
			require.Equal(t, 2, strings.Count(said.String(), `never be delivered" delayed=3 transactions=2`), said.String())
			require.NoError(t, s.Close(t.Context()))
		})
	})
}

func TestExpireKeepsTheTimersOfRocketMQ(t *testing.T) {
	s := open(t, golden.Unpack(t, "rocketmq-5.3.3/timer"), &rocketstore.Options{HoldDelayed: true, Retention: rocketstore.Retention{NoKeptFiles: true}})
	for start, end := s.Bounds(); end-start < 3*s.Layout().SegmentSize; start, end = s.Bounds() {
		noise(t, s, 1)
	}
	done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.Positive(t, done.Kept.Delayed)
}

// Checks copy a half message whose producer is away, so that retention can go on.
func TestCarriedTransactionEndsByItsFirstOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		o.Retention.MaxBytes = 2 * 8192
		o.Checks = rocketstore.Checks{Checker: newNotebook(), CanAsk: func(string) bool { return false }}
		s := open(t, "", o)
		prepared, err := s.Put(t.Context(), transactional(t, "paid"))
		require.NoError(t, err)
		noise(t, s, 5)
		pass(2 * time.Minute)
		start, _ := s.Bounds()
		require.Greater(t, start, prepared.PhysicalOffset)
		commit(t, s, prepared)
		require.Equal(t, []string{"paid"}, bodies(t, s, "T", 3))
		require.NoError(t, s.Close(t.Context()))
	})
}

// No time passes between these puts, so no round of retention helps.
func TestMaxBytesHoldsAtAnyRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		o.Retention.MaxBytes = 4 * 8192
		s := open(t, "", o)
		for range 300 {
			noise(t, s, 1)
			require.LessOrEqual(t, logLength(s), int64(8*8192))
		}
		pass(time.Second)
		require.LessOrEqual(t, logLength(s), int64(4*8192))
		require.NoError(t, s.Close(t.Context()))
	})
}
