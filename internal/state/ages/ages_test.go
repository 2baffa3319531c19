package ages_test

import (
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

const (
	day    = 24 * 3_600_000
	year   = 365 * day
	now    = 1_800_000_000_000
	absent = -1 // a position without a record
)

// log is a list of store times.
type log []int64

func (l log) series(from, to int64) (at, time int64, err error) {
	for at = from; at < to; at++ {
		if l[at] != absent {
			return at, l[at], nil
		}
	}
	return to, 0, nil
}

func (l log) Bounds() (start, end int64) { return 0, int64(len(l)) }

func (l log) Believed(c ages.Clock, from, to int64) (at, time int64) {
	at, time, _ = c.Next(l.series, from, to)
	return at, time
}

// counted is the plain model: the time that counts for each position.
func (l log) counted() log {
	times, next := slices.Clone(l), int64(now)
	for i, t := range slices.Backward(l) {
		if t > 10*year+2*day && t <= now+60_000 {
			next = t
		}
		if t != absent {
			times[i] = next
		}
	}
	return times
}

func (l log) firstSince(time int64) int64 {
	return int64(slices.IndexFunc(append(slices.Clip(l), math.MaxInt64), func(t int64) bool { return t != absent && t >= time }))
}

// draw returns a log of the last hundred days, with absent records and with some runs from a wrong clock.
func draw(rng *rand.Rand, n, runs int) log {
	l := make(log, n)
	for i := range l {
		l[i] = now - rng.Int64N(100*day)
	}
	slices.Sort(l)
	for range runs {
		from, skew := rng.IntN(n), []int64{-year, year, -2 * day, 2 * day, 101*day - now}[rng.IntN(5)]
		for i := range min(n-from, 1+rng.IntN(1+n>>rng.IntN(12))) {
			l[from+i] = max(0, l[from+i]+skew)
		}
	}
	for range n / 10 {
		l[rng.IntN(n)] = absent
	}
	return l
}

func TestAShortLogIsJudgedLikeThePlainModel(t *testing.T) {
	for seed := range uint64(longtest.Size(300, 100_000)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l, age, clock := draw(rng, 1+rng.IntN(100), rng.IntN(6)), rng.Int64N(120*day), ages.At(now)
		_, end := l.Bounds()
		want := l.counted()
		got, err := ages.Younger(age, now).First(clock.Believed(l.series, end), 0, end)
		require.NoError(t, err)
		require.Equal(t, want.firstSince(now-age+1), got, "seed %d", seed)
		got, err = ages.Stamped(now-age).First(l.series, 0, end)
		require.NoError(t, err)
		require.Equal(t, l.firstSince(now-age), got, "seed %d", seed)

		var later ages.Later
		for _, at := range rng.Perm(len(l)) {
			if l[at] != absent && !clock.Believes(l[at]) {
				require.Equal(t, want[at], later.StoredBy(clock, l, int64(at)), "seed %d", seed)
			}
		}
		sum := clock.NewSummary()
		for at, time := range l[:rng.IntN(len(l))+1] {
			if time != absent {
				sum.Add(time)
				require.Equal(t, slices.Max(want[:at+1]), sum.Time(func() int64 { return want[at] }), "seed %d", seed)
			}
		}
	}
}

func TestSamplesOfALongLogFindWhatThePlainModelFinds(t *testing.T) {
	for seed := range uint64(longtest.Size(15, 1000)) {
		rng := rand.New(rand.NewPCG(seed, 1))
		l, age := draw(rng, 20_000, rng.IntN(5)).counted(), rng.Int64N(100*day)
		got, err := ages.Younger(age, now).First(l.series, 0, 20_000)
		require.NoError(t, err)
		want := l.firstSince(now - age + 1)
		// A short run from a clock that was ahead may lie between two samples. Its records are old all the same.
		if got != want {
			require.Less(t, want, got, "seed %d", seed)
			require.Less(t, slices.IndexFunc(l[want:], func(t int64) bool { return t != absent && t <= now-age }), 10, "seed %d", seed)
		}
	}
}

func TestOneYoungRecordBetweenWrongOnesIsFound(t *testing.T) {
	const n = 10_000_000
	for _, before := range []int64{now - 40*day, now - 2*year} {
		for _, young := range []int64{1, 1234, n / 2, n - 2} {
			series := func(from, _ int64) (int64, int64, error) {
				switch {
				case from < young:
					return from, before + from, nil
				case from == young:
					return from, now, nil
				}
				return from, now - year + from, nil
			}
			at, err := ages.Younger(30*day, now).First(series, 0, n)
			require.NoError(t, err)
			require.Equal(t, young, at)
			sum := ages.At(now).NewSummary()
			_, err = sum.Sample(series, 0, n)
			require.NoError(t, err)
			require.EqualValues(t, now, sum.Time(nil))
		}
	}
}

func TestASortedLogCostsFewReads(t *testing.T) {
	const n = 1 << 36
	reads := 0
	series := func(from, _ int64) (int64, int64, error) { reads++; return from, now - n + from, nil }
	for _, want := range []int64{0, 1, 999, n / 3, n - 1, n} {
		reads = 0
		at, err := ages.Since(now-n+want, now).First(series, 0, n)
		require.NoError(t, err)
		require.Equal(t, want, at)
		require.Less(t, reads, 32+4*36)
	}
	reads = 0
	at, err := ages.Younger(2*n, now).First(series, 0, n)
	require.NoError(t, err)
	require.Equal(t, [2]int64{0, 1}, [2]int64{at, int64(reads)})
}

func TestRecordsWithoutALaterOneAgeFromWhenTheyWereFirstSeen(t *testing.T) {
	l := log{now - day, now + year, now + year}
	var later ages.Later
	require.EqualValues(t, now, later.StoredBy(ages.At(now), l, 2))
	require.EqualValues(t, now, later.StoredBy(ages.At(now+day), l, 1))
	require.EqualValues(t, day, later.StoredBy(ages.At(day), l, 1), "the clock is in 1970")
	require.EqualValues(t, now+day, later.StoredBy(ages.At(now+day), l, 1), "it is right again")
}

func TestASummaryEndsWhenTheClockBelievesOtherRecords(t *testing.T) {
	sum := ages.At(now).NewSummary()
	sum.Add(now - day)
	sum.Add(now + year)
	for time, want := range map[int64]bool{now: true, now + day: true, now + year: false, now - 2*day: false, day: false} {
		require.Equal(t, want, sum.HoldsAt(ages.At(time)), time)
	}
}

func TestPartsAreLeftOutOnlyIfNoClockWasWrong(t *testing.T) {
	for _, tt := range []struct {
		firsts []int64
		want   [2]int
	}{
		{[]int64{now - 9*day, now - 7*day, 0, now - 3*day, now - day}, [2]int{1, 4}},
		{[]int64{now - 9*day, now - 7*day, now - year, now - day}, [2]int{0, 4}},
		{[]int64{day, 2 * day, now - day}, [2]int{0, 3}},
		{[]int64{now - 9*day, now - 7*day, now + year}, [2]int{0, 3}},
	} {
		from, to := ages.At(now).Parts(tt.firsts, now-4*day, now-2*day)
		require.Equal(t, tt.want, [2]int{from, to})
	}
}

func TestAnErrorEndsASearch(t *testing.T) {
	for good := range 20 {
		_, err := ages.Since(500, now).First(func(from, _ int64) (int64, int64, error) {
			good--
			if good == -1 {
				return 0, 0, io.ErrUnexpectedEOF
			}
			return from, from, nil
		}, 0, 1000)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	}
}
