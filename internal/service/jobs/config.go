package jobs

// Config holds the rules of an open group.
type Config struct {
	// MaxAttempts returns the present limit of a broker's consumers. The group is locked meanwhile. If it is nil, the group
	// remembers Attempts and Order, and their zero values keep what it has; see habits.go.
	MaxAttempts func() int
	Attempts    int
	// ByPriority refuses a group that has an order.
	ByPriority bool
	// FromEnd starts a new group at the end of the topic.
	FromEnd bool
	Order   Order
	// Cluster and Broker go into check points. Default: the names in the store.
	Cluster, Broker string
	// LongNames accepts a group whose retry topic would be too long for the dialect. Its jobs come again in place.
	LongNames bool
}

// Order says which jobs share a key, and so wait for each other.
type Order uint8

// The orders.
const (
	Unordered Order = iota
	InRuns          // RocketMQ's ordered pop: like ByQueue, but an answer may hold several jobs of a queue
	ByQueue         // the key is the queue of the original message
	ByKey           // the key is that queue and the message's order key; a message without one waits for nothing
)

// IsByQueue reports whether a queue has one key. RocketMQ calls such a group orderly.
func (o Order) IsByQueue() bool { return o == InRuns || o == ByQueue }

// isOwn reports whether the order is one of package workqueue, which need not behave as RocketMQ does.
func (o Order) isOwn() bool { return o == ByQueue || o == ByKey }
