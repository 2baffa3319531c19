package derive_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Otherwise the files of the queue would end one unit early, and RocketMQ would skip the next check point.
func TestTheReviveGroupHasReadTheRecordAtItsOffset(t *testing.T) {
	const reviveTopic = names.RevivePrefix + "C"
	var stored config.ConsumerOffsets
	tables := progress.Of(&stored, new(config.DelayOffsets))
	tables.SetOffset(reviveTopic, names.ReviveGroup, 0, 11)
	tables.SetOffset("Orders", "billing", 0, 11)

	require.Equal(t, derive.NextOffsets{reviveTopic: {0: 12}, "Orders": {0: 11}}, derive.ReadOffsets(&stored))
}
