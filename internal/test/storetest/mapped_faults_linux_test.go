package storetest

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/fence"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestTheStoreTouchesMappingsOnlyInsideAGuard(t *testing.T) {
	defer fence.Raise().Lower()
	for _, engine := range []rocketstore.Engine{rocketstore.HalfTopic, rocketstore.StateTable} {
		synctest.Test(t, func(t *testing.T) {
			dir := golden.TempDir(t)
			for _, lost := range []string{"nothing", "index", "transaction/statetable"} {
				require.NoError(t, os.RemoveAll(filepath.Join(dir, lost)))
				useEveryFeature(t, dir, engine, func(err error) { t.Helper(); require.NoError(t, err) })
			}
		})
	}
}

func TestFaultsInAnyGuardLeaveNoLockHeldAndLoseNoMessage(t *testing.T) {
	f := fence.Raise()
	defer f.Lower()
	for seed := range uint64(longtest.Size(2, 16)) {
		synctest.Test(t, func(t *testing.T) {
			t.Log("seed", seed)
			dir, random := golden.TempDir(t), rand.New(rand.NewPCG(seed, 0))
			engine := []rocketstore.Engine{rocketstore.HalfTopic, rocketstore.StateTable}[seed%2]
			f.FaultIf(func() bool { return random.IntN(100) == 0 })
			stored := append(useEveryFeature(t, dir, engine, func(error) {}), useEveryFeature(t, dir, engine, func(error) {})...)
			f.FaultIf(nil)
			s, err := rocketstore.Open(dir, fencedOptions(engine))
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close(t.Context())) }()
			time.Sleep(3 * time.Second)
			var served []string
			for _, topic := range []string{"Plain", "Later"} {
				for r, err := range s.Messages(topic, 0, 0) {
					require.NoError(t, err)
					served = append(served, string(r.Body))
				}
			}
			require.Subset(t, served, stored)
		})
	}
}

func TestARecordThatIsCutAnywhereIsAFault(t *testing.T) {
	for _, properties := range []message.Properties{"", "KEYS\x01k\x02TAGS\x01paid\x02"} {
		synctest.Test(t, func(t *testing.T) {
			dir := golden.TempDir(t)
			s, err := rocketstore.Open(dir, fencedOptions(rocketstore.HalfTopic))
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Abandon()) }()
			put, err := s.Put(t.Context(), &message.Message{Topic: "Plain", Body: []byte("body"), Properties: properties})
			require.NoError(t, err)
			synctest.Wait()
			sound := func(err error) { require.NoError(t, err) }
			readEveryWay(t, s, put, sound)
			segment := filepath.Join(dir, "commitlog", mappedfile.SegmentName(0))
			whole, err := os.ReadFile(segment)
			require.NoError(t, err)
			for size := range slices.Backward(bytes.TrimRight(whole, "\x00")) {
				require.NoError(t, os.Truncate(segment, int64(size)))
				readEveryWay(t, s, put, func(err error) { t.Helper(); require.ErrorIs(t, err, mappedfile.ErrFault, "cut at %d", size) })
				for r, err := range (*assembly.Store)(s).Records(0) {
					require.Error(t, err)
					require.Nil(t, r, "cut at %d", size)
				}
			}
			require.NoError(t, os.WriteFile(segment, whole, 0o600))
			readEveryWay(t, s, put, sound)
		})
	}
}

func TestAReaderDoesNotPassOverACutQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := golden.TempDir(t)
		s, err := rocketstore.Open(dir, fencedOptions(rocketstore.HalfTopic))
		require.NoError(t, err)
		defer func() { require.NoError(t, s.Abandon()) }()
		for range 3 {
			_, err := s.Put(t.Context(), &message.Message{Topic: "Plain", Properties: "TAGS\x01paid\x02"})
			require.NoError(t, err)
		}
		req := rocketstore.GetRequest{Topic: "Plain", Filter: func(code int64) bool { return code != 0 }}
		time.Sleep(time.Second)
		res, err := s.Get(t.Context(), req) // maps the file
		require.NoError(t, err)
		res.Release()
		for size := int64(40); size >= 0; size-- {
			require.NoError(t, os.Truncate(filepath.Join(dir, "consumequeue/Plain/0", mappedfile.SegmentName(0)), size))
			res, err := s.Get(t.Context(), req)
			require.ErrorIs(t, err, mappedfile.ErrFault)
			require.Zero(t, res.Next)
		}
	})
}

type readingChecker struct{}

func (readingChecker) Check(_ context.Context, r rocketstore.CheckRequest) error {
	r.Record.AppendTo(nil)
	return nil
}

func fencedOptions(engine rocketstore.Engine) *rocketstore.Options {
	return &rocketstore.Options{
		SegmentSize: 1 << 14, QueueSegmentSize: 2000, IndexSlots: 10, IndexEntries: 20, StateSegmentSize: 240, RedoSegmentSize: 200,
		Transactions: engine, Checks: rocketstore.Checks{Checker: readingChecker{}, Every: time.Second, MinAge: time.Millisecond},
		Compaction: rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 4600},
	}
}

// useEveryFeature opens a store, uses and abandons it. It passes each error to check, and returns the bodies that the
// topics Plain and Later have accepted.
func useEveryFeature(t *testing.T, dir string, engine rocketstore.Engine, check func(error)) (stored []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	s, err := rocketstore.Open(dir, fencedOptions(engine))
	check(err)
	if err != nil {
		return nil
	}
	defer func() { check(s.Abandon()) }()
	put := func(topic string, properties ...string) rocketstore.PutResult {
		p, err := message.NewProperties(append(properties, "KEYS", "k")...)
		require.NoError(t, err)
		body := fmt.Sprint(time.Now(), properties, strings.Repeat("x", 500))
		res, err := s.Put(ctx, &message.Message{Topic: topic, Body: []byte(body), Properties: p})
		check(err)
		if err == nil && (topic == "Plain" || topic == "Later") {
			stored = append(stored, body)
		}
		synctest.Wait() // no guard of the background hides the next touch
		return res
	}
	check(s.SetCompacted("Prices"))
	check(s.Trim(ctx, "Trimmed", 0, put("Trimmed").QueueOffset+1))
	put("Deleted")
	check(s.DeleteTopic(ctx, "Deleted"))
	put("Later", message.PropertyDelay, "1")
	put("Later", "TIMER_DELAY_SEC", "1")
	check(s.CancelTimer(ctx, put("Cancelled", "TIMER_DELAY_SEC", "9").PhysicalOffset))
	for i := range 3 {
		put("Prices")
		half := put("Paid", message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "P")
		if i > 0 {
			_, err := s.EndTransaction(ctx, rocketstore.TransactionEnd{ProducerGroup: "P", PreparedOffset: half.PhysicalOffset, Number: half.QueueOffset, Commit: i == 1})
			check(err)
		}
	}
	check(s.Compact(ctx, "Prices"))
	_, _, err = s.Last(ctx, "Prices", 0, "k")
	check(err)
	plain := put("Plain")
	readEveryWay(t, s, plain, check)
	check(retryAndFinishJob(ctx, s, strconv.FormatInt(plain.PhysicalOffset, 10)))
	check(s.Checkpoint(ctx))
	time.Sleep(2 * time.Second)
	for _, err := range (*assembly.Store)(s).Records(plain.PhysicalOffset) {
		check(err)
	}
	_, err = s.OffsetAt(ctx, "Plain", 0, plain.StoreTimestamp)
	check(err)
	_, err = s.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1, DryRun: true})
	check(err)
	return stored
}

func retryAndFinishJob(ctx context.Context, s *rocketstore.Store, id string) error {
	q, err := workqueue.Open(s, "Plain", "G", &workqueue.Options{Selector: "KEYS = 'k'"})
	if err != nil {
		return err
	}
	jobs, err := q.Receive(ctx, 1)
	if err == nil {
		err = jobs[0].Retry(ctx, 0)
	}
	if err == nil {
		jobs, err = q.Receive(ctx, 1)
	}
	if err != nil {
		return err
	}
	b := s.NewBatch()
	b.IfNew(id)
	b.SetValue("last", []byte(id))
	jobs[0].AckIn(b)
	_, err = b.Commit(ctx)
	return err
}

// readEveryWay reads a message of the topic Plain, and passes each error to check.
func readEveryWay(t *testing.T, s *rocketstore.Store, put rocketstore.PutResult, check func(error)) {
	for _, trust := range []commitlog.Trust{commitlog.TrustNothing, commitlog.TrustBodies} {
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "Plain", Offset: put.QueueOffset, Trust: trust})
		res.Release()
		check(err)
	}
	_, err := s.Message(t.Context(), "Plain", 0, put.QueueOffset)
	check(err)
	_, err = (*assembly.Store)(s).MessageAt(put.PhysicalOffset)
	check(err)
	_, err = (*assembly.Store)(s).RawAt(put.PhysicalOffset)
	check(err)
	_, _, err = s.Lookup(put.MessageID())
	check(err)
	for _, err := range s.Messages("Plain", 0, put.QueueOffset) {
		check(err)
	}
	for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "Plain", Key: "k"}) {
		check(err)
	}
}
