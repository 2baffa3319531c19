package meta

import (
	"github.com/rocketstore/rocketstore/config"
)

// Queue names a queue of this broker.
type Queue struct {
	Topic string
	ID    int32
}

// BrokerQueue is a queue as a client names it.
type BrokerQueue struct {
	Queue
	Broker string
}

// ReadableQueues lists the queues that consumers may read in a topic with n queues and a permission.
func ReadableQueues(broker, topic string, n, perm int32) (queues []BrokerQueue) {
	if perm&config.PermRead == 0 {
		return nil
	}
	for id := range min(n, MaxQueues) {
		queues = append(queues, BrokerQueue{Queue{topic, id}, broker})
	}
	return queues
}
