package derive

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/message"
)

// Packing holds the bits of the system flag that describe compression.
const Packing = message.FlagCompressed | message.FlagZLIB | 0x400

// IsPacked reports whether the body of r is a list of messages.
func IsPacked(r *commitlog.Record) bool {
	return r.SysFlag.Has(message.FlagInnerBatch) && r.SysFlag.Has(message.FlagNeedUnwrap)
}

// Unpack returns the messages in body, the uncompressed body of r. As in RocketMQ's client, each has its own queue offset, flag, body
// and properties. The other fields describe r.
func Unpack(r *commitlog.Record, body []byte) ([]commitlog.Record, error) {
	items, err := batchbody.Decode(body)
	list := make([]commitlog.Record, len(items))
	for i, item := range items {
		m := *r
		m.QueueOffset, m.SysFlag = r.QueueOffset+int64(i), r.SysFlag&^Packing
		m.Flag, m.Body, m.BodyCRC, m.Properties = item.Flag, item.Body, message.CRC(item.Body), []byte(item.Properties)
		list[i] = m
	}
	return list, err
}
