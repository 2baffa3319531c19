package forensics_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	reasons "github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// tenOrders is a stopped store whose queue Orders/0 has the messages 0 to 9.
type tenOrders struct {
	*testing.T
	dir      string
	last     int64 // physical offset of message 9
	onDamage recovery.OnDamage
	logLost  bool
}

func (s *tenOrders) options() *rocketstore.Options {
	return &rocketstore.Options{
		SegmentSize: 4096, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 1000,
		Recovery: recovery.Options{OnDamage: s.onDamage, StartAnew: s.logLost}, Logger: slog.New(slog.DiscardHandler),
	}
}

func (s *tenOrders) loseLog() {
	s.remove("commitlog", "consumequeue", "index")
	s.logLost = true
}

func (s *tenOrders) with(f func(*rocketstore.Store)) {
	store, err := rocketstore.Open(s.dir, s.options())
	require.NoError(s, err)
	f(store)
	require.NoError(s, store.Close(s.Context()))
}

func (s *tenOrders) put(store *rocketstore.Store, topic string, n int) (r rocketstore.PutResult) {
	for range n {
		var err error
		r, err = store.Put(s.Context(), &message.Message{Topic: topic, Body: []byte("order")})
		require.NoError(s, err)
	}
	return r
}

func (s *tenOrders) remove(names ...string) {
	for _, name := range names {
		require.NoError(s, os.RemoveAll(filepath.Join(s.dir, name)))
	}
}

func (s *tenOrders) crash() { planted.New(s.T, s.dir).Write("abort", "") }

// zeroFrom clears the log from a physical offset on.
func (s *tenOrders) zeroFrom(offset int64) {
	segment := filepath.Join(s.dir, "commitlog", "00000000000000000000")
	require.NoError(s, os.Truncate(segment, offset))
	require.NoError(s, os.Truncate(segment, 4096))
}

// cut clears the log's end so that opening needs a decision, and takes that decision.
func (s *tenOrders) cut(offset int64) {
	s.zeroFrom(offset)
	s.onDamage = recovery.CutAndKeep
}

func (s *tenOrders) expire() {
	s.with(func(store *rocketstore.Store) {
		end := s.put(store, "Other", 200).PhysicalOffset
		require.NoError(s, store.WaitDispatched(s.Context(), end))
		gone, err := store.Expire(s.Context(), rocketstore.ExpireOptions{MaxBytes: 2 * 4096})
		require.NoError(s, err)
		require.Greater(s, gone.LogStart, s.last)
	})
}

func TestCheckLagPlanAndOpeningAgreeOnAGroupPastTheEnd(t *testing.T) {
	for _, tt := range []struct {
		name              string
		harm              func(*tenOrders)
		offset, end, next int64
		traced            bool // message 0 is still there
	}{
		{"whole", func(*tenOrders) {}, 15, 10, 10, true},
		{"crash", (*tenOrders).crash, 15, 10, 15, true},
		{"far offset after a crash", (*tenOrders).crash, 9_000_000, 10, 10, true},
		{"torn tail", func(s *tenOrders) { s.zeroFrom(s.last + 30); s.crash() }, 15, 10, 15, true},
		{"cut after a clean stop", func(s *tenOrders) { s.cut(s.last) }, 15, 10, 15, true},
		{"cut, and no marker", func(s *tenOrders) { s.cut(s.last + 30); s.remove(layout.Marker) }, 15, 10, 15, true},
		{"whole, and no marker", func(s *tenOrders) { s.remove(layout.Marker) }, 15, 10, 10, true},
		{"whole, and rebuilt", func(s *tenOrders) { s.remove("consumequeue", "index", "checkpoint") }, 15, 10, 10, false},
		{"lost log", (*tenOrders).loseLog, 4, 0, 4, false},
		{"far offset and lost log", (*tenOrders).loseLog, 9_000_000, 0, 0, false},
		{"foreign offsets", func(s *tenOrders) { s.remove("commitlog", "consumequeue", "index", "checkpoint", layout.Marker) }, 5, 0, 0, false},
		{"foreign offsets and a crash", func(s *tenOrders) { s.remove("."); s.with(func(*rocketstore.Store) {}); s.crash() }, 5, 0, 0, false},
		{"expired queue", (*tenOrders).expire, 15, 10, 15, false},
		{"expired queue without files", func(s *tenOrders) { s.expire(); s.remove("consumequeue/Orders", layout.Ends) }, 10, 0, 10, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &tenOrders{T: t, dir: golden.TempDir(t)}
			s.with(func(store *rocketstore.Store) { s.last = s.put(store, "Orders", 10).PhysicalOffset })
			tt.harm(s)
			planted.New(t, s.dir).Write(config.ConsumerOffsetsFile, fmt.Sprintf(`{"offsetTable":{"Orders@g":{0:%d}}}`, tt.offset))
			outcome := fmt.Sprintf("the group goes back to %d", tt.next)
			if tt.next == tt.offset {
				outcome = fmt.Sprintf("the queue continues at %d", tt.next)
			}

			d := open(t, s.dir)
			found := slices.DeleteFunc(check(t, d, checker.Options{}), func(f finding.Finding) bool { return f.Kind != finding.OffsetBeyond })
			require.Len(t, found, 1)
			require.Equal(t, finding.Warning, found[0].Severity)
			require.Regexp(t, fmt.Sprintf("the queue ends at %d; .*%s$", tt.end, outcome), found[0].Text)

			figures, err := stat.Run(t.Context(), d, stat.Options{}, func(finding.Finding) {})
			require.NoError(t, err)
			require.Equal(t, []stat.GroupLag{{Group: "g", Topic: "Orders", Offset: tt.offset, End: tt.next}}, figures.Lags)

			if tt.traced {
				why, err := reasons.Run(t.Context(), d, reasons.Request{Topic: "Orders"}, func(finding.Finding) {})
				require.NoError(t, err)
				require.Regexp(t, outcome+"$", why.Steps[why.Break].Text)
			}

			plan, _, err := rocketstore.Plan(t.Context(), s.dir, s.options())
			require.NoError(t, err)
			s.with(func(store *rocketstore.Store) {
				require.Len(t, pastEnd(store.Report().Warnings), 1)
				require.Equal(t, pastEnd(store.Report().Warnings), pastEnd(plan.Warnings))
				offset, _ := store.ConsumerOffset("Orders", "g", 0)
				require.Equal(t, tt.next, offset)
				require.Equal(t, tt.next, s.put(store, "Orders", 1).QueueOffset)
			})
			require.Zero(t, countKinds(check(t, open(t, s.dir), checker.Options{}))[finding.OffsetBeyond])
		})
	}
}

func pastEnd(all []recovery.Warning) []recovery.Warning {
	return slices.DeleteFunc(slices.Clone(all), func(w recovery.Warning) bool { return w.Kind != kinds.OffsetPastEnd })
}

func TestCheckSeesTheOffsetsThatBatchesHaveSet(t *testing.T) {
	s := &tenOrders{T: t, dir: t.TempDir()}
	store, err := rocketstore.Open(s.dir, s.options())
	require.NoError(t, err)
	s.put(store, "Orders", 10)
	store.SetConsumerOffset("Orders", "g", 0, 15)
	require.NoError(t, store.SaveConsumerOffsets())
	b := store.NewBatch()
	b.SetOffset("Orders", "g", 0, 10)
	_, err = b.Commit(t.Context())
	require.NoError(t, err)
	require.NoError(t, store.Abandon())

	require.Zero(t, countKinds(check(t, open(t, s.dir), checker.Options{}))[finding.OffsetBeyond])
	s.with(func(store *rocketstore.Store) { require.Empty(t, pastEnd(store.Report().Warnings)) })
}
