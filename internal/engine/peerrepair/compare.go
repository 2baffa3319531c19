package peerrepair

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Comparison is what the copies of a span have shown.
type Comparison struct {
	// Next is the physical offset after the last compared record.
	Next int64
	// Unheard is not nil if a peer has stopped answering.
	Unheard error
	// Lacking counts the peers that do not have the segment.
	Lacking int

	sum      uint32 // with the first choice of each dispute
	disputes []dispute
	damaged  []damagedRange
}

// dispute is a record, or a part of a blank, whose copies differ.
type dispute struct {
	at      int64
	own     []byte
	choices [][]byte // the sound versions, the likeliest first
	chosen  int
}

// Compare reads a span of the own log and of each peer. The error is about the own log.
func Compare(l Log, s Span, peers []Peer) (*Comparison, error) {
	w, c := newWindow(l, s, peers), &Comparison{}
	var versions [][]byte
	for inBlank := false; w.err == nil && w.at < s.End; {
		if w.at >= s.Until && !inBlank { // a blank is compared to its end
			break
		}
		n, sound := min(chunkSize, s.End-w.at), func([]byte) bool { return true }
		w.damaged = false
		if !inBlank {
			n, sound, inBlank = w.nextPiece()
		}
		versions = w.front(versions[:0], n)
		if w.err == nil {
			c.add(w.at, versions, sound)
			c.trackDamage(w.at, n, w.damaged && !sound(vote(versions)), w.storeTime)
			w.advance(int(n))
		}
	}
	c.Next, c.Unheard, c.Lacking = w.at, w.unheard, w.lacking
	return c, w.err
}

// nextPiece returns the length of what the window starts with, and the test for its versions. That is a record, the
// header of a blank, or damage that all copies have.
func (w *window) nextPiece() (n int64, sound func([]byte) bool, blank bool) {
	if n = w.recordSize(); n > 0 {
		return n, w.isRecord, false
	}
	header := commitlog.AppendBlank(nil, int(w.log.SegmentSize-w.at%w.log.SegmentSize))
	isHeader := func(b []byte) bool { return bytes.Equal(b, header) }
	if heads := w.front(nil, commitlog.BlankSize); slices.ContainsFunc(heads, isHeader) || isHeader(vote(heads)) {
		return commitlog.BlankSize, isHeader, true
	}
	n, w.damaged = w.damageSize(), true
	if r, err := commitlog.Decode(vote(w.front(nil, n))); err == nil { // the copies may be damaged in different bytes
		n = int64(r.Size)
	}
	return n, w.isRecord, false
}

// isRecord reports whether b is a sound record for the start of the window.
func (w *window) isRecord(b []byte) bool {
	scan := commitlog.NewBytesScanner("", w.at, b)
	return scan.Next() && int(scan.Record().Size) == len(b)
}

// add records the versions of one piece. The own one comes first.
func (c *Comparison) add(at int64, versions [][]byte, sound func([]byte) bool) {
	own := versions[0]
	var choices [][]byte
	if slices.ContainsFunc(versions[1:], func(b []byte) bool { return !bytes.Equal(b, own) }) {
		for _, b := range append([][]byte{vote(versions)}, versions...) {
			if sound(b) && !slices.ContainsFunc(choices, func(known []byte) bool { return bytes.Equal(known, b) }) {
				choices = append(choices, bytes.Clone(b))
			}
		}
	}
	onlyOwnIsSound := len(choices) == 1 && bytes.Equal(choices[0], own)
	if len(choices) == 0 || onlyOwnIsSound {
		c.sum = ExtendSum(c.sum, own)
		return
	}
	slices.SortStableFunc(choices, func(a, b []byte) int { return cmp.Compare(suspicion(a), suspicion(b)) })
	c.sum = ExtendSum(c.sum, choices[0])
	c.disputes = append(c.disputes, dispute{at: at, own: bytes.Clone(own), choices: choices})
}

// vote returns the most frequent value of each byte. In a tie the earlier version wins.
func vote(versions [][]byte) []byte {
	if len(versions) == 0 {
		return nil
	}
	out, column := bytes.Clone(versions[0]), make([]byte, len(versions))
	for i := range out {
		for k, b := range versions {
			column[k] = b[i]
		}
		for k, most := 0, 0; most < len(column)-k; k++ {
			if n := bytes.Count(column, column[k:k+1]); n > most {
				out[i], most = column[k], n
			}
		}
	}
	return out
}

// suspicion ranks a version by signs that outweigh a majority: being a filler, its seal or CRC property, and zeros at its end. Lower is better.
func suspicion(b []byte) int {
	r, err := commitlog.Decode(b)
	if err == nil && derive.StandsForLoss(&r) {
		return 2
	}
	if stored, computed, ok := commitlog.PropertyCRC(b); ok && stored == computed || r.Seal == commitlog.Sealed {
		return -1
	}
	if err == nil && bytes.HasSuffix(r.Properties, []byte{0}) {
		return 1
	}
	return 0
}

// Disputed reports whether a peer has a sound version of something that differs in the own log.
func (c *Comparison) Disputed() bool { return len(c.disputes) > 0 }

// maxTries limits the combinations that Match tries. Each wrong one has a chance of 1 in 2^32 to match.
const maxTries = 1 << 12

// Match looks for the versions that give the span a checksum, and reports whether it has found them. Otherwise the
// likeliest versions stay chosen.
func (c *Comparison) Match(sum uint32) bool {
	// A try differs from the one before it in one more dispute, so those with few changes come first.
	type try struct {
		before, dispute, choice int
		sum                     uint32
	}
	var changes []try
	for i, d := range c.disputes {
		for k := 1; k < len(d.choices); k++ {
			changes = append(changes, try{0, i, k, sumChange(d.choices[0], d.choices[k], c.Next-d.at-int64(len(d.own)))})
		}
	}
	tries := []try{{dispute: -1, sum: c.sum}}
	for i := 0; i < len(tries); i++ {
		if tries[i].sum == sum {
			for t := tries[i]; t.dispute >= 0; t = tries[t.before] {
				c.disputes[t.dispute].chosen = t.choice
			}
			return true
		}
		for k := 0; k < len(changes) && len(tries) < maxTries; k++ {
			if t := changes[k]; t.dispute > tries[i].dispute {
				tries = append(tries, try{i, t.dispute, t.choice, tries[i].sum ^ t.sum})
			}
		}
	}
	return false
}

// Patches returns the chosen versions that differ from the own log. Neighbours become one patch.
func (c *Comparison) Patches() (patches []Patch) {
	end := int64(-1)
	for _, d := range c.disputes {
		b := d.choices[d.chosen]
		if bytes.Equal(b, d.own) {
			continue
		}
		if d.at != end {
			patches = append(patches, Patch{At: d.at})
		}
		last := &patches[len(patches)-1]
		last.Bytes, end = append(last.Bytes, b...), d.at+int64(len(b))
	}
	return patches
}
