// Package listing keeps the groups of work queues in RocketMQ's tables of topics and groups. It knows no job.
//
// RocketMQ honours the records of a group only if its tables have the group's [Listing]; see entries.go and unlist.go. The table of
// groups also remembers each group's order and limit of attempts; see habits.go.
package listing
