// Package groupadmin carries out the verbs of "storectl group": on an open store, through one of our brokers, or on RocketMQ.
//
// Our broker receives a [Request] as JSON, calls [Run], and answers with the rows. So both ways give the same result.
package groupadmin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The verbs.
const (
	List    = "list"
	Status  = "status"
	Reset   = "reset"
	Pause   = "pause"
	Resume  = "resume"
	Rate    = "rate"
	Redrive = "redrive"
	Delete  = "delete"
)

// Request is one call of a verb.
type Request struct {
	Verb  string `json:"verb"`
	Group string `json:"group,omitempty"`
	// Topic may be empty for Status and Redrive, and then means all topics of the group.
	Topic  string  `json:"topic,omitempty"`
	Time   int64   `json:"time,omitempty"` // of a reset, ms; 0 is the start, and End the end
	Rate   float64 `json:"rate,omitempty"`
	DryRun bool    `json:"dryRun,omitempty"`
}

// End is the time of a reset to the end, as in RocketMQ.
const End = -1

// Writes reports whether the request changes anything.
func (r *Request) Writes() bool { return r.Verb != List && r.Verb != Status && !r.DryRun }

// Row describes a group, or a group in one topic.
type Row struct {
	Broker string   `json:"broker,omitempty"`
	Group  string   `json:"group"`
	Topic  string   `json:"topic,omitempty"`
	Topics []string `json:"topics,omitempty"`
	Paused bool     `json:"paused"`
	Rate   float64  `json:"rate"`
	// Deleted marks a group of which only dead letters or offsets are left. Only List and Status set it.
	Deleted bool `json:"deleted,omitempty"`
	*Backlog
	Moves    []Move `json:"moves,omitempty"`
	Ended    *int64 `json:"ended,omitempty"` // the jobs and retries that a reset ends
	Redriven *int64 `json:"redriven,omitempty"`
	DryRun   bool   `json:"dryRun,omitempty"`
}

// Backlog is a group's status in a topic. RocketMQ does not tell the numbers that are nil.
type Backlog struct {
	Unread      int64   `json:"unread"`
	InFlight    *int64  `json:"inFlight"`
	Retrying    *int64  `json:"retrying"`
	DeadLetters *int64  `json:"deadLetters"`
	Missed      int64   `json:"missed,omitempty"`
	Oldest      int64   `json:"oldest,omitempty"` // ms
	Queues      []Queue `json:"queues"`

	BlockedKeys []BlockedKey `json:"blockedKeys,omitempty"`
}

// maxBlockedKeys keeps a status short. The keys with the most waiting messages stay.
const maxBlockedKeys = 5

// BlockedKey is an order key whose messages wait for an older job. Waiting is a lower bound.
type BlockedKey struct {
	Key     string `json:"key"`
	QueueID int32  `json:"queueId"`
	Waiting int64  `json:"waiting"`
}

// Queue is a group's place in one queue.
type Queue struct {
	ID              int32 `json:"queueId"`
	FirstUnfinished int64 `json:"firstUnfinished"`
	End             int64 `json:"end"`
}

// Move is a reset in one queue.
type Move struct {
	ID   int32 `json:"queueId"`
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// CheckFound returns an error if a request has found neither its group nor its topic anywhere.
func CheckFound(r *Request, rows []Row) error {
	switch {
	case len(rows) > 0 || r.Verb == List:
		return nil
	case r.Topic != "":
		return fmt.Errorf(`there is no group %s, or no topic %s; "storectl group list" shows both`, r.Group, r.Topic)
	}
	return fmt.Errorf(`there is no group %s; "storectl group list" shows the groups`, r.Group)
}

// isSystem reports whether RocketMQ makes a group for its own use.
func isSystem(group string) bool {
	return strings.HasPrefix(group, names.GroupPrefix) || slices.Contains(names.SystemGroups(), group)
}
