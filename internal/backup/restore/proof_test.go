package restore_test

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

// failing returns the site with a copy of its bucket, in which the reads of some objects fail.
func (s *site) failing(err error, names ...string) *site {
	c := s.cloned()
	c.bucket.SetHook(func(ctx context.Context, op buckettest.Op, name string) error {
		if op == buckettest.List && errors.Is(err, bucket.ErrFrozen) {
			for _, name := range names {
				bucket.NoteFrozen(ctx, name)
			}
		}
		if op == buckettest.Get && slices.Contains(names, name) {
			return err
		}
		return nil
	})
	return c
}

// objects returns the names of all packs, states and files.
func (s *site) objects() []string {
	return slices.DeleteFunc(s.bucket.Names(""), bucket.IsClaim)
}

// keyed returns the site with one key for each digit.
func (s *site) keyed(digits string) *site {
	var file []byte
	for _, digit := range digits {
		file = append(file, strings.Repeat(string(digit), 64)+"\n"...)
	}
	keys, err := backup.ParseKeys(file)
	require.NoError(s.t, err)
	c := *s
	c.backup = backups.New(s.bucket, &backup.Options{Keys: keys})
	return &c
}

// requireUnchecked requires that Verify names no problem, and returns what it could not check.
func (s *site) requireUnchecked(cause error) []string {
	s.t.Helper()
	v, err := s.backup.Verify(s.ctx, history.VerifyOptions{})
	require.ErrorIs(s.t, err, cause)
	require.NotErrorIs(s.t, err, fs.ErrNotExist)
	require.Empty(s.t, v.Problems)
	require.Empty(s.t, v.Warnings)
	return v.Unchecked
}

func TestAnObjectThatCannotBeReadIsNotLost(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("ab")
		s.addLargeFile("a")
		s.upload()
		s.put(long[:20])
		s.upload()
		for _, cause := range []error{buckettest.ErrRefused, bucket.ErrFrozen, fs.ErrInvalid} {
			for _, name := range s.objects() {
				unchecked := s.failing(cause, name).requireUnchecked(cause)
				require.Len(t, unchecked, 1)
				require.Contains(t, unchecked[0], name)
			}
			require.Len(t, s.failing(cause, s.objects()...).requireUnchecked(cause), len(s.objects()))
		}
		_, err := s.failing(buckettest.ErrRefused, s.objects()...).backup.Histories(s.ctx)
		require.ErrorIs(t, err, fs.ErrPermission)
		require.NotContains(t, s.failing(buckettest.ErrRefused, s.bucket.Names("log/")...).refusal(backup.Point{}).Error(), "--since")
	})
}

func TestVerifyGoesOnAfterOneFailingObjectButNotInAnOutage(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long + long)
		s.upload()
		packs, outage := s.bucket.Names("log/"), errors.New("no answer")
		v, err := s.damaged(packs[2]).failing(outage, packs[0]).backup.Verify(s.ctx, history.VerifyOptions{})
		require.ErrorIs(t, err, outage)
		require.Contains(t, v.Unchecked[0], packs[0])
		require.Contains(t, v.Problems[0], packs[2])
		require.Len(t, s.failing(outage, packs...).requireUnchecked(outage), 2)
	})
}

// cutting loses the last byte of each answer.
type cutting struct{ backup.Bucket }

func (c cutting) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	b, err := c.Bucket.Get(ctx, name, at, n)
	return b[:max(len(b)-1, 0)], err
}

func TestAnAnswerThatIsCutShortProvesNothing(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("a")
		s.upload()
		v, err := backups.New(cutting{s.bucket}, nil).Verify(s.ctx, history.VerifyOptions{})
		require.Error(t, err)
		require.Empty(t, v.Problems)
	})
}

func TestFrozenObjectsAreNamedAndBlockOnlyWhatNeedsThem(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("ab")
		s.upload()
		s.put(long)
		s.upload()
		old := slices.Concat(s.bucket.Names("log/")[:2], s.bucket.Names("state/"))
		s.expire()
		s.upload()
		frozen := s.failing(bucket.ErrFrozen, old...)
		h := frozen.histories()[0]
		require.Equal(t, old, h.Frozen)
		require.Equal(t, s.histories()[0].Ranges, h.Ranges)
		require.Equal(t, s.letters(), frozen.restore(backup.Point{}).letters())
		require.ErrorIs(t, frozen.refusal(backup.Point{To: segmentSize}), bucket.ErrFrozen)
	})
}

func TestAGuessAboutAForkDeletesNothingAndIsNotSilent(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("ab")
		s.upload()
		s.put(long)
		s.upload()
		s.expire()
		s.upload()
		time.Sleep(time.Hour)
		s = s.failing(buckettest.ErrRefused, s.bucket.Names("log/")[0])
		_, err := backups.New(s.bucket, nil).Prune(s.ctx, time.Minute, history.PruneOptions{})
		require.ErrorIs(t, err, fs.ErrPermission)
		require.Zero(t, s.bucket.Counts().Deletes)
		require.Contains(t, s.restore(backup.Point{}).result.Warnings[0], "could not check")
	})
}

func TestAnUnreadableNewestStateDoesNotBringBackAnAbandonedLog(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put(long[:13])
		s.put(long[13:])
		s.upload()
		s.restore(backup.Point{Until: moment}).upload()
		rewound := s.bucket.Names("state/")[0]
		require.ErrorIs(t, s.failing(buckettest.ErrRefused, rewound).refusal(backup.Point{}), fs.ErrPermission)
	})
}

func TestALostNewerKeyBlocksOnlyTheLaterMoments(t *testing.T) {
	for name, change := range map[string]func(*site){
		"a record":   func(s *site) { s.put("X") },
		"full packs": func(s *site) { s.put(long) },
		"an offset":  func(s *site) { s.consume(1) },
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(t *testing.T, s *site) {
				old := s.keyed("1")
				s.put(long[:12])
				before := old.upload()
				change(s)
				after := s.keyed("12").upload()

				require.Equal(t, long[:12], old.restore(backup.Point{Until: before}).letters())
				h := old.histories()[0]
				require.Empty(t, h.Gaps)
				require.WithinDuration(t, before, time.UnixMilli(h.Ranges[0].Time), time.Second/2)
				require.WithinDuration(t, after, time.UnixMilli(h.Locked[0].Time), time.Second/2)
				require.NotEmpty(t, old.requireUnchecked(pack.ErrKey))
				for _, at := range []backup.Point{{}, {Until: after}, {History: h.ID}, {Since: before}} {
					require.ErrorIs(t, old.refusal(at), pack.ErrKey)
					require.ErrorContains(t, old.refusal(at), "a restore can end")
				}

				s.bucket.Reset()
				_, err := old.backup.Prune(s.ctx, 0, history.PruneOptions{})
				require.ErrorIs(t, err, pack.ErrKey)
				require.Zero(t, s.bucket.Counts().Deletes)
				require.ErrorIs(t, old.backup.Upload(s.ctx, s.dir), pack.ErrKey)
				_, err = s.keyed("3").backup.Histories(s.ctx)
				require.ErrorIs(t, err, pack.ErrKey)
			})
		})
	}
}

func TestALockedPackWithoutAStateIsNotPassedOver(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("a")
		s.keyed("1").upload()
		first := s.put("b")
		s.put("c")
		s.keyed("12").upload()
		old := s.without(s.bucket.Names("state/")[1]).keyed("1")
		require.ErrorIs(t, old.refusal(backup.Point{}), pack.ErrKey)
		require.Contains(t, old.restore(backup.Point{Until: first}).result.Warnings[0], "may lack")
	})
}

func TestALostOlderKeyBlocksOnlyTheMomentsWithItsPacks(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long[:12])
		s.keyed("1").upload()
		s.put(long[12:])
		s.keyed("12").upload()
		newer := s.keyed("2")
		require.ErrorIs(t, newer.refusal(backup.Point{}), pack.ErrKey)
		require.NotEmpty(t, newer.requireUnchecked(pack.ErrKey))
		s.expire()
		s.keyed("12").upload()
		r := newer.restore(backup.Point{})
		require.Equal(t, s.letters(), r.letters())
		require.Empty(t, r.result.Warnings)
		require.EqualValues(t, segmentSize, newer.histories()[0].Locked[0].To)
	})
}

func TestAPackWithAMissingKeyIsNotAGap(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for _, keys := range []string{"1", "12", "123"} {
			s.put(long[:11])
			s.keyed(keys).upload()
		}
		_, err := s.keyed("123").backup.Prune(s.ctx, 0, history.PruneOptions{})
		require.NoError(t, err)
		s = s.keyed("13")
		require.NotEmpty(t, s.requireUnchecked(pack.ErrKey))
		require.Empty(t, s.histories()[0].Gaps)
		require.Len(t, s.histories()[0].Locked, 1)
		require.ErrorIs(t, s.refusal(backup.Point{}), pack.ErrKey)
	})
}
