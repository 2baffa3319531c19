package restore_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/workqueue"
)

// startOf opens a work queue that asks for the end, and returns where it begins.
func (s *site) startOf(group string) int64 {
	q, err := workqueue.Open(s.Store, "Orders", group, &workqueue.Options{FromEnd: true})
	require.NoError(s.t, err)
	at, _ := s.ConsumerOffset("Orders", group, 0)
	require.NoError(s.t, q.Close(s.ctx))
	return at
}

// after closes the store, and opens it again after a time.
func (s *site) after(d time.Duration) *site {
	require.NoError(s.t, s.Close(s.ctx))
	time.Sleep(d)
	return open(s.t, s.dir, s.bucket, nil)
}

// replaced closes the store, and restores it.
func (s *site) replaced(at backup.Point) *site {
	require.NoError(s.t, s.Close(s.ctx))
	return s.restore(at)
}

func TestAWorkQueueThatTheBackupMayLackBeginsAtTheRestoredEnd(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.upload()
		r := s.replaced(backup.Point{}).after(3 * time.Hour) // the window begins with the first record
		r.put("yz")
		require.EqualValues(t, 3, r.startOf("lost"))
		require.EqualValues(t, 5, r.after(time.Hour).startOf("new"))
	})
}

func TestAGroupOfTheNextStateIsAwaitedForAWeek(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.upload()
		moment := s.put("de")
		s.SetConsumerOffset("Orders", "soon", 0, 4)
		s.SetConsumerOffset("Orders", "late", 0, 4)
		s.put("f")
		s.upload()
		r := s.replaced(backup.Point{Until: moment})
		r.put("yz")
		r = r.after(2 * time.Hour)
		require.EqualValues(t, 3, r.startOf("soon"))
		require.EqualValues(t, 7, r.after(7*24*time.Hour).startOf("late"))
	})
}

func TestASecondRestoreStillAwaitsTheGroupsOfTheFirst(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.upload()
		first := s.replaced(backup.Point{})
		first.put("yz")
		first.upload()
		second := first.replaced(backup.Point{})
		require.EqualValues(t, 3, second.startOf("lost"))
		second = second.after(2 * time.Hour)
		second.put("Z")
		second.upload()
		require.EqualValues(t, 6, second.restore(backup.Point{}).startOf("new"))
	})
}

func TestADamagedRecordOfARestoreStopsNoConsumer(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.upload()
		r := s.restore(backup.Point{})
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, layout.Restored), []byte(`{"logEnd": []}`), 0o600))
		r.put("z")
		require.EqualValues(t, 4, r.startOf("new"))
	})
}
