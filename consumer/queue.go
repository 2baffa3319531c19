package consumer

import (
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
)

// Queue names one queue of a topic on one broker.
type Queue = network.Queue

// javaName formats a queue like Java's toString. ConsistentHash hashes this text.
func javaName(q Queue) string {
	return "MessageQueue [topic=" + q.Topic + ", brokerName=" + q.BrokerName + ", queueId=" + strconv.FormatInt(int64(q.QueueID), 10) + "]"
}

// sortClients sorts client ids and removes duplicates.
func sortClients(ids []string) []string {
	slices.SortFunc(ids, route.CompareText)
	return slices.Compact(ids)
}
