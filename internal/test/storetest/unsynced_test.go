package storetest

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// These tests name no sync policy. Nobody may learn of a record that a power cut can still take, unless its caller has asked for that.

// fragile is a store whose syncs can hang, on a disk that can lose power. It makes no syncs in the background.
type fragile struct {
	*rocketstore.Store
	t     *testing.T
	disk  *crashfs.FS
	syncs faultfs.Gate
	opts  *rocketstore.Options
}

func withFragile(t *testing.T, change func(*rocketstore.Options), test func(t *testing.T, s *fragile)) {
	synctest.Test(t, func(t *testing.T) {
		s := &fragile{t: t, disk: crashfs.New(memfs.New()), opts: small()}
		s.opts.FS = faultfs.On(s.disk, faultfs.Sync, s.syncs.PassLog)
		s.opts.FlushEvery, s.opts.CheckpointEvery, s.opts.DelayLevels = time.Hour, time.Hour, "1s"
		if change != nil {
			change(s.opts)
		}
		s.Store = open(t, "", s.opts)
		defer s.syncs.Open()
		s.put(msg("T", 0, "first", "", ""))
		test(t, s)
	})
}

func (s *fragile) put(m *message.Message) rocketstore.PutResult {
	res, err := s.Put(s.t.Context(), m)
	require.NoError(s.t, err)
	return res
}

func (s *fragile) prepare(body string) rocketstore.TransactionEnd {
	res := s.put(with(msg("T", 0, body, "", ""), message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "shop"))
	return rocketstore.TransactionEnd{ProducerGroup: "shop", PreparedOffset: res.PhysicalOffset, Number: res.QueueOffset, Commit: true}
}

// survivors returns the bodies that a power cut would now leave in the topic T.
func (s *fragile) survivors() []string {
	o := *s.opts
	o.FS, o.HoldDelayed, o.Checks = s.disk.Image(0), true, rocketstore.Checks{}
	return bodies(s.t, open(s.t, "", &o), "T", 0)
}

func TestWhatIsAcknowledgedSurvivesAPowerCutByDefault(t *testing.T) {
	writers := map[string]func(s *fragile) error{
		"Put": func(s *fragile) error { s.put(msg("T", 0, "x", "", "")); return nil },
		"PutBatch": func(s *fragile) error {
			_, err := s.PutBatch(s.t.Context(), []*message.Message{msg("T", 0, "x", "", "")})
			return err
		},
		"Batch": func(s *fragile) error {
			b := s.NewBatch()
			b.Put(msg("T", 0, "x", "", ""))
			_, err := b.Commit(s.t.Context())
			return err
		},
		"a commit": func(s *fragile) error {
			_, err := s.EndTransaction(s.t.Context(), s.prepare("x"))
			return err
		},
		"a retry that is sent on": func(s *fragile) error {
			s.put(with(msg("T", 0, "x", "", ""), message.PropertyWait, "false", message.PropertyRetryTopic, "Orders"))
			return nil
		},
		"a put after SIGTERM": func(s *fragile) error {
			_, err := s.Put(stopped(s.t), msg("T", 0, "x", "", ""))
			return err
		},
	}
	for name, write := range writers {
		for _, dialect := range []string{"3.1", "4.9"} {
			t.Run(name+"/"+dialect, func(t *testing.T) {
				withFragile(t, func(o *rocketstore.Options) { o.Dialect = dialect }, func(t *testing.T, s *fragile) {
					require.NoError(t, write(s))
					require.Equal(t, []string{"first", "x"}, s.survivors())
				})
			})
		}
	}
}

func TestAStoreInMemoryWaitsForNoSync(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		putBodies(t, s, "T", 0, "a", "b", "c")
		require.Zero(t, s.Stats().Syncs)
	})
}

func TestReadersSeeTheStoresOwnDeliveriesOnlyAfterTheirSync(t *testing.T) {
	ways := map[string]func(s *fragile) (deliver func()){
		"a timer": func(s *fragile) func() {
			s.put(with(msg("T", 0, "x", "", ""), "TIMER_DELAY_SEC", "1"))
			return func() {}
		},
		"a delay level": func(s *fragile) func() { s.put(with(msg("T", 0, "x", "", ""), "DELAY", "1")); return func() {} },
		"a commit": func(s *fragile) func() {
			end := s.prepare("x")
			return func() { _, _ = s.EndTransaction(s.t.Context(), end) }
		},
	}
	for name, begin := range ways {
		t.Run(name, func(t *testing.T) {
			withFragile(t, nil, func(t *testing.T, s *fragile) {
				deliver := begin(s)
				_, durable := s.Bounds()
				s.syncs.Shut()
				go deliver()
				pass(1500 * time.Millisecond)
				_, end := s.Bounds()
				require.Greater(t, end, durable, "the delivery is in the log")

				require.Equal(t, []string{"first"}, bodies(t, s.Store, "T", 0))
				records, err := readLog(s.Store, durable)
				require.NoError(t, err)
				require.Empty(t, records)
				_, err = (*assembly.Store)(s.Store).MessageAt(durable)
				require.ErrorIs(t, err, rocketstore.ErrNotFound)
				require.NoError(t, s.ReadRaw(durable, 1000, func(b []byte) error { require.Empty(t, b); return nil }))

				s.syncs.Open()
				synctest.Wait()
				require.Equal(t, []string{"first", "x"}, bodies(t, s.Store, "T", 0))
				require.Equal(t, []string{"first", "x"}, s.survivors())
			})
		})
	}
}

func TestASecondEndIsRefusedOnlyOnceTheFirstIsDurable(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9"} {
		withFragile(t, func(o *rocketstore.Options) { o.Dialect = dialect }, func(t *testing.T, s *fragile) {
			end := s.prepare("x")
			s.syncs.Shut()
			for range 2 {
				_, err := s.EndTransaction(t.Context(), end)
				require.ErrorIs(t, err, rocketstore.ErrSyncTimeout)
			}
			s.syncs.Open()
			_, err := s.EndTransaction(t.Context(), end)
			require.ErrorIs(t, err, rocketstore.ErrAlreadyEnded)
			require.Equal(t, []string{"first", "x"}, s.survivors())
		})
	}
}

// questions is a producer that passes the checks on.
type questions chan rocketstore.CheckRequest

func (q questions) Check(_ context.Context, r rocketstore.CheckRequest) error {
	q <- r
	return nil
}

func TestAProducerIsAskedOnlyAboutADurableCopy(t *testing.T) {
	var asked questions
	checks := func(o *rocketstore.Options) {
		asked = make(questions, 10)
		o.Checks = rocketstore.Checks{Checker: asked, Every: 2 * time.Second, MinAge: time.Second}
	}
	withFragile(t, checks, func(t *testing.T, s *fragile) {
		s.prepare("x")
		s.syncs.Shut()
		pass(3 * time.Second)
		require.Empty(t, asked)
		s.syncs.Open()
		synctest.Wait()
		require.Len(t, asked, 1)
	})
}

func TestAPutFinishesItsWaitAfterItsContextHasEnded(t *testing.T) {
	withFragile(t, func(o *rocketstore.Options) { o.SyncTimeout = rocketstore.NoTimeout }, func(t *testing.T, s *fragile) {
		s.syncs.Shut()
		time.AfterFunc(grace.Period-time.Second, s.syncs.Open)
		_, err := s.Put(stopped(t), msg("T", 0, "slow", "", ""))
		require.NoError(t, err)
		require.Equal(t, []string{"first", "slow"}, s.survivors())

		s.syncs.Shut()
		began := time.Now() // the clock is simulated
		res, err := s.Put(stopped(t), msg("T", 0, "hung", "", ""))
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, rocketstore.ErrSyncTimeout)
		require.ErrorContains(t, err, "the message may be stored")
		require.NotZero(t, res.Size)
		require.Equal(t, grace.Period, time.Since(began))
	})
}

func TestNoTrimGoesBackBeforeTheSyncOfAnother(t *testing.T) {
	withFragile(t, nil, func(t *testing.T, s *fragile) {
		putBodies(t, s.Store, "T", 0, "b", "c")
		require.Equal(t, []string{"first", "b", "c"}, bodies(t, s.Store, "T", 0))
		s.syncs.Shut()
		answers := make(chan error, 2)
		for _, before := range []int64{2, 1} {
			go func() {
				answers <- (*assembly.Store)(s.Store).Removals().Trim(t.Context(), catalog.Entry{Kind: catalog.Trim, Name: "T", Before: before})
			}()
			synctest.Wait()
		}
		require.Empty(t, answers)
		s.syncs.Open()
		require.NoError(t, errors.Join(<-answers, <-answers))
		require.Equal(t, []string{"c"}, bodies(t, s.Store, "T", 0))
		require.Equal(t, []string{"c"}, s.survivors())
	})
}

// Such a put leaves the blank that ends the segment. Nobody waits for that, but it is held like the put's record.
func TestAPutThatGetsNoNewSegmentHoldsNoReaderBack(t *testing.T) {
	var full atomic.Bool
	noRoom := func(c faultfs.Call) error {
		if full.Load() && strings.Contains(c.Name, "commitlog") {
			return syscall.ENOSPC
		}
		return c.Do()
	}
	withFragile(t, func(o *rocketstore.Options) { o.FS = faultfs.On(o.FS, faultfs.Allocate, noRoom) }, func(t *testing.T, s *fragile) {
		full.Store(true)
		var err error
		for err == nil {
			_, err = s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 700), "", ""))
		}
		require.ErrorIs(t, err, syscall.ENOSPC)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, end := s.Bounds()
		require.NoError(t, (*assembly.Store)(s.Store).WaitAppended(ctx, end))
	})
}
