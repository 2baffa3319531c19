// Package names holds the names of system topics and system groups, the name of a queue, and the rule for the names of consumer
// groups. It also converts escaped names to and from the form that people read and type.
package names

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/message"
)

// MaxGroup limits a group's name, in bytes, so that its retry topic fits in every dialect.
const MaxGroup = 127 - len(RetryPrefix)

// Want ends the error for a name with other characters.
const Want = "want letters, digits and %, |, - or _; message.EscapeName makes any name valid"

// CheckGroup refuses a name that a new consumer group cannot have.
func CheckGroup(group string) error {
	switch {
	case !message.ValidTopic(group):
		return fmt.Errorf("invalid group %.300q: a name may contain only letters, digits and %%, |, - or _; message.EscapeName makes any name valid", group)
	case len(group) > MaxGroup:
		return fmt.Errorf("invalid group: %s; use shorter names", TooLong(group, MaxGroup))
	case StoreGroup(group):
		return fmt.Errorf("group %s is reserved for the store; message.EscapeName makes any name valid", group)
	}
	return nil
}

// MaxQueueTopic limits the topic of any queue, in bytes. It is the name of a folder.
const MaxQueueTopic = 255

// CheckTopic refuses a name that no queue can have.
func CheckTopic(topic string) error {
	switch {
	case len(topic) > MaxQueueTopic:
		return fmt.Errorf("invalid topic: %s", TooLong(topic, MaxQueueTopic))
	case !Readable(topic):
		return fmt.Errorf("invalid topic %q: %s", topic, Want)
	}
	return nil
}

// Original returns the original of a stored name, for an error. It shortens a name that is far too long, and leaves that escaped.
func Original(stored string) string {
	if short := words.ShortText(stored); short != stored {
		return short
	}
	return message.UnescapeName(stored)
}

// TooLong describes a stored name that exceeds a limit. It quotes the original name.
func TooLong(stored string, limit int) string {
	original, when := Original(stored), ""
	if original != words.ShortText(stored) {
		when = " after escaping"
	}
	return fmt.Sprintf("%.300q has %d bytes%s, the limit is %d", original, len(stored), when, limit)
}

// SystemGroups returns the groups that every broker has.
func SystemGroups() []string {
	return []string{
		"TOOLS_CONSUMER", "FILTERSRV_CONSUMER", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY", "CID_ONSAPI_PULL", "CID_ONSAPI_PERMISSION",
		"CID_ONSAPI_OWNER",
	}
}
