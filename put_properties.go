package rocketstore

import (
	"strings"

	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// putProperties holds the message properties that control a put. An absent property is empty.
type putProperties struct {
	prepared, delay, wait string
}

// read extracts the properties in one pass. Every put needs them, so it skips other items without splitting them.
func (a *putProperties) read(p message.Properties) {
	for rest := string(p); rest != ""; {
		item := rest
		if i := strings.IndexByte(rest, 2); i >= 0 {
			item, rest = rest[:i], rest[i+1:]
		} else {
			rest = ""
		}
		readValue(item, message.PropertyTransactionPrepared+"\x01", &a.prepared)
		readValue(item, message.PropertyDelay+"\x01", &a.delay)
		readValue(item, message.PropertyWait+"\x01", &a.wait)
	}
}

// readValue sets value to what follows prefix in item, if anything does.
func readValue(item, prefix string, value *string) {
	if len(item) > len(prefix) && item[:len(prefix)] == prefix {
		*value = item[len(prefix):]
	}
}

// waits reports whether the put waits for a sync: WAIT is absent or "true".
func (a *putProperties) waits() bool { return a.wait == "" || a.wait == "true" }

func waits(m *message.Message) bool {
	var a putProperties
	a.read(m.Properties)
	return a.waits()
}

// isPrepared reports whether a flag or property of m begins a transaction. Retries and dead letters never begin one,
// although they may still carry those marks.
func isPrepared(m *message.Message) bool {
	var a putProperties
	a.read(m.Properties)
	return a.prepares(m)
}

func (a *putProperties) prepares(m *message.Message) bool {
	kind := m.SysFlag.Transaction()
	marked := kind == message.FlagPrepared || kind == 0 && a.prepared == "true"
	return marked && !strings.HasPrefix(m.Topic, systopic.RetryPrefix) && !strings.HasPrefix(m.Topic, systopic.DeadLetterPrefix)
}
