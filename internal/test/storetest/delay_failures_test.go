package storetest

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// An undeliverable delayed message blocks no others. It is logged once and retried, even after a restart. Every message
// is delivered once.
func TestADelayedMessageThatFailsHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.New()
		var log strings.Builder
		reopen := func() *rocketstore.Store {
			o := small()
			o.FS, o.Logger = fsys, slog.New(slog.NewTextHandler(&log, nil))
			return open(t, "", o)
		}
		s := reopen()
		for _, topic := range []string{"T", "Blocked", "T", "Blocked", "T"} {
			m := delayed(t, "of "+topic, "2")
			m.Topic = topic
			_, err := s.Put(t.Context(), m)
			require.NoError(t, err)
		}
		synctest.Wait()                                                                   // the folder is there
		block, err := fsys.OpenFile("consumequeue/Blocked", os.O_RDWR|os.O_CREATE, 0o600) // where a folder has to be
		require.NoError(t, err)
		require.NoError(t, block.Close())
		pass(time.Minute)
		require.Len(t, bodies(t, s, "T", 3), 3)
		require.Equal(t, 2, strings.Count(log.String(), "delayed message not delivered"), log.String())
		require.EqualValues(t, 1, (*assembly.Store)(s).DelayOffsets()[2], "a program that knows no exceptions begins with the first that waits")

		for _, stop := range []func() error{func() error { return s.Close(t.Context()) }, func() error { return s.Abandon() }} {
			require.NoError(t, stop())
			s = reopen()
			m := delayed(t, "more", "2")
			_, err := s.Put(t.Context(), m)
			require.NoError(t, err)
			pass(time.Minute)
		}
		require.Len(t, bodies(t, s, "T", 3), 5)
		require.NoError(t, s.Close(t.Context()))
		require.NoError(t, fsys.Remove("consumequeue/Blocked"))
		s = reopen()
		pass(time.Minute)
		require.Len(t, bodies(t, s, "Blocked", 3), 2)
		require.Len(t, bodies(t, s, "T", 3), 5)
		require.EqualValues(t, 7, (*assembly.Store)(s).DelayOffsets()[2])
		require.NoError(t, s.Close(t.Context()))
		var saved config.DelayOffsets
		_, err = config.Load(fsys, &saved)
		require.NoError(t, err)
		require.Zero(t, saved.Delivered.Len())
	})
}
