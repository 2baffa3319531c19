package meta

import (
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/network"
)

// ReadableQueues lists the queues that consumers may read in a topic with n queues and a permission.
func ReadableQueues(broker, topic string, n, perm int32) (queues []network.Queue) {
	if perm&config.PermRead == 0 {
		return nil
	}
	for id := range min(n, MaxQueues) {
		queues = append(queues, network.Queue{Topic: topic, BrokerName: broker, QueueID: id})
	}
	return queues
}
