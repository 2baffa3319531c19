package remote

import (
	"maps"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/network"
)

// named adds the broker's name to a queue.
func (x *call) named(q names.Queue) network.Queue {
	return network.Queue{Topic: q.Topic, BrokerName: x.core.Settings().Name, QueueID: q.ID}
}

// objectWith returns an object with one member.
func objectWith(key string, value []byte) []byte {
	o := fastjson.OpenObject(nil)
	o.B = append(o.Key(key), value...)
	return o.Close()
}

// listIn returns an object whose only member is a list.
func listIn[T any](key string, list []T, item func([]byte, T) []byte) []byte {
	return objectWith(key, fastjson.AppendArray(nil, list, item))
}

// appendIntTable appends a map as an object, sorted by key.
func appendIntTable(text []byte, table map[int32]int64) []byte {
	o := fastjson.OpenObject(text)
	for _, key := range slices.Sorted(maps.Keys(table)) {
		o.Int(strconv.Itoa(int(key)), table[key])
	}
	return o.Close()
}

func appendInt(text []byte, n int64) []byte { return strconv.AppendInt(text, n, 10) }

// appendDouble appends a number as Java prints a double: with a fraction.
func appendDouble(text []byte, v float64) []byte {
	at := len(text)
	text = strconv.AppendFloat(text, v, 'f', -1, 64)
	if !slices.Contains(text[at:], '.') {
		text = append(text, ".0"...)
	}
	return text
}
