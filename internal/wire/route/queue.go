package route

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/network"
)

// CompareQueues orders queues like the Java client: by topic, broker and id, comparing names by UTF-16 code units. All
// members of a group must use this order, or their shares overlap.
func CompareQueues(q, r network.Queue) int {
	return cmp.Or(CompareText(q.Topic, r.Topic), CompareText(q.BrokerName, r.BrokerName), cmp.Compare(q.QueueID, r.QueueID))
}

// CompareText compares by UTF-16 code units, like Java's String.compareTo. Unlike in byte order, characters above U+FFFF
// sort before U+E000.
func CompareText(s, t string) int {
	i := 0
	for i < len(s) && i < len(t) && s[i] == t[i] {
		i++
	}
	for i > 0 && i < len(s) && !utf8.RuneStart(s[i]) { // back up to the start of the differing character
		i--
	}
	if i == len(s) || i == len(t) {
		return cmp.Compare(len(s), len(t))
	}
	a, _ := utf8.DecodeRuneInString(s[i:])
	b, _ := utf8.DecodeRuneInString(t[i:])
	return cmp.Or(cmp.Compare(firstUnit(a), firstUnit(b)), cmp.Compare(a, b))
}

// firstUnit returns the first UTF-16 code unit of r.
func firstUnit(r rune) rune {
	const surrogates, beyond, bits = 0xD800, 0x10000, 10
	if r < beyond {
		return r
	}
	return surrogates + (r-beyond)>>bits
}

// SortQueues sorts queues and removes duplicates.
func SortQueues(queues []network.Queue) []network.Queue {
	slices.SortFunc(queues, CompareQueues)
	return slices.Compact(queues)
}

// AppendQueue appends a queue as the JSON of a Java MessageQueue.
func AppendQueue(b []byte, q network.Queue) []byte {
	b = fastjson.AppendString(append(b, `{"brokerName":`...), q.BrokerName)
	b = strconv.AppendInt(append(b, `,"queueId":`...), int64(q.QueueID), 10)
	b = fastjson.AppendString(append(b, `,"topic":`...), q.Topic)
	return append(b, '}')
}

// QueueKey is [fastjson.Object.Key] for a member whose key is a queue, which fastjson writes as an object.
func QueueKey(o *fastjson.Object, q network.Queue) []byte {
	o.Comma()
	return append(AppendQueue(o.B, q), ':')
}

// ReadQueue reads the form of [AppendQueue].
func ReadQueue(r *fastjson.Reader) (q network.Queue) {
	r.Into(fastjson.Members{
		"topic":      &q.Topic,
		"brokerName": &q.BrokerName,
		"queueId":    &q.QueueID,
	})
	return q
}

// AppendOffsets appends broadcast offsets in Java's JSON format, in which the keys are queue objects.
func AppendOffsets(b []byte, offsets map[network.Queue]int64) []byte {
	b = append(b, "{\n\t\"offsetTable\":{"...)
	for i, q := range slices.SortedFunc(maps.Keys(offsets), CompareQueues) {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, "{\n\t\t\t\"brokerName\":"...)
		b = fastjson.AppendString(b, q.BrokerName)
		b = append(b, ",\n\t\t\t\"queueId\":"...)
		b = strconv.AppendInt(b, int64(q.QueueID), 10)
		b = append(b, ",\n\t\t\t\"topic\":"...)
		b = fastjson.AppendString(b, q.Topic)
		b = append(b, "\n\t\t}:"...)
		b = strconv.AppendInt(b, offsets[q], 10)
	}
	return append(b, "\n\t}\n}"...)
}

// ParseOffsets parses the format of [AppendOffsets]. It ignores unknown fields.
func ParseOffsets(b []byte) (map[network.Queue]int64, error) {
	offsets := map[network.Queue]int64{}
	r := fastjson.NewFileReader(b)
	r.Member("offsetTable", func() {
		r.Object(func(key string) {
			q, err := ParseQueue(key)
			if err != nil {
				r.Fail(err)
				return
			}
			if offset := r.Int64(); offset >= 0 {
				offsets[q] = offset
			}
		})
	})
	return offsets, r.End()
}

// ParseQueue reads a queue that is the key of a member.
func ParseQueue(text string) (network.Queue, error) {
	r := fastjson.NewReader(text)
	q := ReadQueue(r)
	return q, r.End()
}
