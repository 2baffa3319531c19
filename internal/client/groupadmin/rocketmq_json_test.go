package groupadmin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

const (
	someGroups  = `{"subscriptionGroupTable":{"g":{"attributes":{"a":"b"},"consumeEnable":true,"groupName":"g","new":[1,{"x":2}]}}}`
	someOffsets = `{"offsetTable":{{"brokerName":"b","queueId":1,"topic":"T"}:{"brokerOffset":9,"consumerOffset":4},{"queueId":2,"topic":"T"}:7}}`
)

func TestAPauseKeepsTheOtherSettingsOfRocketMQ(t *testing.T) {
	all, err := decodeGroups([]byte(someGroups))
	require.NoError(t, err)
	g := all["g"]
	g.paused = true
	require.JSONEq(t, `{"consumeEnable":false,"groupName":"g","new":[1,{"x":2}]}`, string(g.encode()))
}

func TestQueuesAreKeysInRocketMQsOffsets(t *testing.T) {
	all, err := decodeOffsets([]byte(someOffsets))
	require.NoError(t, err)
	require.Equal(t, map[names.Queue]Queue{{Topic: "T", ID: 1}: {1, 4, 9}, {Topic: "T", ID: 2}: {2, 7, 0}}, all)
}

func FuzzAnswersOfRocketMQ(f *testing.F) {
	f.Add([]byte(someGroups))
	f.Add([]byte(someOffsets))
	f.Fuzz(func(t *testing.T, body []byte) {
		groups, _ := decodeGroups(body)
		queues, _ := decodeOffsets(body)
		require.LessOrEqual(t, len(groups)+len(queues), len(body))
	})
}
