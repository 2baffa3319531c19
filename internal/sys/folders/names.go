package folders

import (
	"fmt"
	"io/fs"
	"path"
	"strings"
	"unicode/utf8"
)

// Elsewhere describes the place for a store with any names.
const Elsewhere = "a file system that allows all names, such as ext4 or case-sensitive APFS"

// Move is the way out for a store that already has a topic without a folder of its own.
const Move = "copy the store to " + Elsewhere + ", and recover it there"

// Error means that a topic cannot have a folder of its own in this directory, although it could on Linux.
type Error struct {
	Topic string
	Twin  string // the topic that has the folder, or "" if none is known
	Why   string // set without a Twin
}

func (e *Error) Error() string {
	if e.Twin != "" {
		return fmt.Sprintf("the topics %q and %q differ only in letter case, so they share one folder on this file system", e.Topic, e.Twin)
	}
	return fmt.Sprintf("the topic %q cannot be the name of a folder on this file system: %s", e.Topic, e.Why)
}

// Fold returns the same string for all names that differ only in letter case.
func Fold(name string) string { return strings.ToLower(strings.ToUpper(name)) }

// ForbiddenOnWindows returns why Windows has no file with a name, or "".
func ForbiddenOnWindows(name string) string {
	if i := strings.IndexAny(name, `<>:"\|?*`); i >= 0 {
		return "Windows forbids the character " + name[i:i+1]
	}
	if strings.HasSuffix(name, ".") || strings.HasSuffix(name, " ") {
		return "Windows drops a dot or a space at the end"
	}
	if base, _, _ := strings.Cut(name, "."); isDevice(strings.TrimRight(base, " ")) {
		return "Windows reserves it for a device"
	}
	return ""
}

func isDevice(name string) bool {
	for _, device := range [...]string{"CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"} {
		if strings.EqualFold(name, device) {
			return true
		}
	}
	digit, size := utf8.DecodeLastRuneInString(name)
	port := name[:len(name)-size]
	isPort := strings.EqualFold(port, "COM") || strings.EqualFold(port, "LPT")
	return isPort && strings.ContainsRune("123456789¹²³", digit)
}

// IsASCII reports whether a name has only one encoding. macOS takes the two encodings of a letter such as é for the same.
func IsASCII(name string) bool { return utf8.RuneCountInString(name) == len(name) }

// otherCase changes the case of the last ASCII letter, if there is one.
func otherCase(name string) string {
	i := strings.LastIndexFunc(name, func(c rune) bool { return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' })
	if i < 0 {
		return name
	}
	return name[:i] + string(name[i]^('a'-'A')) + name[i+1:]
}

// Misspelt reports whether the folder that was found in dir under a topic's name has another letter case, and so belongs to another
// topic. It lists dir only if a second spelling exists too.
func Misspelt(fsys fs.FS, dir, topic string) bool {
	other := otherCase(topic)
	if _, err := fs.Stat(fsys, path.Join(dir, other)); err != nil || other == topic {
		return false
	}
	entries, err := fs.ReadDir(fsys, dir)
	return err == nil && !has(entries, topic)
}
