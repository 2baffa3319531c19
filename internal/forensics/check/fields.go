package check

import (
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/message"
)

// knownFlags are the bits of the system flag that some line of RocketMQ uses.
const knownFlags = message.FlagCompressed | message.FlagMultiTags | message.FlagRollback | message.FlagBornHostIPv6 | message.FlagStoreHostIPv6 |
	message.FlagNeedUnwrap | message.FlagInnerBatch | message.FlagZLIB | 0x400 // the third compression bit

// checkFields reports impossible values in a record's header. Without a seal, they are the only sign
// of damage there.
func checkFields(r *read.LogRecord, out *reporter) {
	if r.QueueOffset|r.PreparedTransactionOffset|r.StoreTimestamp >= 0 && r.QueueID|r.ReconsumeTimes >= 0 &&
		r.SysFlag&^knownFlags == 0 && uint32(r.BornHost.Port|r.StoreHost.Port) <= math.MaxUint16 {
		return
	}
	for _, f := range []struct {
		what, expected string
		value          int64
		wrong          bool
	}{
		{"queue id", "0 or more", int64(r.QueueID), r.QueueID < 0},
		{"queue offset", "0 or more", r.QueueOffset, r.QueueOffset < 0},
		{"system flag", fmt.Sprintf("bits of %#x", int32(knownFlags)), int64(r.SysFlag), r.SysFlag&^knownFlags != 0},
		{"port of the born host", "0 to 65535", int64(r.BornHost.Port), uint32(r.BornHost.Port) > math.MaxUint16},
		{"store time", "0 or more", r.StoreTimestamp, r.StoreTimestamp < 0},
		{"port of the store host", "0 to 65535", int64(r.StoreHost.Port), uint32(r.StoreHost.Port) > math.MaxUint16},
		{"reconsume count", "0 or more", int64(r.ReconsumeTimes), r.ReconsumeTimes < 0},
		{"prepared message offset", "0 or more", r.PreparedTransactionOffset, r.PreparedTransactionOffset < 0},
	} {
		if f.wrong {
			out.report(wrongField(r, f.what, f.expected, f.value))
		}
	}
}

// wrongField returns the finding for an impossible number in a record's header.
func wrongField(r *read.LogRecord, what, expected string, value int64) finding.Finding {
	return badHeader(r, expected, finding.Decimal(value), fmt.Sprintf("the record's %s is %d", what, value))
}

func badHeader(r *read.LogRecord, expected, found, text string) finding.Finding {
	f := finding.Finding{Kind: finding.WrongField, Severity: finding.Error, Expected: expected, Found: found, Text: text}
	f.File, f.Offset = read.PlaceOf(r)
	f.From, f.To = r.PhysicalOffset, r.PhysicalOffset+int64(r.Size)
	return f
}
