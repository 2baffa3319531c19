package change

import (
	"bytes"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

// reserveSeal gives the record at b[from:] a seal, if it is to have one.
func (c *Change) reserveSeal(b []byte, from int, p message.Properties) []byte {
	if c.encoder.NoSeal || c.isUnsealed && !HasZeros(p) {
		return b
	}
	return commitlog.ReserveSeal(b, from)
}

// unseal takes the seals from the runs from that one on, and from the records that follow them. It is for a change that is too
// large only with its seals. Records with zeros in their properties keep theirs; see needsChecksum.
func (c *Change) unseal(run int) {
	at := 0
	if run > 0 {
		at = c.Runs[run-1].To
	}
	rest := c.Records[at:]
	c.Records = c.Records[:at]
	var record []byte // a copy, because the shorter record may overlap it
	for len(rest) > 0 {
		record = append(record[:0], rest[:RecordSize(rest)]...)
		r, _ := commitlog.Decode(record) // it was just encoded
		if bytes.IndexByte(r.Properties, 0) < 0 {
			r.Seal = commitlog.Unsealed
		}
		c.Records, rest, at = r.AppendTo(c.Records), rest[r.Size:], at+int(r.Size)
		if run < len(c.Runs) && at == c.Runs[run].To {
			if run > 0 {
				c.Runs[run].From = c.Runs[run-1].To
			}
			c.Runs[run].To = len(c.Records)
			run++
		}
	}
}

// Fits reports whether all records have at most limit bytes. If their seals pass the limit, the change does without seals from now on.
func (c *Change) Fits(limit int64) bool {
	if int64(len(c.Records)) > limit && !c.isUnsealed {
		c.unseal(0)
		c.isUnsealed = true
	}
	return int64(len(c.Records)) <= limit
}
