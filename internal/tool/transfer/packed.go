package transfer

import (
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/compress"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// plainBody returns a record's body as the producer supplied it, up to the size of the largest message.
func plainBody(r *commitlog.Record) ([]byte, error) {
	if kind := r.SysFlag.Compression(); kind != "" {
		return compress.Unpack(kind, r.Body, MaxRecord)
	}
	return r.Body, nil
}

// unpack returns what a consumer gets from a batch record of 5.x, as ordinary messages. They are valid as long as r.
// A batch without a valid list of messages becomes one message.
func unpack(r *Record) []Record {
	const batchFlags = message.FlagInnerBatch | message.FlagNeedUnwrap
	whole := *r
	whole.SysFlag &^= batchFlags
	if !derive.IsPacked(&r.Record) {
		return []Record{whole}
	}
	var inner []commitlog.Record
	body, err := plainBody(&r.Record)
	if err == nil {
		inner, err = derive.Unpack(&r.Record, body)
	}
	list := make([]Record, len(inner))
	for i := 0; i < len(inner) && err == nil; i++ {
		inner[i].SysFlag &^= batchFlags
		b := inner[i].AppendTo(nil)
		if r.hasCRC {
			b, err = commitlog.ReservePropertyCRC(b, 0)
		}
		list[i] = *r
		if err == nil {
			list[i].Record, err = commitlog.Decode(b)
		}
	}
	whole.stillPacked = true
	if err != nil {
		return []Record{whole}
	}
	return list
}

// messages is [Spool.All] with the batch records of 5.x unpacked.
func (s *Spool) messages() iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		for r, err := range s.All() {
			if err != nil || !r.SysFlag.Has(message.FlagInnerBatch) {
				if !yield(r, err) {
					return
				}
				continue
			}
			for _, m := range unpack(r) {
				if !yield(&m, nil) {
					return
				}
			}
		}
	}
}
