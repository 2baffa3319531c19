package consensus

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// lostStore returns the backup of a store with one message, and the end of its log.
func (g *group) lostStore() (*buckettest.Bucket, int64) {
	bucket, o := buckettest.New(), g.opts[0].Store
	o.Backup = backup.New(bucket, nil)
	s, err := rocketstore.Open(golden.TempDir(g), &o)
	require.NoError(g, err)
	_, err = s.Put(g.Context(), &message.Message{Topic: "Old", Body: []byte("old")})
	require.NoError(g, err)
	require.NoError(g, o.Backup.(*backup.Backup).Flush(g.Context()))
	_, end := s.Bounds()
	require.NoError(g, s.Close(g.Context()))
	return bucket, end
}

func (g *group) restoreFrom(bucket *buckettest.Bucket, which ...int) {
	for _, i := range which {
		g.opts[i].Store.Backup = backup.New(bucket, &backup.Options{RestoreIfEmpty: true, Interval: time.Hour})
	}
}

func (g *group) awaitLog(end int64) {
	g.Helper()
	for _, m := range g.members {
		g.await("the restored log", func() bool {
			require.NoError(g, m.Err())
			return m.Status().LogEnd >= end && m.Status().Voter
		})
	}
}

func TestOnlyTheFounderRestores(t *testing.T) {
	g := newGroup(t)
	bucket, end := g.lostStore()
	g.restoreFrom(bucket, 0)
	var fetched atomic.Bool
	watched := bucket.Clone()
	watched.SetHook(func(_ context.Context, op buckettest.Op, _ string) error {
		if op == buckettest.Get && !IsMember(g.opts[1].Dir) && !IsMember(g.opts[2].Dir) {
			fetched.Store(true)
		}
		return nil
	})
	g.restoreFrom(watched, 1, 2)
	for _, o := range g.opts[1:] { // an earlier start has left these
		o := *o
		o.Store.Backup, o.Store.Dialect = nil, "3.1"
		s, err := rocketstore.Open(o.Dir, &o.Store)
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
	}
	g.start(0, 1, 2)
	g.awaitLog(end)
	require.False(t, fetched.Load())
}

func TestAMemberWhoseGroupHasALogNeedsNoBucket(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 3)
	end, i := g.members[g.leader()].Status().LogEnd, (g.leader()+1)%3
	g.kill(i)
	g.opts[i].Dir = golden.TempDir(t)
	require.NoError(t, os.WriteFile(filepath.Join(g.opts[i].Dir, layout.Restore), nil, 0o600))
	bucket := buckettest.New()
	bucket.SetHook(func(context.Context, buckettest.Op, string) error { return buckettest.ErrRefused })
	g.restoreFrom(bucket, i)
	g.start(i)
	g.awaitLog(end)
}

func TestAnEmptyGroupIsNotFoundedBesideABackup(t *testing.T) {
	g := newGroup(t)
	bucket, _ := g.lostStore()
	g.opts[0].Store.Backup = backup.New(bucket, nil)
	g.start(0, 1, 2)
	require.ErrorIs(t, g.failure(0), backup.ErrOtherStore)
}

func TestAGroupWithoutARecordStartsAgainFromItsBackup(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	bucket, end := g.lostStore()
	g.kill(0, 1, 2)
	g.restoreFrom(bucket, 0, 1, 2)
	g.start(0, 1, 2)
	g.awaitLog(end)
}

func TestAMemberWithoutARecordKeepsItsVoteIfItsGroupHasOne(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	bucket, _ := g.lostStore()
	id := g.members[2].Status().ID
	g.kill(2)
	g.put("T", 3)
	g.kill(1)
	g.restoreFrom(bucket, 2)
	g.start(2)
	g.put("T", 3)
	require.Equal(t, id, g.members[2].Status().ID)
}

func TestTheLeaderOfAnEmptyGroupDoesNotServeBesideABackup(t *testing.T) {
	longtest.Only(t)
	g := newGroup(t)
	full, _ := g.lostStore()
	bucket := buckettest.New()
	g.restoreFrom(bucket, 0, 1, 2)
	g.start(0, 1, 2)
	for _, m := range g.members { // a member that has not heard of the last vote would need the old leader for an election
		g.await("all votes", func() bool {
			return m.raft.Load() != nil && !slices.ContainsFunc(m.Status().Peers, func(p Peer) bool { return !p.Voter })
		})
	}
	leader := g.leader()
	for _, name := range full.Names("") {
		require.NoError(t, bucket.Put(t.Context(), name, []byte("only the name counts")))
	}
	g.kill(leader)
	var err error
	g.await("a refusal", func() bool {
		err = cmp.Or(g.members[(leader+1)%3].Err(), g.members[(leader+2)%3].Err())
		return err != nil
	})
	require.ErrorContains(t, err, "start them again with --restore-if-empty")
}
