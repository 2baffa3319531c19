package message

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"strings"
	"unsafe"
)

// Names of properties that the store and the clients use.
const (
	PropertyKeys                  = "KEYS"
	PropertyTags                  = "TAGS"
	PropertyWait                  = "WAIT"
	PropertyDelay                 = "DELAY"
	PropertyRetryTopic            = "RETRY_TOPIC"
	PropertyRealTopic             = "REAL_TOPIC"
	PropertyRealQueueID           = "REAL_QID"
	PropertyTransactionPrepared   = "TRAN_MSG"
	PropertyProducerGroup         = "PGROUP"
	PropertyUniqueKey             = "UNIQ_KEY"
	PropertyCluster               = "CLUSTER"
	PropertyInnerNum              = "INNER_NUM"
	PropertyInnerBase             = "INNER_BASE"
	PropertyMultiDispatch         = "INNER_MULTI_DISPATCH"
	PropertyMultiQueueOffset      = "INNER_MULTI_QUEUE_OFFSET"
	PropertyTransactionCheckTimes = "TRANSACTION_CHECK_TIMES"
	PropertyPreparedQueueOffset   = "TRAN_PREPARED_QUEUE_OFFSET"
	PropertyCheckImmunityTime     = "CHECK_IMMUNITY_TIME_IN_SECONDS"
	PropertyTransactionID         = "__transactionId__"
	PropertyCRC32                 = "__CRC32#"
)

const (
	nameEnd  = '\x01'
	valueEnd = '\x02'
)

// Properties is an ordered list of names and values in its stored text form: name 0x01 value 0x02 and so on. The text is
// kept as it was given or read, so that a record can be written again byte for byte. Order, duplicates and the last 0x02
// differ between the versions that wrote it.
//
// The zero value is the empty list. Values are immutable; Set and Delete return a new list.
type Properties string

// NewProperties returns a list of alternating names and values: NewProperties("TAGS", "a", "KEYS", "k1 k2").
// An error matches [ErrProperty].
func NewProperties(namesAndValues ...string) (Properties, error) {
	if len(namesAndValues)%2 != 0 {
		return "", invalid("property", namesAndValues[len(namesAndValues)-1], "it has no value; pass names and values in pairs")
	}
	size := len(namesAndValues)
	for _, s := range namesAndValues {
		size += len(s)
	}
	b := make([]byte, size)
	rest := b
	for i, s := range namesAndValues {
		if !copyStorable(rest, s) {
			return "", invalidPair(namesAndValues[i&^1], namesAndValues[i|1])
		}
		rest[len(s)] = nameEnd + byte(i&1) // valueEnd after every second text
		rest = rest[len(s)+1:]
	}
	return Properties(unsafe.String(unsafe.SliceData(b), size)), nil // b is never written again
}

// copyStorable copies s to dst and reports whether it is storable. It checks four bytes at a time; see
// BenchmarkNewProperties.
func copyStorable(dst []byte, s string) bool {
	if len(s) < 4 {
		copy(dst, s)
		return storable(s)
	}
	low := uint32(0) // gets the top bit of a byte if any byte is below 3
	for i := 0; i < len(s); i += 4 {
		at := min(i, len(s)-4)
		word := binary.LittleEndian.Uint32([]byte(s[at : at+4]))
		binary.LittleEndian.PutUint32(dst[at:at+4], word)
		low |= (word - 0x03030303) &^ word
	}
	return low&0x80808080 == 0 || storable(s)
}

// storable reports whether s can be a name or a value.
func storable(s string) bool {
	for i := range len(s) {
		if s[i]-nameEnd <= valueEnd-nameEnd { // one comparison for both separators
			return false
		}
	}
	return s != ""
}

// All yields the pairs in stored order, including duplicates, as 4.9.1 and later read them: the first 0x01 of an item ends
// the name, and a pair counts only if neither part is empty.
func (p Properties) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		rest := string(p)
		for rest != "" {
			var name, value string
			var ok bool
			if name, value, rest, ok = cutItem(rest); ok && !yield(name, value) {
				return
			}
		}
	}
}

// Old yields the pairs as 3.1 to 4.9.0 read them: an item is split at every 0x01 and must have two parts. Java's split
// drops empty parts at the end, so a value may be followed by further 0x01 bytes. A name may be empty.
func (p Properties) Old() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for item := range strings.SplitSeq(string(p), "\x02") {
			name, value, ok := strings.Cut(strings.TrimRight(item, "\x01"), "\x01")
			if ok && strings.IndexByte(value, nameEnd) < 0 && !yield(name, value) {
				return
			}
		}
	}
}

// cutItem removes the first item from s. Ok reports whether it is a pair.
func cutItem(s string) (name, value, rest string, ok bool) {
	item, rest, _ := strings.Cut(s, "\x02")
	i := strings.IndexByte(item, nameEnd)
	if i <= 0 || i == len(item)-1 {
		return "", "", rest, false
	}
	return item[:i], item[i+1:], rest, true
}

// Get returns the value of name. If there are several, the last one counts, as in Java's map.
func (p Properties) Get(name string) (string, bool) {
	found, ok := "", false
	rest := string(p)
	if !strings.Contains(rest, name) { // a quick test, because most names are not there
		return "", false
	}
	for rest != "" {
		var n, v string
		var pair bool
		if n, v, rest, pair = cutItem(rest); pair && n == name {
			found, ok = v, true
		}
	}
	return found, ok
}

// Set replaces the value of name in its place, or adds the pair at the end. The error for a pair that cannot be
// stored matches [ErrProperty].
func (p Properties) Set(name, value string) (Properties, error) {
	if !storable(name) || !storable(value) {
		return p, invalidPair(name, value)
	}
	if !strings.Contains(string(p), name) {
		end := ""
		if p != "" && p[len(p)-1] != valueEnd {
			end = "\x02"
		}
		return Properties(string(p) + end + name + "\x01" + value + "\x02"), nil
	}
	var b strings.Builder
	b.Grow(len(p) + len(name) + len(value) + 3)
	done := false
	for rest := string(p); rest != ""; {
		item := rest
		var n string
		var pair bool
		n, _, rest, pair = cutItem(rest)
		item = item[:len(item)-len(rest)]
		if pair && n == name {
			if done {
				continue
			}
			done = true
			last := strings.HasSuffix(item, "\x02")
			b.WriteString(name + "\x01" + value)
			if last {
				b.WriteByte(valueEnd)
			}
			continue
		}
		b.WriteString(item)
	}
	if !done {
		if b.Len() > 0 && !strings.HasSuffix(b.String(), "\x02") {
			b.WriteByte(valueEnd)
		}
		b.WriteString(name + "\x01" + value + "\x02")
	}
	return Properties(b.String()), nil
}

// Delete returns the list without the pairs of a name.
func (p Properties) Delete(name string) Properties { return p.Rewrite(name, "") }

// Mentions reports whether a name could be in the list. The test is quick and also matches a part of another name or value.
func (p Properties) Mentions(name string) bool { return strings.Contains(string(p), name) }

// Rewrite returns the list without the pairs named drop ("" for none) and with more added at the end, in one copy.
func (p Properties) Rewrite(drop string, more Properties) Properties {
	drops := drop != "" && p.Mentions(drop)
	if !drops && more == "" {
		return p
	}
	var b strings.Builder
	b.Grow(len(p) + 1 + len(more))
	if drops {
		for rest := string(p); rest != ""; {
			item := rest
			var n string
			n, _, rest, _ = cutItem(rest) // an invalid item has the name ""
			if n != drop {
				b.WriteString(item[:len(item)-len(rest)])
			}
		}
	} else {
		b.WriteString(string(p))
	}
	if kept := b.String(); kept != "" && more != "" && kept[len(kept)-1] != valueEnd {
		b.WriteByte(valueEnd)
	}
	b.WriteString(string(more))
	return Properties(b.String())
}

// Map returns the list as Java's map has it: the last of several values counts.
func (p Properties) Map() map[string]string {
	return maps.Collect(p.All())
}

// Keys yields the words of a KEYS value, which are separated by single spaces. It skips empty words.
func Keys(value string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for k := range strings.SplitSeq(value, " ") {
			if k != "" && !yield(k) {
				return
			}
		}
	}
}

// Lookup is Get on the stored bytes, without a copy. It returns nil if the name is not there.
func Lookup(b []byte, name string) []byte {
	var found []byte
	for len(b) > 0 {
		item := b
		if i := bytes.IndexByte(b, valueEnd); i >= 0 {
			item, b = b[:i], b[i+1:]
		} else {
			b = nil
		}
		i := bytes.IndexByte(item, nameEnd)
		if i > 0 && i < len(item)-1 && string(item[:i]) == name {
			found = item[i+1:]
		}
	}
	return found
}
