package message

import (
	"encoding/base32"
	"encoding/hex"
	"strings"
)

// An escaped name begins with a mark, so that existing names such as "prod%2025" keep their meaning. The mark begins with %,
// because RocketMQ takes any text before the first % for a namespace.
const (
	escapeMark = "%%"
	packMark   = "%-"
	// maxReadable is the length up to which a name is never packed. Two such names fit into one retry topic.
	maxReadable = 59
)

// packing has letters of one case only, because topics are folders and some file systems ignore case.
var packing = base32.StdEncoding.WithPadding(base32.NoPadding)

// EscapeName turns any string into the name of an ordinary topic or group. Different strings get different names, and a string
// gets the same name in every release. [UnescapeName] is the inverse.
//
// A valid name stays as it is, unless it begins with "%%" or "%-" or has a meaning to RocketMQ, as TBW102 and %DLQ%kitchen do.
// Other names get "%%" in front, and %XX for each byte other than a letter, a digit, - or _. If that takes more than 59 bytes,
// and "%-" with the name in base 32 is shorter, the result has that form.
//
// EscapeName never shortens a name. The store refuses a topic of more than 127 bytes and a group of more than 120.
// Every string of up to 73 bytes fits both. The dead letters of a group are in the topic "%DLQ%" + EscapeName(group).
func EscapeName(name string) string {
	if ValidTopic(name) && !reservedName(name) {
		return name
	}
	const digits = "0123456789ABCDEF"
	b := append(make([]byte, 0, 128), escapeMark...)
	for _, c := range []byte(name) {
		if inTopic[c] && c != '%' && c != '|' {
			b = append(b, c)
		} else {
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	if len(b) > max(maxReadable, len(packMark)+packing.EncodedLen(len(name))) {
		b = packing.AppendEncode(append(b[:0], packMark...), []byte(name))
	}
	return string(b)
}

// UnescapeName returns the string that [EscapeName] turned into name. It returns any other name unchanged.
func UnescapeName(name string) string {
	var b []byte
	if rest, ok := strings.CutPrefix(name, packMark); ok {
		b, _ = packing.DecodeString(rest) // the comparison below finds all errors
	} else if rest, ok := strings.CutPrefix(name, escapeMark); ok {
		b = make([]byte, 0, 128)
		for i := 0; i < len(rest); i++ {
			if rest[i] == '%' && i+2 < len(rest) {
				b, _ = hex.AppendDecode(b, []byte(rest[i+1:i+3]))
				i += 2
			} else {
				b = append(b, rest[i])
			}
		}
	} else {
		return name
	}
	if original := string(b); EscapeName(original) == name {
		return original
	}
	return name
}

// reservedName reports whether a valid name needs escaping. Stored names depend on this list, so it must never change.
// A new topic or group of the store must use one of the prefixes.
func reservedName(name string) bool {
	switch name {
	case "SCHEDULE_TOPIC_XXXX", "TRANS_CHECK_MAX_TIME_TOPIC", "TBW102", "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT", "CHECKPOINT_TOPIC",
		"BenchmarkTest", "DEFAULT_PRODUCER", "CLIENT_INNER_PRODUCER", "TOOLS_CONSUMER", "SCHEDULE_CONSUMER", "FILTERSRV_CONSUMER",
		"__MONITOR_CONSUMER", "SELF_TEST_P_GROUP", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY":
		return true
	}
	return strings.EqualFold(name, "DEFAULT_CONSUMER") ||
		hasAnyPrefix(name, escapeMark, packMark, "%RETRY%", "%DLQ%", "%LMQ%", "rmq_sys_", "RMQ_SYS_", "CID_RMQ_SYS_", "CID_ONSAPI_")
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if s != "" && s[0] == prefix[0] && strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}
