package restore_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestTheOffsetsOfARolledBackStoreStayOutOfTheEarlierHistory(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.consume(1)
		moment := s.upload()
		s.put("d")
		_, mark := s.Bounds()
		s.put("e")
		s.upload()
		earlier := s.histories()[0].ID
		r := s.restore(backup.Point{Until: moment})
		r.consume(3)
		r.upload()
		r.put("XY")
		r.upload()
		require.EqualValues(t, 1, s.restore(backup.Point{History: earlier, To: mark}).consumed())
		require.EqualValues(t, 3, s.restore(backup.Point{To: mark}).consumed())
	})
}

func TestAfterARollbackNoHistoryIsPassedOver(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		early, late := s.put("a"), s.put("b")
		s.upload()
		earlier := s.histories()[0].ID
		r := s.restore(backup.Point{Until: early})
		r.put("X")
		r.upload()
		require.Equal(t, earlier, s.restore(backup.Point{Until: late}).result.History)
		require.Contains(t, strings.Join(s.restore(backup.Point{}).result.Warnings, "\n"), earlier)
		time.Sleep(time.Hour)
		_, err := backups.New(s.bucket, nil).Prune(s.ctx, time.Second, history.PruneOptions{History: earlier})
		require.NoError(t, err)
		require.Equal(t, "aX", s.restore(backup.Point{}).letters(), "an outdated id must not delete the latest upload")
	})
}

func TestVerifyTellsAStoreThatARestoreWouldGiveItsCopy(t *testing.T) {
	for want, differ := range map[string]func(s, c *site){
		"a restore takes":  func(s, _ *site) { s.put("X"); s.upload() },
		"a restore starts": func(_, c *site) { c.expire() },
	} {
		withSite(t, func(t *testing.T, s *site) {
			s.put(long)
			s.upload()
			c := s.restore(backup.Point{})
			differ(s, c)
			c.takeOver()
			problems := func() string {
				v, err := s.backup.Verify(s.ctx, history.VerifyOptions{Store: os.DirFS(s.dir)})
				require.NoError(t, err)
				return strings.Join(v.Problems, "\n")
			}
			require.Contains(t, problems(), want)
			s.takeOver()
			require.Empty(t, problems())
			require.Equal(t, s.letters(), s.restore(backup.Point{}).letters())
		})
	}
}
