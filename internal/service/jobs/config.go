package jobs

// Config holds the rules of an open group.
type Config struct {
	// MaxAttempts returns the present limit. The group is locked meanwhile.
	MaxAttempts func() int
	// FromEnd starts a new group at the end of the topic.
	FromEnd bool
	Ordered bool
	// Cluster and Broker go into check points. Default: the names in the store.
	Cluster, Broker string
	// LongNames accepts a group whose retry topic would be too long for the dialect. Its jobs come again in place.
	LongNames bool
}
