package commitlog

import (
	"hash/crc32"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// isStale reports whether the wrong CRC property of a record is that of its original.
//
// A broker that does not write the property copies it like any other, into retries, delayed deliveries and forwarded messages. There
// it may come last again. Such a record shows that it is a copy, and its digits have nothing to do with its bytes. In a damaged
// copy they mostly have: one bit or one digit is all that differs. About one stale record in a million is that close by chance.
func isStale(record []byte, stored, computed uint32) bool {
	r, err := Decode(record)
	if err != nil || stored > math.MaxInt32 || !isCopy(&r) {
		return false
	}
	return !differsInOneDigit(stored, computed) && !r.partsBefore(len(record)).oneBitExplains(len(record)-PropertyCRCSize, stored^computed)
}

// traces are properties that a retry, a wait, a transaction or a consumer leaves in a message.
var traces = []string{
	message.PropertyRetryTopic, message.PropertyRealTopic, message.PropertyProducerGroup,
	"ORIGIN_MESSAGE_ID", "1ST_POP_TIME", "POP_CK", "MIN_OFFSET", "MAX_OFFSET",
}

// isCopy reports whether a record may repeat an earlier one.
func isCopy(r *Record) bool {
	has := func(name string) bool { return message.Lookup(r.Properties, name) != nil }
	sentAsFetched := r.BornHost != r.StoreHost && !has(message.PropertyWait) && !has(message.PropertyUniqueKey) // a new message has one
	return sentAsFetched || slices.ContainsFunc(traces, has) || r.ReconsumeTimes > 0 || names.OfGroup(r.Topic)
}

func differsInOneDigit(a, b uint32) bool {
	n := 0
	for ; a != b; a, b = a/10, b/10 {
		if a%10 != b%10 {
			n++
		}
	}
	return n == 1
}

// oneBitExplains reports whether one bit outside the body changes the CRC of the first n bytes by a difference. A CRC is linear, so
// the change depends only on the bit's distance from the end.
func (p parts) oneBitExplains(n int, difference uint32) bool {
	change := uint32(1)
	for at := n - 1; at >= 0; at-- {
		for range 8 {
			change = change>>1 ^ -(change&1)&crc32.IEEE
			if change&math.MaxInt32 == difference && (at < p.body || at >= p.bodyEnd) {
				return true
			}
		}
	}
	return false
}
