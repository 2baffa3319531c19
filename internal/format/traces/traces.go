// Package traces holds what clients and tools know about trace records beyond their text: the values of their fields,
// their keys, and the timeline of one message.
package traces

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/trace"
)

// The values of a record's Type, which are the ordinals of Java's MessageType.
const (
	Normal = iota
	Half
	Commit
	Delay
)

func typeName(t int) string {
	if t < Normal || t > Delay {
		return fmt.Sprintf("type %d", t)
	}
	return [...]string{Normal: "normal", Half: "half", Commit: "commit", Delay: "delay"}[t]
}

// The values of a record's Code after a failure, which are the ordinals of Java's ConsumeReturnType.
const (
	CodeTimeout   = 1
	CodeException = 2
	CodeFailed    = 4
)

// Keys returns the texts by which a trace message is found: the ids and keys of a record's messages.
func Keys(r *trace.Record) []string {
	ids := strings.Split(r.MessageID, ",")
	keys := strings.Split(r.Keys, " ") // other white space is part of a key
	return slices.DeleteFunc(append(ids, keys...), func(key string) bool { return key == "" })
}

// IsAbout reports whether a record describes the message with an id, alone or in a batch.
func IsAbout(r *trace.Record, id string) bool {
	return slices.Contains(strings.Split(r.MessageID, ","), id)
}
