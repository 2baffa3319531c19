package service

// Grip says how firmly a consumer group holds the messages that it has not finished. Only force takes them from every group.
type Grip int

// The grips, in ascending order.
const (
	NoGrip     Grip = iota // the rules take them, as in RocketMQ and Kafka
	PastAge                // no age takes them
	PastLimits             // no limit on size does either, so puts fail instead
	AsJobs                 // the same, and they are copied like anything pending, so that other topics age on time
)
