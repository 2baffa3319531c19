package upload_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

// Each rig fails if a name is put twice.

func TestAnUploaderKeepsTwoClaims(t *testing.T) {
	withRig(t, func(r *rig) {
		r.on(buckettest.Delete, "", refuse)
		r.production()
		time.Sleep(40 * renewal)
		r.stop()
		r.bucket.SetHook(nil)
		r.openWithBackup(nil)
		for range 3 {
			time.Sleep(3*renewal + time.Second)
			require.Len(r, r.bucket.Names("claim"), 2)
		}
	})
}

func TestWithKeysThatCannotDeleteALookStaysShortAndPruningRemovesTheClaims(t *testing.T) {
	withRig(t, func(r *rig) {
		r.on(buckettest.Delete, "", refuse)
		r.production()
		time.Sleep(2 * renewal)
		var longest atomic.Int64
		r.bucket.SetHook(func(ctx context.Context, op buckettest.Op, name string) error {
			if op == buckettest.Delete {
				return refuse(ctx)
			}
			if op == buckettest.List && strings.HasPrefix(name, "claim") {
				longest.Store(max(longest.Load(), int64(len(r.bucket.Names(name)))))
			}
			return nil
		})
		time.Sleep(110 * renewal)
		require.Empty(r, r.warning())
		require.Greater(r, len(r.bucket.Names("claim")), 110)
		require.EqualValues(r, bucket.ClaimsPerBlock-1, longest.Load())

		r.bucket.SetHook(nil)
		newest := r.claim()
		_, err := backups.New(r.bucket, nil).Prune(r.Context(), 0, history.PruneOptions{})
		require.NoError(r, err)
		require.Len(r, r.bucket.Names("claim"), 2)
		require.Equal(r, newest, r.claim())
		r.requireUploadsAtOnce()
	})
}

func TestAnOwnerFindsItsSuccessorBlocksLater(t *testing.T) {
	for _, deletes := range []bool{false, true} {
		withRig(t, func(r *rig) {
			r.on(buckettest.Delete, "", refuse)
			r.production()
			time.Sleep(2*renewal + time.Second)
			r.flush(r.backup)
			for _, name := range r.bucket.Names("claim") {
				if deletes {
					r.bucket.Lose(name)
				}
			}
			for number := int64(4); number <= 200; number++ {
				r.bucket.Plant(bucket.ClaimName(number, 7, number), fmt.Appendf(nil, `{"version":1,"store":"S%d","run":7,"termMs":90000}`, number))
			}
			time.Sleep(renewal)
			require.Contains(r, r.warning(), "S200")
		})
	}
}

func TestTheClaimOfV050IsWatchedAndLeftAlone(t *testing.T) {
	withRig(t, func(r *rig) {
		plant := func(renewal int) {
			r.bucket.Plant(bucket.OldClaim, fmt.Appendf(nil, `{"version":1,"store":"Old","run":7,"renewal":%d,"termMs":90000}`, renewal))
		}
		plant(1)
		r.openWithBackup(nil)
		time.Sleep(renewal)
		plant(2)
		time.Sleep(renewal)
		require.Contains(r, r.warning(), "uploads there")

		next := newRig(r.T, r.bucket)
		next.openWithBackup(nil)
		time.Sleep(3 * term)
		next.requireUploadsAtOnce()
		require.Contains(r, r.bucket.Names(""), bucket.OldClaim)
	})
}

func TestAnObjectWhoseAnswerWasLostIsNotSentAgain(t *testing.T) {
	for _, folder := range []string{"claims/", "tail/", "log/", "state/", "file/"} {
		for _, outage := range []time.Duration{0, 15 * time.Second} {
			withRig(t, func(r *rig) {
				r.production()
				var lostAt atomic.Pointer[time.Time]
				r.bucket.SetHook(func(_ context.Context, op buckettest.Op, name string) error {
					if op == buckettest.Put && strings.HasPrefix(name, folder) && lostAt.CompareAndSwap(nil, new(time.Now())) {
						return buckettest.ErrLostAnswer
					}
					if at := lostAt.Load(); at != nil && time.Since(*at) < outage {
						return errors.New("outage")
					}
					return nil
				})
				r.addLargeFile()
				r.put("T", 100)
				time.Sleep(term)
				require.NotNil(r, lostAt.Load(), folder)
				require.Empty(r, r.warning())
				r.requireRestorable()
			})
		}
	}
}

func TestTheNextRunUsesThePartsOfAStateThatNeverFollowed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 1)
		r.addLargeFile()
		r.on(buckettest.Put, "state/", refuse)
		first := r.beside(0)
		require.Error(r, first.EndSingle(r.Context(), first.Flush(r.Context())))
		parts := r.bucket.Names("file/")
		require.NotEmpty(r, parts)
		r.bucket.SetHook(nil)
		r.flush(r.beside(0)) // the clock stands still
		require.Equal(r, parts, r.bucket.Names("file/"))
		r.requireRestorable()
	})
}

// addLargeFile gives the next state a part of its own.
func (r *rig) addLargeFile() {
	content := make([]byte, 256<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	require.NoError(r, os.WriteFile(filepath.Join(r.dir, "config", "large"), content, 0o600))
}
