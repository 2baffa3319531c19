package timerindex

import (
	"bytes"
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// log is a Source by topic. A nil record is damaged.
type log map[string][]*commitlog.Record

func (l log) Bounds(topic string, _ int32) (first, end int64) { return 0, int64(len(l[topic])) }

func (l log) Record(topic string, _ int32, at int64) (*commitlog.Record, error) {
	if at < 0 || at >= int64(len(l[topic])) || l[topic][at] == nil {
		return nil, mappedfile.ErrCorrupt
	}
	return l[topic][at], nil
}

func (l log) add(topic string, r *commitlog.Record) int64 {
	r.PhysicalOffset = int64(len(l[names.TimerTopic]) + len(l[names.TimerDoneTopic]))
	l[topic] = append(l[topic], r)
	return int64(len(l[topic]) - 1)
}

func (l log) timer(due int64, more ...string) int64 {
	p, _ := message.NewProperties(append([]string{
		"REAL_TOPIC", "T", "TIMER_DELIVER_MS", strconv.FormatInt(due, 10), PropertyOut, strconv.FormatInt(OutOf(due), 10),
	}, more...)...)
	return l.add(names.TimerTopic, &commitlog.Record{Properties: []byte(p)})
}

func (l log) doneList(n DoneList) {
	l.add(names.TimerDoneTopic, &commitlog.Record{Body: n.AppendTo(nil)})
}

func (l log) read(tb testing.TB, x *Index) *Index {
	_, err := x.CatchUp(tb.Context(), l, Never)
	require.NoError(tb, err)
	return x
}

func (l log) cache(tb testing.TB, x *Index) []byte {
	var b bytes.Buffer
	require.NoError(tb, x.WriteCache(&b, l))
	return b.Bytes()
}

func TestIndexAgreesWithAMapAcrossCachesAndReplays(t *testing.T) {
	l, x, model, random := log{}, New(), map[int64]int64{}, rand.New(rand.NewPCG(1, 2))
	for now := int64(1000); now < 31_000; now += 1000 {
		for range 500 {
			due := now + random.Int64N(1+random.Int64N(9000))
			at := l.timer(due)
			model[at] = due
			if random.IntN(3) == 0 {
				at -= random.Int64N(2000)
				l.doneList(DoneList{Done: []int64{at}})
				delete(model, at)
			}
		}
		l.read(t, x)
		switch random.IntN(5) {
		case 0:
			x = l.read(t, New())
		case 1:
			var err error
			x, err = ReadCache(bytes.NewReader(l.cache(t, x)), l, 0)
			require.NoError(t, err)
		}
		want := slices.Sorted(maps.Keys(model))
		require.Equal(t, want, slices.Collect(x.Waiting(Any).All()))
		want = slices.DeleteFunc(want, func(at int64) bool { return model[at] > now })
		slices.SortStableFunc(want, func(a, b int64) int { return cmp.Compare(model[a], model[b]) })
		got := []int64{}
		for at, ok := x.Take(now); ok; at, ok = x.Take(now) {
			got = append(got, at)
			delete(model, at)
		}
		require.Equal(t, want, got)
		l.doneList(DoneList{Done: got})
	}
}

func TestWhatEndsATimer(t *testing.T) {
	rolled := []string{"UNIQ_KEY", "K", PropertyRolls, "1", PropertyDequeued, "1"}
	for name, tt := range map[string]struct {
		then    func(log)
		waiting []int64
	}{
		"the same key again":           {func(l log) { l.timer(5000, "UNIQ_KEY", "K") }, []int64{0, 1}},
		"two rolls by RocketMQ":        {func(l log) { l.timer(5000, rolled...); l.timer(5000, rolled...) }, []int64{2}},
		"a roll of another body":       {func(l log) { l.timer(5000, rolled...); l[names.TimerTopic][1].BodyCRC = 1 }, []int64{0, 1}},
		"a roll past the recall":       {func(l log) { l.timer(4001, PropertyRecall, "T+K"); l.timer(5000, rolled...) }, nil},
		"a recall of another time":     {func(l log) { l.timer(5001, PropertyRecall, "T+K") }, []int64{0}},
		"a recall of another topic":    {func(l log) { l.timer(5000, PropertyRecall, "U+K") }, []int64{0}},
		"a done list before its timer": {func(l log) { l.doneList(DoneList{Done: []int64{0, 1}}); l.timer(5000) }, []int64{1}},
		"RocketMQ's progress":          {func(l log) { l.timer(5001); l.timer(10); l.doneList(DoneList{Progress: Progress{5000, 2}}) }, []int64{1, 2}},
	} {
		l := log{}
		l.timer(5000, "UNIQ_KEY", "K")
		tt.then(l)
		require.Equal(t, tt.waiting, slices.Collect(l.read(t, New()).Waiting(Any).All()), name)
	}
}

func TestFindRolledSearchesPastDamage(t *testing.T) {
	l := log{}
	for i := range 9 {
		l.timer(5000, PropertyOrigin, strconv.Itoa(10*i)+" 5000")
	}
	x := l.read(t, New())
	l[names.TimerTopic][4] = nil
	for origin, want := range map[int64]int64{0: 0, 30: 3, 35: -1, 50: 5, 80: 8, 90: -1} {
		at, err := x.FindRolled(l, origin)
		require.NoError(t, err)
		require.Equal(t, want, at)
	}
}

func TestCacheIsRefusedIfDamagedOrOfAnotherLog(t *testing.T) {
	l, other := log{}, log{}
	l.timer(5000)
	other.timer(6000)
	cache := l.cache(t, l.read(t, New()))
	for _, src := range []log{other, {}} {
		_, err := ReadCache(bytes.NewReader(cache), src, 0)
		require.ErrorContains(t, err, "does not belong")
	}
	for i := range cache {
		flipped := slices.Clone(cache)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, cache[:i]} {
			_, err := ReadCache(bytes.NewReader(damaged), l, 0)
			require.Error(t, err)
		}
	}
}

func FuzzParsers(f *testing.F) {
	l := log{}
	l.timer(5000, PropertyOrigin, "7 4500", PropertyRolls, "1")
	l.doneList(DoneList{Progress{1, 2}, []int64{9, 3}})
	f.Add(l[names.TimerTopic][0].Properties)
	f.Add(l[names.TimerDoneTopic][0].Body)
	f.Add(l.cache(f, l.read(f, New())))
	f.Fuzz(func(t *testing.T, b []byte) {
		if timer, ok := Parse(&commitlog.Record{Properties: b}); ok {
			require.Greater(t, timer.Due, timer.Out)
			require.Equal(t, timer.Due, newEntry(0, &timer).due())
		}
		var n, again DoneList
		if n.Decode(b) == nil {
			require.NoError(t, again.Decode(n.AppendTo(nil)))
			require.Equal(t, n, again)
		}
		if x, err := ReadCache(bytes.NewReader(b), l, 0); err == nil {
			l.read(t, x)
		}
	})
}

func TestAStreamEndsTheSameTimersAsAnIndex(t *testing.T) {
	l, x := log{}, New()
	for _, key := range []string{"waits", "recalled", "rolled", "rolled past its recall", "delivered", "forwarded early"} {
		l.timer(5000, "UNIQ_KEY", key)
	}
	l.timer(5000, PropertyRecall, "T+recalled")
	l.timer(5000, "UNIQ_KEY", "rolled", PropertyRolls, "1", PropertyDequeued, "1")
	l.timer(5000, PropertyRecall, "T+rolled past its recall")
	l.timer(5000, "UNIQ_KEY", "rolled past its recall", PropertyRolls, "1", PropertyOrigin, "3 5000")
	timers := l[names.TimerTopic]
	copies := []*commitlog.Record{
		{Topic: []byte("T"), Properties: timers[4].Properties, StoreTimestamp: 5000},
		{Topic: []byte("T"), Properties: timers[5].Properties, StoreTimestamp: 1000},
	}
	require.NoError(t, l.read(t, x).EndDelivered(l, slices.Values(copies)))
	require.Equal(t, []int64{0, 5, 7}, slices.Collect(x.Waiting(Any).All()))

	var s Stream
	for _, r := range timers {
		r.Topic = []byte(names.TimerTopic)
	}
	for id, r := range append(slices.Clone(timers), copies...) {
		s.Add(int64(id), r, true)
	}
	require.Equal(t, []int64{1, 2, 3, 4, 9}, slices.Sorted(maps.Keys(s.Finished())))
}
