package ownfile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// The tables, as package config loads and saves them.
type (
	// QueueLocks is config/rocketstoreLocks.json.
	QueueLocks = config.Extra[Locks]
	// Creators is config/rocketstoreCreators.json.
	Creators = config.Extra[Creations]
	// Restored is config/rocketstoreRestored.json.
	Restored = config.Extra[RestorePoint]
)

// Tables returns an empty table of each kind.
func Tables() []config.Table { return []config.Table{new(QueueLocks), new(Restored), new(Creators)} }

// Locks records which client has locked each queue for ordered consumption.
type Locks struct {
	Clients config.Map[string, string] `json:"locks"` // client id by "topic@group@queueId", see [LockKey]
}

// File returns "config/rocketstoreLocks.json".
func (Locks) File() string { return layout.QueueLocks }

// LockKey returns a key of [Locks]. Topic and group names never contain @.
func LockKey(topic, group string, queueID int32) string {
	return fmt.Sprintf("%s@%s@%d", topic, group, queueID)
}

// SplitLockKey is the reverse of [LockKey]; ok is false for an invalid key.
func SplitLockKey(key string) (topic, group string, queueID int32, ok bool) {
	parts := strings.Split(key, "@")
	if len(parts) != 3 {
		return "", "", 0, false
	}
	id, err := strconv.ParseInt(parts[2], 10, 32)
	return parts[0], parts[1], int32(id), err == nil
}

// Creations records whose requests have made a broker create topics and consumer groups, because those count toward that
// client's share of the limits. It also lists the light queues that waiting messages will create.
type Creations struct {
	Creators config.Map[string, *Creator] `json:"creators"` // by "topic:NAME", "group:NAME" or "light:NAME"
}

// File returns "config/rocketstoreCreators.json".
func (Creations) File() string { return layout.Creators }

// Creator is an account, or else the IP address of a client that needed none.
type Creator struct {
	Account   string `json:"account,omitempty"`
	Address   string `json:"address,omitempty"`
	InReserve bool   `json:"inReserve,omitempty"` // the limit was reached already
	Until     int64  `json:"until,omitempty"`     // the only field of a light queue: when its waiting messages have entered it, in Unix ms
}

// RestorePoint says where the last restore from a backup has ended the log, so that no consumer skips the messages after that.
// All offsets are physical offsets.
type RestorePoint struct {
	// Joined has the groups that began to read shortly before or after the backup's state, and may lack offsets. Each has
	// an offset from before it began.
	Joined config.Map[string, int64] `json:"joined"`
	LogEnd int64                     `json:"logEnd"`
	Others int64                     `json:"others"` // that offset for a group of which the backup shows nothing
	Time   int64                     `json:"time"`   // of the restore, in ms; 0 if the store was never restored
}

// File returns "config/rocketstoreRestored.json".
func (RestorePoint) File() string { return layout.Restored }
