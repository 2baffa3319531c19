package delay_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/service/delay"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/servicetest"
	"github.com/rocketstore/rocketstore/message"
)

func newService(store *servicetest.Store) *delay.Service {
	return delay.New(store, delay.Options{Deriver: (*derive.Deriver)(store.Parts.Derive), Refusal: func() error { return nil }, Logger: slog.New(slog.DiscardHandler)})
}

// schedule stores messages for topic T at level 1.
func schedule(t *testing.T, store *servicetest.Store, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		waiting, err := newService(store).Schedule(&message.Message{Topic: "T", Body: []byte(body)}, 1)
		require.NoError(t, err)
		store.Put(t, &waiting)
	}
}

// lead runs one term on the simulated clock.
func lead(t *testing.T, s *delay.Service, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	s.Lead(ctx)
}

func TestAPartlyStoredPassRepeatsAndLosesNothing(t *testing.T) {
	for room := range 4 {
		synctest.Test(t, func(t *testing.T) {
			store := servicetest.New(t)
			s := newService(store)
			schedule(t, store, "a", "b", "c")
			store.Room = room
			lead(t, s, time.Minute)
			require.EqualValues(t, 3-room, servicetest.Pending(t, s).Delayed)
			store.Room = 10
			lead(t, s, time.Minute)
			require.Equal(t, []string{"a", "b", "c"}, store.Bodies(t, "T"))
		})
	}
}

func TestPostponedMessagesOutlastAPartlyStoredPass(t *testing.T) {
	for room := range 5 {
		synctest.Test(t, func(t *testing.T) {
			store := servicetest.New(t)
			s := newService(store)
			for _, body := range []string{"late 1", "early 1", "late 2", "late 3", "early 2"} {
				store.Parts.Derive.Levels[0] = time.Second
				if body[0] == 'l' {
					store.Parts.Derive.Levels[0] = time.Minute
				}
				schedule(t, store, body)
			}
			lead(t, s, 5*time.Second)
			schedule(t, store, "last")
			time.Sleep(time.Hour)
			store.Room = room
			lead(t, s, time.Minute)
			store.Room = 10
			lead(t, s, time.Minute)
			require.Equal(t, []string{"early 1", "early 2", "late 1", "late 2", "late 3", "last"}, store.Bodies(t, "T"))
		})
	}
}
