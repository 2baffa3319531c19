package bucket_test

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
)

// The contract that all buckets share is tested in backup/s3.

func TestALinkDoesNotLeadOutOfADir(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(outside, "a"), nil, 0o600))
	ostest.Symlink(t, outside, filepath.Join(dir, "log"))
	b := bucket.Dir(dir)
	_, err := b.Get(t.Context(), "log/a", 0, -1)
	require.Error(t, err)
	require.Error(t, b.Put(t.Context(), "log/b", nil))
	require.Error(t, b.Delete(t.Context(), "log/a"))
	require.Error(t, maps.Collect(b.List(t.Context(), ""))[bucket.Object{}])
	require.FileExists(t, filepath.Join(outside, "a"))
	require.NoFileExists(t, filepath.Join(outside, "b"))
}

func TestWritersOfOneNameNeverShowAPart(t *testing.T) {
	dir, data := filepath.Join(t.TempDir(), "new"), bytes.Repeat([]byte("x"), 1<<18)
	errs := make(chan error, 4)
	for range cap(errs) {
		go func() { errs <- bucket.Dir(dir).Put(t.Context(), "log/a", data) }()
	}
	for range cap(errs) {
		require.NoError(t, <-errs)
		require.Equal(t, map[bucket.Object]error{{Name: "log/a", Size: 1 << 18}: nil}, maps.Collect(bucket.Dir(dir).List(t.Context(), "")))
	}
}

func TestTheFileOfAKilledPutIsHiddenAndLaterRemoved(t *testing.T) {
	dir := t.TempDir()
	old, young := filepath.Join(dir, ".partial", "old"), filepath.Join(dir, ".partial", "young")
	require.NoError(t, os.Mkdir(filepath.Dir(old), 0o700))
	require.NoError(t, os.WriteFile(old, nil, 0o600))
	require.NoError(t, os.WriteFile(young, nil, 0o600))
	require.NoError(t, os.Chtimes(old, time.Time{}, time.Unix(1, 0)))
	require.Empty(t, maps.Collect(bucket.Dir(dir).List(t.Context(), "")))
	require.NoError(t, bucket.Dir(dir).Put(t.Context(), "a", nil))
	require.NoFileExists(t, old)
	require.FileExists(t, young)
}

func TestADirThatDisappearsIsNotEmpty(t *testing.T) {
	dir := t.TempDir()
	b := bucket.Dir(dir)
	require.NoError(t, b.Put(t.Context(), "a", nil))
	require.NoError(t, os.RemoveAll(dir))
	require.ErrorContains(t, b.Put(t.Context(), "b", nil), "mounted")
	require.ErrorContains(t, maps.Collect(b.List(t.Context(), ""))[bucket.Object{}], "mounted")
}

func TestPatientRepeatsWhatHangsOrFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := buckettest.New()
		m.SetHook(func(ctx context.Context, _ buckettest.Op, _ string) error {
			switch m.Counts().Requests() % 3 {
			case 1:
				<-ctx.Done()
			case 2:
				return buckettest.ErrLostAnswer
			}
			return ctx.Err()
		})
		b := bucket.Patient(m)
		for _, name := range []string{"a", "b", "c"} {
			require.NoError(t, b.Put(t.Context(), name, []byte("x")))
		}
		require.NoError(t, b.Delete(t.Context(), "c"))
		var names []string
		for o, err := range b.List(t.Context(), "") {
			require.NoError(t, err)
			names = append(names, o.Name)
		}
		require.ElementsMatch(t, []string{"a", "b"}, names)
	})
}

func TestPatientGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := buckettest.New()
		b := bucket.Patient(bucket.Patient(m))
		m.SetHook(func(ctx context.Context, _ buckettest.Op, _ string) error { <-ctx.Done(); return ctx.Err() })
		require.EqualError(t, b.Put(t.Context(), "a", nil), "put a: no answer within 30s (tried 4 times)")
		m.SetHook(func(context.Context, buckettest.Op, string) error { return buckettest.ErrRefused })
		require.ErrorIs(t, b.Delete(t.Context(), "a"), buckettest.ErrRefused)
		require.Equal(t, buckettest.Counts{Puts: 1, Gets: bucket.Attempts - 1, Deletes: 1}, m.Counts())
	})
}

func TestPersistentWaitsOutAnOutageAndSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, back := buckettest.New(), time.Now().Add(4*time.Minute)
		require.NoError(t, m.Put(t.Context(), "a", []byte("x")))
		m.SetHook(func(context.Context, buckettest.Op, string) error {
			if time.Now().Before(back) {
				return buckettest.ErrLostAnswer
			}
			return nil
		})
		var told []string
		b := bucket.Persistent(m, func(text string) { told = append(told, text) })
		require.ErrorContains(t, bucket.Patient(b).Put(t.Context(), "b", nil), "tried 4 times")
		require.Empty(t, told)
		got, err := bucket.Persistent(b, nil).Get(t.Context(), "a", 0, -1)
		require.NoError(t, err)
		require.Equal(t, "x", string(got))
		require.Equal(t, "get a: the test lost the answer; trying again in 100ms, and for up to 5m0s", told[0])
		require.Less(t, len(told), m.Counts().Gets-1)
	})
}

func TestPersistentWaitsOnlyOnceForABucketThatStaysAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := buckettest.New()
		b := bucket.Persistent(m, nil)
		for range 2 {
			m.SetHook(func(context.Context, buckettest.Op, string) error { return buckettest.ErrLostAnswer })
			require.ErrorContains(t, b.Delete(t.Context(), "a"), " times in 5m0s)")
			m.Reset()
			require.ErrorIs(t, b.Delete(t.Context(), "b"), buckettest.ErrLostAnswer)
			require.Equal(t, 1, m.Counts().Deletes)
			m.SetHook(nil)
			require.NoError(t, b.Delete(t.Context(), "c"))
		}
	})
}

func TestPersistentStopsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := buckettest.New()
		m.SetHook(func(context.Context, buckettest.Op, string) error { return &bucket.BusyError{RetryAfter: time.Hour} })
		ctx, cancel := context.WithCancel(t.Context())
		require.ErrorIs(t, bucket.Persistent(m, func(string) { cancel() }).Delete(ctx, "a"), context.Canceled)
		require.Equal(t, 1, m.Counts().Deletes)
	})
}
