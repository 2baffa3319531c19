package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

func TestADeletedGroupHasNoLagEvenIfItsOffsetsStay(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		lagging := func() (groups []string) {
			lags, err := w.broker.Backlogs(t.Context())
			require.NoError(t, err)
			for _, lag := range lags {
				groups = append(groups, lag.Group)
			}
			return groups
		}
		p := w.peer()
		p.puts("T", "a", "b")
		p.beat(heartbeat("c", "Gone", "CLUSTERING", 1, "T", "*"))
		for _, group := range []string{"Gone", "Unlisted"} {
			p.expect(remoting.Success, with(remoting.UpdateConsumerOffset, "topic", "T", "consumerGroup", group, "queueId", "0", "commitOffset", "1"))
		}
		require.Subset(t, lagging(), []string{"Gone", "Unlisted"})
		p.expect(remoting.Success, with(remoting.DeleteSubscriptionGroup, "groupName", "Gone"))
		require.Equal(t, []string{"Unlisted"}, lagging())

		w.stop()
		w.start()
		require.Equal(t, []string{"Unlisted"}, lagging())
		require.Equal(t, map[int32]int64{0: 1}, (*assembly.Store)(w.broker.Store()).GroupOffsets("T", "Gone"))
		p = w.peer()
		p.beat(heartbeat("c", "Gone", "CLUSTERING", 1, "T", "*"))
		require.Contains(t, lagging(), "Gone")

		p.expect(remoting.Success, with(remoting.DeleteSubscriptionGroup, "groupName", "Gone", "cleanOffset", "true"))
		w.stop()
		var groups config.SubscriptionGroups
		_, err := config.Load(w.opts.Store.FS, &groups)
		require.NoError(t, err)
		require.NotZero(t, groups.Table.Len())
		require.Zero(t, groups.Deleted.Len(), "without offsets, nothing is left of the group")
		w.start()
	})
}

func TestADeletedGroupHasNoCountsOfJobsEvenIfItsOffsetsStay(t *testing.T) {
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		p := w.peer()
		p.puts("T", "a")
		p.ack(p.pop()[0])
		counts := w.broker.Store().Stats().JobCounts
		require.Len(t, counts, 1)
		require.EqualValues(t, 1, counts[0].Finished)
		p.expect(remoting.Success, with(remoting.DeleteSubscriptionGroup, "groupName", counts[0].Group))
		require.Empty(t, w.broker.Store().Stats().JobCounts)
	})
}
