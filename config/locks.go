package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// QueueLocks is config/rocketstoreLocks.json. It records which client has locked each queue for ordered consumption.
// RocketMQ ignores the file.
type QueueLocks struct {
	Table Map[string, string] // client id by "topic@group@queueId", see [LockKey]
	saved checksum
}

// LockKey returns a key of [QueueLocks]. Topic and group names never contain @.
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

// File returns "config/rocketstoreLocks.json".
func (l *QueueLocks) File() string { return layout.QueueLocks }

func (l *QueueLocks) reset() { *l = QueueLocks{} }

func (l *QueueLocks) savedSum() *checksum { return &l.saved }

func (l *QueueLocks) fresh() Table { return new(QueueLocks) }

func (l *QueueLocks) decode(v *value) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	return decodeFields(v, []field{{"locks", line31, &l.Table}})
}

func (l *QueueLocks) encode() value {
	o := value{kind: object}
	o.set("locks", encodeField(&l.Table))
	return o
}
