package producer

import (
	"cmp"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// short reports whether requests to a broker use one-letter field names.
func (p *Producer) short(addr string) bool {
	if !p.opts.Dialect.ClientShortNames {
		return false
	}
	if v := p.client.Version(addr); v > 0 && v < remoting.Version326 {
		return false
	}
	_, old := p.old.Load(addr)
	return !old
}

// knowsFormat reports whether a broker's request format is known.
func (p *Producer) knowsFormat(addr string) bool {
	return !p.opts.Dialect.ClientShortNames || p.client.Met(addr)
}

// fallBack switches a broker to long field names after it rejected a request. It reports whether a retry can use them.
func (s *send) fallBack(addr string) bool {
	if !s.short || s.prepared.batch {
		return false
	}
	s.p.old.Store(addr, true)
	return true
}

// request is a command with room for its fields.
type request struct {
	remoting.Command
	fields [maxFields]remoting.Field
}

// releaseRequest takes back a request that the connection has encoded.
func (p *Producer) releaseRequest(req *request) {
	*req = request{}
	p.spareRequests.Put(req)
}

// newRequest builds the request for a try at queue q.
func (p *Producer) newRequest(r *prepared, q Queue, born int64, short bool) *request {
	req, ok := p.spareRequests.Get().(*request)
	if !ok {
		req = new(request)
	}
	code := remoting.SendMessageV2
	switch {
	case r.batch:
		code, short = remoting.SendBatchMessage, true
	case r.reply && short:
		code = remoting.SendReplyMessageV2
	case r.reply:
		code = remoting.SendReplyMessage
	case !short:
		code = remoting.SendMessage
	}
	names := longNames()
	if short {
		names = shortNames()
	}
	tries := cmp.Or(r.reconsumed, "0")
	values := [...]string{
		p.group, r.topic, p.opts.DefaultTopic, itoa(p.opts.DefaultTopicQueues), itoa(q.QueueID), itoa(int32(r.sysFlag)),
		strconv.FormatInt(born, 10), itoa(r.flag), r.properties, tries, "false", r.maxTries, strconv.FormatBool(r.batch), q.BrokerName,
	}
	fields := remoting.Fields(req.fields[:0])
	const propertiesField = 8 // sent even if it is empty
	for i, value := range values {
		needed := value != "" || i == propertiesField
		if names[i] != "" && needed {
			fields = append(fields, remoting.Field{Name: names[i], Value: value})
		}
	}
	if !short {
		fields = append(fields, remoting.Field{Name: "isUnitMode", Value: "false"}) // 3.1's spelling
	}
	req.Command = *remoting.NewRequest(code)
	req.Fields, req.Body = fields, r.body
	return req
}

// maxFields is the maximum number of header fields in a send.
const maxFields = 15

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// shortNames and longNames return a send's field names in the same order.
func shortNames() *[14]string {
	return &[...]string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n"}
}

func longNames() *[14]string {
	return &[...]string{
		"producerGroup", "topic", "defaultTopic", "defaultTopicQueueNums", "queueId", "sysFlag", "bornTimestamp", "flag", "properties",
		"reconsumeTimes", "unitMode", "maxReconsumeTimes", "batch", "bname",
	}
}
