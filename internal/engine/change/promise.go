package change

import (
	"strings"

	"github.com/rocketstore/rocketstore/message"
)

// Promise says who waits for the sync of a change under SyncGroup.
//
// # The rule
//
// No caller and no reader learns of a record that a power cut can still take, unless the caller has asked for that.
//
// For readers, the log holds each record back until its sync, and dispatch stops there. For callers there are two ways. A put waits
// within Apply. A service holds a lock or its turn while it writes, and must not wait there: its next caller could not share
// the sync. So it changes its memory at once, lets go, and calls AwaitSync of its store before it answers. That holds for a refusal
// too, such as "already ended", because its reason may be the change of another caller.
//
// For example, 64 callers each cancel a job, and a sync takes 4 ms. They take the turn one after the other, for 50 µs each, and
// then wait together. That costs two syncs. Waiting within the turn would cost 64, and block all other groups for 256 ms.
//
// A member of a broker group always waits within Apply, because only its group's answer gives the records their places.
type Promise uint8

// The promises. The zero value hides a record until it is durable, so a writer that says nothing cannot expose one.
const (
	// Started lets Apply start the sync and return.
	Started Promise = iota
	// Awaited lets Apply wait for the sync. An empty change waits for all earlier ones.
	Awaited
	// Loose is for a caller that has asked not to wait. Readers may see its records before their sync.
	Loose
)

// PromiseTo returns the promise to the caller of a put.
func PromiseTo(waits bool) Promise {
	if waits {
		return Awaited
	}
	return Loose
}

// AsksNotToWait reports whether a message with some value of the property WAIT asks for [Loose]. An absent value is empty.
//
// A broker gives each retry WAIT=false, and a consumer that sends the message on keeps its properties. That sender has asked for
// nothing, so RETRY_TOPIC voids the value.
func AsksNotToWait(wait string, p message.Properties) bool {
	return saysNo(wait) && !isRetry(p)
}

// WithoutInheritedWait removes a WAIT that RETRY_TOPIC voids. Call it before removing RETRY_TOPIC.
func WithoutInheritedWait(p message.Properties) message.Properties {
	if !isRetry(p) {
		return p
	}
	if wait, _ := p.Get(message.PropertyWait); !saysNo(wait) {
		return p
	}
	return p.Delete(message.PropertyWait)
}

func saysNo(wait string) bool { return wait != "" && !strings.EqualFold(wait, "true") }

func isRetry(p message.Properties) bool {
	if !p.Mentions(message.PropertyRetryTopic) { // which is quicker
		return false
	}
	_, has := p.Get(message.PropertyRetryTopic)
	return has
}
