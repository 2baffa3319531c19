package replica_test

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

func TestACopyOfARecreatedTopicHasOnlyItsNewQueuesAndPassesCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startJavaMaster(t)
		m.with(func() { m.knowsQueues = true })
		putInto := func(ids ...int32) {
			for _, id := range ids {
				_, err := m.store.Put(t.Context(), &message.Message{Topic: "T", QueueID: id, Body: []byte("x")})
				require.NoError(t, err)
			}
		}
		putInto(0, 0, 0, 1, 1)
		for id := range int32(2) {
			require.NoError(t, (*assembly.Store)(m.store).DropQueue(t.Context(), "T", id, endOf(m.store)))
		}
		putInto(2, 0, 3)
		c := m.copyTo(nil)
		c.Dir = golden.TempDir(t)
		require.NoError(t, c.Run(t.Context()))
		findings := func() (kinds []finding.Kind) {
			d, err := read.Open(os.DirFS(c.Dir))
			require.NoError(t, err)
			for f, err := range check.Run(t.Context(), d, check.Options{}) {
				require.NoError(t, err)
				if !strings.HasPrefix(f.File, "config") {
					kinds = append(kinds, f.Kind)
				}
			}
			return kinds
		}
		require.Equal(t, []finding.Kind{finding.DeletedTopic}, findings())
		require.NoDirExists(t, c.Dir+"/consumequeue/T/1")
		require.DirExists(t, c.Dir+"/consumequeue/T/2")
		require.NoError(t, os.RemoveAll(c.Dir+"/consumequeue/T/3"))
		require.Contains(t, findings(), finding.MissingQueue, "a queue of the new topic is lost")
	})
}
