package remote

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// readReceipt decodes the header of an acknowledgement or a change. For a retry copy, it returns the normal topic.
func readReceipt(x *call) (group, topic string, r core.Receipt) {
	f := &x.header
	group, topic = f.Text("consumerGroup"), f.Text("topic")
	r, x.invalid = parseHandle(f.Text("extraInfo"))
	r.QueueID, r.Offset = f.Int32("queueId"), f.Int64("offset")
	if r.Source != 0 {
		topic, _ = names.CutPopRetry(topic, group)
	}
	return group, topic, r
}

func ack(ctx context.Context, x *call) (*remoting.Command, error) {
	group, topic, r := readReceipt(x)
	return x.ok(), firstFailure(x.core.Pops.Ack(ctx, &x.who, group, topic, []core.Receipt{r}))
}

// firstFailure returns the first error of some acknowledgements. As in RocketMQ, a late one succeeds and has no effect.
func firstFailure(each []error, err error) error {
	for _, e := range each {
		if refusal.KindOf(e) != refusal.Expired {
			err = cmp.Or(err, e)
		}
	}
	return err
}

func changeInvisible(ctx context.Context, x *call) (*remoting.Command, error) {
	group, topic, r := readReceipt(x)
	r, err := x.core.Pops.Change(ctx, &x.who, group, topic, r, millis(x.header.Int64("invisibleTime")))
	return x.ok(appendTimes(nil, r)...), err
}

// Limits of one batch acknowledgement.
const (
	maxBatchAcks  = 4096 // messages
	maxBatchPairs = 64   // pairs of group and topic
)

// acks are the receipts of one group for one topic.
type acks struct {
	group, topic string
	receipts     []core.Receipt
}

// batchAck acknowledges what it can, and reports the first failure.
func batchAck(ctx context.Context, x *call) (*remoting.Command, error) {
	var list []acks
	if list, x.invalid = readBatchAck(x.req.Body); len(list) == 0 {
		list, x.invalid = []acks{{}}, cmp.Or(x.invalid, refusal.NoMessage.Errorf("the batch has no acks"))
	}
	var failure error
	for _, a := range list { // the hook sees one request for each group and topic
		x.req.Fields.Set("consumerGroup", a.group)
		x.req.Fields.Set("topic", a.topic)
		err := firstFailure(x.core.Pops.Ack(ctx, &x.who, a.group, a.topic, a.receipts))
		code := remoting.Success
		if err != nil {
			code, failure = x.responseTo(err).Code, cmp.Or(failure, err)
		}
		x.who.Answered(code)
	}
	return x.ok(), failure
}

// readBatchAck decodes the body of a batch acknowledgement. After an error, the list has what came before it.
func readBatchAck(body []byte) (list []acks, err error) {
	r, room := fastjson.NewReader(string(body)), maxBatchAcks
	r.Member("acks", func() {
		r.Array(func() {
			a := readAcks(r, room)
			if i := slices.IndexFunc(list, func(b acks) bool { return a.group == b.group && a.topic == b.topic }); i >= 0 {
				list[i].receipts = append(list[i].receipts, a.receipts...)
			} else {
				list = append(list, a)
			}
			room -= max(len(a.receipts), 1)
			if room < 0 || len(list) > maxBatchPairs {
				r.Fail(fmt.Errorf("a batch may acknowledge at most %d messages of %d groups and topics: split it", maxBatchAcks, maxBatchPairs))
			}
		})
	})
	return list, r.End()
}

// readAcks decodes one entry of a batch, in which bit i stands for the offset start+i. It stops once it has more than most receipts.
func readAcks(r *fastjson.Reader, most int) (a acks) {
	var start core.Receipt
	var source int32
	var set []byte
	var err error
	r.Object(func(key string) {
		switch key {
		case "c", "consumerGroup":
			a.group = r.Text()
		case "t", "topic":
			a.topic = r.Text()
		case "r", "retry":
			source = r.Int32()
		case "so", "startOffset":
			start.Offset = r.Int64()
		case "q", "queueId":
			start.QueueID = r.Int32()
		case "rq", "reviveQueueId":
			start.Ordered = r.Int32() == orderedRevive
		case "pt", "popTime":
			start.Time = r.Int64()
		case "it", "invisibleTime":
			start.Invisible = r.Int64()
		case "b", "bitSet":
			set, err = base64.StdEncoding.DecodeString(r.Text())
		}
	})
	knownSource := 0 <= source && source <= maxSource
	offsetsFit := 0 <= start.Offset && start.Offset <= math.MaxInt64-8*int64(len(set))
	if err != nil || !knownSource || !offsetsFit {
		r.Fail(fmt.Errorf("invalid ack with r=%d and so=%d: want r from 0 to %d, a queue offset in so, and base64 in b", source, start.Offset, maxSource))
		return a
	}
	start.Source = int8(source)
	for i, b := range set {
		for ; b != 0 && len(a.receipts) <= most; b &= b - 1 {
			one := start
			one.Offset += 8*int64(i) + int64(bits.TrailingZeros8(b))
			a.receipts = append(a.receipts, one)
		}
	}
	return a
}
