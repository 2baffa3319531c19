package message

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// PropertyLiteTopic names the lite topic of a message; see [Message.SetLiteTopic].
const PropertyLiteTopic = "__LITE_TOPIC"

const lightPrefix = "%LMQ%"

// CheckLightQueue refuses a name that a light queue cannot have. The name begins with %LMQ% and has up to 255 bytes of UTF-8,
// without commas, slashes, backslashes, @ and control characters. The error matches [ErrProperty].
func CheckLightQueue(name string) error {
	switch {
	case len(name) <= len(lightPrefix) || !strings.HasPrefix(name, lightPrefix):
		return invalid("light queue", name, "want "+lightPrefix+" followed by a name")
	case len(name) > 255:
		return invalid("light queue", name, "want at most 255 bytes")
	case !utf8.ValidString(name) || strings.ContainsAny(name, `,/\@`) || strings.ContainsFunc(name, unicode.IsControl):
		return invalid("light queue", name, "want UTF-8 without commas, slashes, backslashes, @ and control characters")
	}
	return nil
}

// SetLightQueues makes a store put the message into these light queues too, without storing it again. Read each one as queue 0 of
// a topic with that name. [CheckLightQueue] has the rule for names.
//
// The call replaces the message's light queues and its lite topic. Call it without names before you forward a message that must
// not enter them again.
func (m *Message) SetLightQueues(names ...string) error {
	for _, name := range names {
		if err := CheckLightQueue(name); err != nil {
			return err
		}
	}
	m.Properties = m.Properties.Delete(PropertyLiteTopic).Delete(PropertyMultiDispatch).Delete(PropertyMultiQueueOffset)
	if len(names) == 0 {
		return nil
	}
	return m.set(PropertyMultiDispatch, strings.Join(names, ","))
}

// SetLiteTopic is [Message.SetLightQueues] for a lite topic of RocketMQ 5.5. That is the light queue %LMQ%$TOPIC$NAME, so set
// the message's Topic first.
func (m *Message) SetLiteTopic(name string) error {
	switch {
	case m.Topic == "":
		return invalid("lite topic", name, "set the message's Topic first")
	case name == "" || strings.Contains(name, "$"):
		return invalid("lite topic", name, "want a name without $")
	}
	if err := m.SetLightQueues(lightPrefix + "$" + m.Topic + "$" + name); err != nil {
		return err
	}
	return m.set(PropertyLiteTopic, name)
}
