package revive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// OrderFile holds the last ordered pop of each queue.
const OrderFile = layout.OrderInfo

// Orders is the content of [OrderFile], by "topic@group" and queue id. Each pop is an object:
//
//	popTime i   time of the pop and invisible time, ms
//	o           the first queue offset, then the distances from it
//	ot oc       by queue offset: a changed deadline, and the number of earlier pops
//	cm          bits of the acknowledged messages
//	l a         time of the last pop, attempt id
type Orders map[string]map[int32]Order

// Order is one ordered pop.
type Order struct {
	Time      int64 // ms
	AttemptID string
	Messages  []Ordered
}

// Ordered is one message of an [Order].
type Ordered struct {
	Offset, Deadline int64 // queue offset; ms
	Tries            int32
	Acked            bool
}

// DecodeOrders reads the text of [OrderFile].
func DecodeOrders(text []byte) (Orders, error) {
	all, in := Orders{}, fastjson.NewFileReader(text)
	in.Object(func(member string) {
		if member != "table" {
			return
		}
		in.Object(func(key string) {
			all[key] = map[int32]Order{}
			in.Object(func(queue string) {
				id, err := strconv.ParseUint(queue, 10, 31)
				if err != nil {
					in.Fail(fmt.Errorf("invalid queue id %.40q", queue))
				}
				if o := decodeOrder(in); len(o.Messages) > 0 {
					all[key][int32(id)] = o
				}
			})
		})
	})
	if err := in.End(); err != nil {
		return nil, err
	}
	return all, nil
}

func decodeOrder(in *fastjson.Reader) (o Order) {
	var invisible, acked int64
	deadlines, counts := map[string]int64{}, map[string]int32{}
	in.Object(func(key string) {
		switch key {
		case "popTime":
			o.Time = in.Int64()
		case "a":
			o.AttemptID = in.Clone()
		case "i":
			invisible = in.Int64()
		case "cm":
			acked = in.Int64()
		case "o":
			in.Array(func() { o.Messages = append(o.Messages, Ordered{Offset: in.Int64()}) })
		case "ot":
			in.Object(func(at string) { deadlines[at] = in.Int64() })
		case "oc":
			in.Object(func(at string) { counts[at] = in.Int32() })
		}
	})
	for i := range o.Messages {
		m := &o.Messages[i]
		if i > 0 {
			m.Offset += o.Messages[0].Offset
		}
		at := strconv.FormatInt(m.Offset, 10)
		m.Deadline, m.Tries, m.Acked = cmp.Or(deadlines[at], o.Time+invisible), counts[at]+1, uint64(acked)>>i&1 != 0
	}
	return o
}

// AppendTo appends the text of the file. Each pop must have a message.
func (all Orders) AppendTo(b []byte) []byte {
	table := fastjson.OpenObject(append(b, `{"table":`...))
	for _, key := range slices.Sorted(maps.Keys(all)) {
		queues := fastjson.OpenObject(table.Key(key))
		for _, id := range slices.Sorted(maps.Keys(all[key])) {
			queues.B = all[key][id].appendTo(queues.Key(strconv.Itoa(int(id))))
		}
		table.B = queues.Close()
	}
	return append(table.Close(), '}')
}

func (o Order) appendTo(b []byte) []byte {
	var acked int64
	var distances []int64
	first, deadlines, counts := o.Messages[0], fastjson.OpenObject(nil), fastjson.OpenObject(nil)
	for i, m := range o.Messages {
		distances = append(distances, m.Offset-first.Offset)
		if m.Acked {
			acked |= 1 << i
		}
		at := strconv.FormatInt(m.Offset, 10)
		deadlines.Int(at, m.Deadline)
		counts.Int(at, int64(m.Tries-1))
	}
	distances[0] = first.Offset
	out := fastjson.OpenObject(b)
	if o.AttemptID != "" {
		out.Text("a", o.AttemptID)
	}
	out.Int("cm", acked)
	out.Int("i", max(1, first.Deadline-o.Time))
	out.Int("l", o.Time)
	out.B = appendDistances(out.Key("o"), distances, 0)
	out.B = append(out.Key("oc"), counts.Close()...)
	out.B = append(out.Key("ot"), deadlines.Close()...)
	out.Int("popTime", o.Time)
	return out.Close()
}
