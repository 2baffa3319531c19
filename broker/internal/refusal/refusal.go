// Package refusal says why the broker refuses a request, in words that belong to no protocol. Each front maps the kinds to
// its own codes. The texts are RocketMQ's where clients or tools may look for them.
package refusal

import (
	"errors"

	"github.com/rocketstore/rocketstore/internal/text/words"
)

// Kind is the reason for a refusal.
type Kind int

// The kinds.
const (
	None              Kind = iota // the error is a failure, not a refusal
	Invalid                       // the request makes no sense, and no other kind says why
	BadName                       // a topic's name or a queue's id is invalid
	BadFilter                     // a filter cannot be parsed
	IllegalMessage                // the message cannot be stored as it is
	WrongType                     // the topic takes another type of message
	NoTransaction                 // an id names no prepared message
	IllegalOperation              // a recall or the end of a transaction is wrong or too late
	Unidentified                  // a retry names no single message
	NoTopic                       // the topic does not exist
	NoMessage                     // a receipt names an offset outside its queue
	Expired                       // a receipt comes too late, or was replaced
	NoGroup                       // the consumer group does not exist
	NoSubscription                // no connected member of the group subscribes to the topic
	StaleSubscription             // the broker knows only an older subscription
	Offline                       // no member of the group is connected
	Denied                        // the access rules refuse the caller
	Vetoed                        // the embedding program's hook refuses the request
	Forbidden                     // a setting of the broker, the topic or the group forbids it
	Busy                          // the broker is overloaded
	Unavailable                   // the broker cannot serve the request now; another one may
	Follower                      // only the leader of the group serves the request
	Deposed                       // the broker lost the lead before it stored anything
	Kinds                         // the number of kinds
)

type refusal struct {
	kind Kind
	text string
}

func (r *refusal) Error() string { return r.text }

// Errorf returns a refusal of this kind.
func (k Kind) Errorf(format string, args ...any) error {
	return &refusal{k, words.ShortSprintf(format, args...)}
}

// KindOf returns the kind of an error, which may be nil.
func KindOf(err error) Kind {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.kind
	}
	return None
}
