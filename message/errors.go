package message

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// ErrProperty matches the error for a name or value that cannot be stored, such as one that is empty or contains 0x01 or 0x02.
var ErrProperty = errors.New("a property's name and value must not be empty or hold the bytes 0x01 or 0x02")

// ErrReserved means that the name of a property belongs to the system.
var ErrReserved = errors.New("the property's name is reserved")

// propertyError says which text cannot be stored in the properties, and why.
type propertyError struct{ kind, text, why string }

func (e *propertyError) Error() string {
	return fmt.Sprintf("invalid %s %.80q: %s", e.kind, e.text, e.why)
}

func (e *propertyError) Unwrap() error { return ErrProperty }

// invalid returns a propertyError. It copies the start of the text, so that the arguments of a setter can stay on the caller's stack.
func invalid(kind, text, why string) error {
	return &propertyError{kind, strings.Clone(text[:min(len(text), 80*utf8.UTFMax)]), why}
}

// invalidPair returns the error for a pair that is not storable. It leaves out the value, which may be long or private.
func invalidPair(name, value string) error {
	if !storable(name) {
		return invalid("property name", name, whyUnstorable(name))
	}
	return invalid("value of property", name, whyUnstorable(value))
}

// whyUnstorable describes a text that is not storable.
func whyUnstorable(s string) string {
	at := strings.IndexAny(s, string(nameEnd)+string(valueEnd))
	if at < 0 {
		return "it is empty"
	}
	return fmt.Sprintf("it contains the byte %#02x, which separates properties", s[at])
}
