package contexts_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const segmentSize = 16 << 10

var silent = slog.New(slog.DiscardHandler)

// smallStore returns the options of a store with small files.
func smallStore() rocketstore.Options {
	return rocketstore.Options{
		SegmentSize: segmentSize, QueueSegmentSize: 2000, IndexSlots: 10, IndexEntries: 100, StateSegmentSize: 2400, RedoSegmentSize: 2000,
		Logger: silent,
	}
}

// shop is an idle store in memory. Its topic T begins with the messages a, b and c, which have the key k.
type shop struct {
	*rocketstore.Store
	t    *testing.T
	opts rocketstore.Options
	dir  string
}

// inShop is the subject of a row that needs a shop. The clock is simulated.
func inShop(prepare func(*shop) trial, changes ...func(*shop)) subject {
	return func(t *testing.T, check func(*testing.T, trial)) {
		synctest.Test(t, func(t *testing.T) {
			s := openShop(t, changes...)
			for _, body := range []string{"a", "b", "c"} {
				s.put(newMessage("T", body))
			}
			tr := prepare(s)
			synctest.Wait()
			check(t, tr)
		})
	}
}

// openShop returns a shop without messages.
func openShop(t *testing.T, changes ...func(*shop)) *shop {
	s := &shop{t: t, opts: smallStore()}
	s.opts.FS = memfs.New()
	for _, change := range changes {
		change(s)
	}
	s.open()
	t.Cleanup(s.close)
	return s
}

func syncEachPut(s *shop) { s.opts.FS = faultfs.AsDisk(s.opts.FS) }
func holdDelayed(s *shop) { s.opts.HoldDelayed = true }

func (s *shop) must(err error) {
	s.t.Helper()
	require.NoError(s.t, err)
}

func (s *shop) open() {
	store, err := rocketstore.Open(s.dir, &s.opts)
	s.must(err)
	s.Store = store
}

func (s *shop) close() { s.must(s.Close(context.Background())) }

// restart stops the store cleanly, unless it is closed already, and opens it again.
func (s *shop) restart() {
	s.close()
	s.open()
	require.False(s.t, s.Report().Unclean)
}

func newMessage(topic, body string) *message.Message {
	return &message.Message{Topic: topic, Body: []byte(body), Properties: "KEYS\x01k\x02"}
}

func (s *shop) put(m *message.Message) rocketstore.PutResult {
	res, err := s.Put(s.t.Context(), m)
	s.must(err)
	synctest.Wait()
	return res
}

// fillSegments makes the log three segments long.
func (s *shop) fillSegments() {
	for range 3 {
		s.put(newMessage("Filler", strings.Repeat("x", segmentSize*2/3)))
	}
}

func (s *shop) end() int64 {
	_, end := s.Bounds()
	return end
}

// bodies returns the messages in queue 0 of a topic, separated by spaces.
func bodies(t *testing.T, s *rocketstore.Store, topic string) string {
	var all []string
	for r, err := range s.Messages(topic, 0, rocketstore.FromOldest) {
		require.NoError(t, err)
		all = append(all, string(r.Body))
	}
	return strings.Join(all, " ")
}

// has returns the effect that a topic has exactly these messages.
func (s *shop) has(topic, want string) func() bool {
	return func() bool {
		synctest.Wait()
		return bodies(s.t, s.Store, topic) == want
	}
}

// prepareTransaction puts the prepared message d into T.
func (s *shop) prepareTransaction() rocketstore.PutResult {
	m := newMessage("T", "d")
	properties, err := message.NewProperties(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "p")
	s.must(err)
	m.Properties = properties
	return s.put(m)
}

// openJobs opens the work queue of group g in topic T.
func (s *shop) openJobs() *workqueue.Queue {
	q, err := workqueue.Open(s.Store, "T", "g", nil)
	s.must(err)
	return q
}

// takeJob receives the job a.
func (s *shop) takeJob() (*workqueue.Queue, *workqueue.Job) {
	q := s.openJobs()
	jobs, err := q.Receive(s.t.Context(), 1)
	s.must(err)
	return q, jobs[0]
}

// jobsAfterRestart returns the effect that exactly these jobs are due after a restart and a pause.
func (s *shop) jobsAfterRestart(pause time.Duration, want string) func() bool {
	return func() bool {
		s.restart()
		time.Sleep(pause)
		q := s.openJobs()
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		var got []string
		for job, err := range q.Jobs(ctx) {
			if err == nil {
				got = append(got, string(job.Message.Body))
			}
		}
		slices.Sort(got)
		return strings.Join(got, " ") == want
	}
}

func (s *shop) status() rocketstore.GroupStatus {
	status, err := s.ConsumerGroup("g").Status(s.t.Context(), "T")
	s.must(err)
	return status
}
