package restore_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// churn fills some segments with a topic and deletes it, so that a pass keeps all else that is live.
func (s *site) churn() error {
	if err := s.putJunk(); err != nil {
		return err
	}
	return s.dropJunk()
}

func (s *site) putJunk() error {
	for range 50 {
		if _, err := s.Put(s.ctx, &message.Message{Topic: "Junk", Body: []byte(strings.Repeat("j", 290))}); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) dropJunk() error {
	if err := s.DeleteTopic(s.ctx, "Junk"); err != nil {
		return err
	}
	_, err := s.Expire(s.ctx, rocketstore.ExpireOptions{})
	return err
}

// keep puts orders, and moves them to a kept file.
func (s *site) keep(letters string) {
	s.t.Helper()
	s.put(letters)
	_, end := s.Bounds()
	require.NoError(s.t, s.churn())
	start, _ := s.Bounds()
	require.GreaterOrEqual(s.t, start, end)
	require.NotEmpty(s.t, s.keptFiles())
}

func (s *site) keptFiles() []kept.File {
	list, err := kept.ReadList(mappedfile.IOFS(os.DirFS(s.dir)))
	require.NoError(s.t, err)
	return list.Files
}

func (s *site) trim(before int64) { require.NoError(s.t, s.Trim(s.ctx, "Orders", 0, before)) }

// turnOver makes the pass with a number, from 0 on. It adds two orders, and trims all but five, so that kept files come and go.
func (s *site) turnOver(n int64) error {
	for _, at := range []int64{2 * n, 2*n + 1} {
		if _, err := s.Put(s.ctx, order(string(long[at%int64(len(long))]))); err != nil {
			return err
		}
	}
	return errors.Join(s.Trim(s.ctx, "Orders", 0, max(0, 2*n-3)), s.churn())
}

// requireTurned requires the orders of a moment after some calls of turnOver.
func (s *site) requireTurned(passes int64) {
	s.t.Helper()
	q, _ := s.Queue("Orders", 0)
	require.GreaterOrEqual(s.t, q.Max, 2*passes)
	require.GreaterOrEqual(s.t, q.Min, 2*passes-5, "trimmed orders are back")
	require.LessOrEqual(s.t, q.Min, max(0, q.Max-5), "orders are lost")
	var want []byte
	for at := q.Min; at < q.Max; at++ {
		want = append(want, long[at%int64(len(long))])
	}
	require.Equal(s.t, string(want), s.letters())
}

// remind puts a timer, and returns its physical offset.
func (s *site) remind(body string, after time.Duration) int64 {
	m := &message.Message{Topic: "Reminders", Body: []byte(body), Properties: message.Properties(fmt.Sprint("TIMER_DELAY_SEC\x01", after.Seconds()))}
	res, err := s.Put(s.ctx, m)
	require.NoError(s.t, err)
	return res.PhysicalOffset
}

// reminders returns the timers that have arrived.
func (s *site) reminders() (bodies []string) {
	synctest.Wait()
	q, _ := s.Queue("Reminders", 0)
	for r, err := range s.Messages("Reminders", 0, q.Min) {
		require.NoError(s.t, err)
		bodies = append(bodies, string(r.Body))
	}
	return bodies
}

// work receives the orders that are due as jobs, and returns their letters. It finishes some, and postpones the others.
func (s *site) work(finish string, postpone time.Duration) (letters string) {
	q, err := workqueue.Open(s.Store, "Orders", "kitchen", nil)
	require.NoError(s.t, err)
	for {
		jobs, err := q.TryReceive(s.ctx, 1)
		require.NoError(s.t, err)
		if len(jobs) == 0 {
			require.NoError(s.t, q.Close(s.ctx))
			return letters
		}
		letter := string(jobs[0].Message.Body[:1])
		letters += letter
		if strings.Contains(finish, letter) {
			require.NoError(s.t, jobs[0].Ack(s.ctx))
		} else {
			require.NoError(s.t, jobs[0].Postpone(s.ctx, postpone))
		}
	}
}
