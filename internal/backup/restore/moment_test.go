package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestATimeChoosesTheHistoryThatWasLiveThen(t *testing.T) {
	for _, start := range []string{"a", long[:15]} {
		withSite(t, func(t *testing.T, s *site) {
			want := map[time.Time]string{}
			note := func(s *site) time.Time {
				want[time.Now()] = s.letters()
				return time.Now()
			}
			s.put(start)
			s.upload()
			early := note(s)
			for _, letters := range []string{"b", "c", long[:12]} {
				s.put(letters)
				note(s)
				s.upload()
				note(s)
				time.Sleep(time.Minute)
				s = s.restore(backup.Point{Until: early})
			}
			s.upload() // it has gone back, and has no new record
			note(s)
			time.Sleep(time.Second)
			s.consume(1)
			s.upload()
			require.Len(t, s.histories(), 4)
			for moment, letters := range want {
				require.Equal(t, letters, s.restore(backup.Point{Until: moment}).letters(), moment)
			}
		})
	}
}

// forged adds a pack that has no content, and a state at its end, to a bucket.
func forged(t *testing.T, b *buckettest.Bucket, p pack.Name, writer string) {
	t.Helper()
	require.NoError(t, b.Put(t.Context(), p.String(), nil))
	state := saved.State{LogEnd: p.To, SegmentSize: 1 << 30, Writer: saved.Author{Store: writer, Place: "host of " + writer}}
	name, object, err := (*pack.Keys)(nil).SealState(p.To, p.After, p.Time+1, state.Encode())
	require.NoError(t, err)
	require.NoError(t, b.Put(t.Context(), name.String(), object))
}

func TestAHistoryThatWasLeftFarBehindIsStillChosenForItsTime(t *testing.T) {
	b := buckettest.New()
	forged(t, b, pack.Name{Kind: pack.Tail, To: 100, Oldest: 10, Time: 20, After: 1}, "old")
	forged(t, b, pack.Name{Kind: pack.Full, To: 100, Oldest: 10, Time: 40, After: 2}, "new")
	forged(t, b, pack.Name{Kind: pack.Full, From: 100, To: 200, Oldest: 50, Time: 60, Before: 2, After: 3}, "new")
	forged(t, b, pack.Name{Kind: pack.Full, From: 200, To: 2 * pack.FullSize, Oldest: 70, Time: 80, Before: 3, After: 4}, "new")
	l, err := history.List(t.Context(), b, nil)
	require.NoError(t, err)
	for moment, end := range map[int64]int64{25: 100, 65: 2 * pack.FullSize} {
		h, err := l.ChooseAt(t.Context(), "", moment)
		require.NoError(t, err)
		require.Equal(t, end, history.SpanOf(h.Packs).To)
	}
}

func TestATimeIsAmbiguousOnlyWhileTwoStoresWrite(t *testing.T) {
	b := buckettest.New()
	forged(t, b, pack.Name{Kind: pack.Full, To: 100, Oldest: 10, Time: 10, After: 1}, "prod")
	forged(t, b, pack.Name{Kind: pack.Full, From: 100, To: 200, Oldest: 20, Time: 20, Before: 1, After: 2}, "prod")
	forged(t, b, pack.Name{Kind: pack.Full, From: 100, To: 200, Oldest: 30, Time: 30, Before: 1, After: 3}, "staging")
	forged(t, b, pack.Name{Kind: pack.Full, From: 200, To: 300, Oldest: 40, Time: 40, Before: 2, After: 4}, "prod")
	l, err := history.List(t.Context(), b, nil)
	require.NoError(t, err)
	h, err := l.ChooseAt(t.Context(), "", 25)
	require.NoError(t, err)
	require.EqualValues(t, 300, history.SpanOf(h.Packs).To)
	for _, moment := range []int64{30, 35, history.Latest} {
		_, err := l.ChooseAt(t.Context(), "", moment)
		require.ErrorIs(t, err, backup.ErrAmbiguous)
		require.ErrorContains(t, err, "host of prod")
		require.ErrorContains(t, err, "host of staging")
	}
}

func TestTheWritersOfAHistoryCostFewFetches(t *testing.T) {
	b := buckettest.New()
	for i, writer := range strings.Split(strings.Repeat(",", 100)+strings.Repeat("A,", 300)+"B,B", ",") {
		at := int64(i)
		forged(t, b, pack.Name{Kind: pack.Full, From: at, To: at + 1, Oldest: at, Time: at, Before: pack.Sum(i), After: pack.Sum(i + 1)}, writer)
	}
	all, err := backups.New(b, nil).Histories(t.Context())
	require.NoError(t, err)
	require.Equal(t, []history.Writer{
		{Store: "B", Place: "host of B", Since: 401, Until: 402},
		{Store: "A", Place: "host of A", Since: 101, Until: 400},
		{Since: 1, Until: 100},
	}, all[0].Writers)
	require.Less(t, b.Counts().Gets, 25)
}
