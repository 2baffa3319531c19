package groupadmin

import (
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// settings is a group as RocketMQ has described it.
type settings struct {
	paused bool
	others [][2]string // the names and the JSON of the members that go back unchanged
}

// decodeGroups reads a table of groups. It drops the attributes, because an update must name only their changes.
func decodeGroups(body []byte) (map[string]settings, error) {
	all, r := map[string]settings{}, fastjson.NewReader(string(body))
	r.Member("subscriptionGroupTable", func() {
		r.Object(func(name string) {
			var g settings
			r.Object(func(member string) {
				if member == "consumeEnable" {
					g.paused = !r.Bool()
				} else if member != "attributes" {
					g.others = append(g.others, [2]string{member, r.Raw()})
				}
			})
			all[name] = g
		})
	})
	return all, r.End()
}

func (g *settings) encode() []byte {
	o := fastjson.OpenObject(nil)
	o.Bool("consumeEnable", !g.paused)
	for _, m := range g.others {
		o.B = append(o.Key(m[0]), m[1]...)
	}
	return o.Close()
}

// decodeOffsets reads a table whose keys are queues. A value is a group's progress, or just its offset.
func decodeOffsets(body []byte) (map[names.Queue]Queue, error) {
	all, r := map[names.Queue]Queue{}, fastjson.NewReader(string(body))
	r.Member("offsetTable", func() {
		r.Object(func(key string) {
			q, err := route.ParseQueue(key)
			if err != nil {
				r.Fail(err)
			}
			all[names.Queue{Topic: q.Topic, ID: q.QueueID}] = readProgress(r, q.QueueID)
		})
	})
	return all, r.End()
}

func readProgress(r *fastjson.Reader, id int32) Queue {
	q := Queue{ID: id}
	if rest, _ := r.Peek(); !strings.HasPrefix(rest, "{") {
		q.FirstUnfinished = r.Int64()
		return q
	}
	r.Into(fastjson.Members{
		"brokerOffset":   &q.End,
		"consumerOffset": &q.FirstUnfinished,
	})
	return q
}
