package remote

import (
	"maps"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
)

// appendQueue appends the JSON of a Java MessageQueue of this broker.
func (x *call) appendQueue(text []byte, q names.Queue) []byte {
	return appendBrokerQueue(text, meta.BrokerQueue{Queue: q, Broker: x.core.Settings().Name})
}

func appendBrokerQueue(text []byte, q meta.BrokerQueue) []byte {
	return route.AppendQueue(text, network.Queue{Topic: q.Topic, BrokerName: q.Broker, QueueID: q.ID})
}

func readQueue(r *fastjson.Reader) meta.BrokerQueue {
	q := route.ReadQueue(r)
	return meta.BrokerQueue{Topic: q.Topic, ID: q.QueueID, Broker: q.BrokerName}
}

// queueKey begins a member of an object whose keys are MessageQueue objects, as the Java tools expect.
func (x *call) queueKey(o *fastjson.Object, q names.Queue) []byte {
	o.Comma()
	return append(x.appendQueue(o.B, q), ':')
}

// listIn returns an object whose only member is a list.
func listIn[T any](key string, list []T, item func([]byte, T) []byte) []byte {
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key(key), list, item)
	return o.Close()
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
