package storetest

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// set stores pairs of keys and values in one batch. The value "-" deletes its key.
func (s *batcher) set(pairs ...string) {
	b := s.NewBatch()
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] == "-" {
			b.DeleteValue(pair[0])
		} else {
			b.SetValue(pair[0], []byte(pair[1]))
		}
	}
	require.NoError(s.t, s.try(b))
}

func (s *batcher) requireValues(prefix, want string) {
	s.t.Helper()
	values, err := s.Values(s.t.Context(), prefix)
	require.NoError(s.t, err)
	require.Equal(s.t, "map["+want+"]", fmt.Sprintf("%s", values))
}

func (s *batcher) overwrite(name string, at int64, text string) {
	f, err := s.disk.OpenFile(name, os.O_RDWR, 0)
	require.NoError(s.t, err)
	_, err = f.WriteAt([]byte(text), at)
	require.NoError(s.t, errors.Join(err, f.Close()))
}

func TestValuesOutliveCrashesRebuildsAndRetention(t *testing.T) {
	inEveryMode(t, func(t *testing.T, s alarms) {
		s.set("a/1", "old", "a/2", "", "b", "gone", "\x00\xff", "\x01\x02")
		s.set("a/1", "-", "a/1", "new", "b", "-", "never", "-")
		refused := s.NewBatch()
		refused.SetValue("b", nil)
		refused.IfEnd("T", 0, 7)
		require.ErrorIs(t, s.try(refused), rocketstore.ErrConflict)
		check := func() {
			s.requireValues("", "\x00\xff:\x01\x02 a/1:new a/2:")
			s.requireValues("a/", "a/1:new a/2:")
			for key, want := range map[string]bool{"a/2": true, "b": false} {
				_, ok, err := s.Value(t.Context(), key)
				require.NoError(t, err)
				require.Equal(t, want, ok, key)
			}
		}
		s.eachOpening(check)
		for range 2 {
			s.fill("T", 0, 30)
			require.NoError(t, s.Sync())
			s.expireAll()
			s.eachOpening(check)
		}
	})
}

func TestCutReturnsToAValueWhoseRecordIsDeleted(t *testing.T) {
	for name, expire := range map[string]func(alarms){
		"by the store": alarms.expireAll,
		"by another program": func(s alarms) {
			s.fill("T", 0, 30)
			s.offline(func() { s.removeAll("commitlog/" + mappedfile.SegmentName(0)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBatcher(t)
			s.set("a", "1", "b", "1")
			expire(alarms{s})
			_, end := s.Bounds()
			s.set("a", "2", "b", "-", "c", "2")
			require.NoError(t, s.Checkpoint(t.Context()))
			require.NoError(t, s.Truncate(t.Context(), end))
			s.set("d", "3")
			s.eachOpening(func() { s.requireValues("", "a:1 b:1 d:3") })
		})
	}
}

func TestRollNeverRestoresAnOlderValue(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		var writers sync.WaitGroup
		for _, prefix := range []string{"a", "b", "c"} {
			writers.Go(func() {
				for i := range 300 {
					key := prefix + strconv.Itoa(i%10)
					if i >= 10 {
						s.requireValues(key, key+":"+strconv.Itoa(i-10))
					}
					s.set(key, strconv.Itoa(i))
					s.fill("T", 0, 1)
				}
			})
		}
		writers.Wait()
		require.Positive(t, s.logStart())
	}, func(o *rocketstore.Options) { o.Retention = rocketstore.Retention{MaxBytes: 1} })
}

func TestValuesAreNotRolledWithoutEnd(t *testing.T) {
	for _, maxBytes := range []int64{0, 1} {
		withAlarms(t, func(t *testing.T, s alarms) {
			for i := range 50 {
				s.set(strconv.Itoa(i), strings.Repeat("x", 1000))
			}
			s.fill("T", 0, 1)
			s.trim("T", 0, 1)
			pass(10 * time.Minute)
			_, end := s.Bounds()
			require.Less(t, end, int64(5*60_000))
		}, func(o *rocketstore.Options) { o.Retention = rocketstore.Retention{MaxBytes: maxBytes} })
	}
}

func TestValuesHaveLimits(t *testing.T) {
	longtest.Only(t)
	s := newBatcher(t, func(o *rocketstore.Options) { o.SegmentSize = 4 << 20 })
	try := func(key string, size int) error {
		b := s.NewBatch()
		b.SetValue(key, make([]byte, size))
		return s.try(b)
	}
	require.ErrorContains(t, try("", 0), "want 1 to 1024")
	require.ErrorContains(t, try(strings.Repeat("k", 1025), 0), "want 1 to 1024")
	require.ErrorContains(t, try("k", 256<<10+1), "262144")
	for i := range 255 {
		require.NoError(t, try(strconv.Itoa(i), 256<<10))
	}
	require.ErrorContains(t, try("more", 256<<10), "67108864")
	require.NoError(t, try("0", 256<<10))
	s.set("0", "-")
	require.NoError(t, try("more", 256<<10))
	require.NoError(t, s.Abandon())
}

func TestDamageInTheCatalogIsReported(t *testing.T) {
	s := newBatcher(t)
	s.set("a", "1")
	alarms{s}.expireAll()
	s.set("b", "the last bytes")
	_, end := s.Bounds()
	s.fill("T", 0, 60)
	s.offline(func() { s.overwrite(catalog.CacheFile, 3, "junk") })
	s.requireValues("", "a:1 b:the last bytes")

	s.offline(func() {
		s.removeAll(catalog.CacheFile)
		s.overwrite("commitlog/"+mappedfile.SegmentName(end-end%s.opts.SegmentSize), end%s.opts.SegmentSize-25, "?")
	})
	require.Contains(t, fmt.Sprint(s.Report().Warnings), "values may be out of date")
	s.requireValues("", "a:1")

	require.NoError(t, s.Close(t.Context()))
	s.overwrite(catalog.BaseFile, 3, "junk")
	_, err := rocketstore.Open("", s.opts)
	require.ErrorIs(t, err, rocketstore.ErrCorrupt)
	require.ErrorContains(t, err, catalog.BaseFile)
}
