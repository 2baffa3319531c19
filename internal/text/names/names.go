// Package names holds the names of system topics and system groups, the name of a queue, and the rule for the names of consumer
// groups. It also converts escaped names to and from the form that people read and type.
package names

import (
	"fmt"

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

// TooLong describes a stored name that exceeds a limit. It quotes the original name.
func TooLong(stored string, limit int) string {
	original, when := message.UnescapeName(stored), ""
	if original != stored {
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
