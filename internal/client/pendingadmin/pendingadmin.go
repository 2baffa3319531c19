// Package pendingadmin carries out "storectl pending commit", "rollback", "retry" and "cancel": on an open store, or through one
// of our brokers.
//
// The tool chooses records from the store's directory, and names them in a [Request]. Our broker receives that as JSON, calls [Run],
// and answers with the results. So both ways give the same result. The list may be out of date: the store decides what is still
// pending, under the same lock as its own work. So a request may be repeated.
package pendingadmin

import "github.com/rocketstore/rocketstore/commitlog"

// The verbs.
const (
	Commit   = "commit"
	Rollback = "rollback"
	Retry    = "retry"
	Cancel   = "cancel"
)

// MaxTargets is the most targets of one request.
const MaxTargets = 1024

// Request is one call of a verb.
type Request struct {
	Verb    string   `json:"verb"`
	Targets []Target `json:"targets"`
}

// Target names a pending message.
type Target struct {
	// PhysicalOffset is where its record lies. StoreTimestamp and StoreHost tell the record from one of another store.
	PhysicalOffset int64  `json:"physicalOffset"`
	StoreTimestamp int64  `json:"storeTimestamp"`
	StoreHost      string `json:"storeHost"`
	// Delivered marks an open transaction whose commit the log has already. Ending it then stores no second one.
	Delivered bool `json:"delivered,omitempty"`
	// Group is the consumer group of a job, a retry or a dead letter.
	Group string `json:"group,omitempty"`
	// Topic and QueueOffset are the place at which the group has read a job. For a light queue or a batch, the record does not show that.
	Topic       string `json:"topic,omitempty"`
	QueueID     int32  `json:"queueId,omitempty"`
	QueueOffset int64  `json:"queueOffset,omitempty"`
}

// TargetOf names a record.
func TargetOf(r *commitlog.Record) Target {
	return Target{PhysicalOffset: r.PhysicalOffset, StoreTimestamp: r.StoreTimestamp, StoreHost: r.StoreHost.String()}
}

// JobTarget names a record that a group has received.
func JobTarget(r *commitlog.Record, group string) Target {
	t := TargetOf(r)
	t.Group, t.Topic, t.QueueID, t.QueueOffset = group, string(r.Topic), r.QueueID, r.QueueOffset
	return t
}

// Status is what has become of a target.
type Status string

// The statuses.
const (
	Done      Status = "done"
	Unchanged Status = "unchanged" // it no longer waits
	Absent    Status = "absent"    // the store does not have the record
	Failed    Status = "failed"
)

// Result answers a target.
type Result struct {
	Status Status `json:"status"`
	Error  string `json:"error,omitempty"` // with Failed
}
