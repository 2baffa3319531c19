package recovery

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// pastEnd describes what follows the last readable record of the log.
type pastEnd struct {
	Records, Bytes int64 // whole records that are not left over from an earlier cut
	First, Last    int64 // their physical offsets
	Stale          int64 // records left over from an earlier cut
	NotZero        bool  // some bytes are not zero
	End            int64 // offset after the last nonzero byte or the last record
}

// scanPastEnd searches the rest of the log for whole records. RocketMQ does not zero what it cuts, so a record is stale if
// an earlier record has its queue offset, or if it is older than the last good record. That second test fails when the clock
// has gone back, so it is left out in the part of the log that we wrote, and from a record on that continues a damaged one.
func (w *walk) scanPastEnd(ctx context.Context, rest []mappedfile.SegmentInfo) error {
	w.beyond, w.misnamed, w.olderOnly = pastEnd{First: -1, Last: -1, End: w.end}, nil, false
	w.afterDamaged, w.continued = -1, false
	if h, err := w.log.Peek(w.end); err == nil { // after a cut, the new end falls somewhere inside an old record
		w.afterDamaged = w.end + int64(h.Size)
	}
	for _, s := range rest {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := w.scanRest(s.Start, max(w.end, s.Start)); err != nil {
			return err
		}
	}
	if w.stop == nil && w.beyond.Records > 0 {
		first := rest[0]
		w.stop = &mappedfile.CorruptError{
			File: first.Name, Offset: w.end - first.Start,
			Err: fmt.Errorf("%w: zeros, followed by records", commitlog.ErrMagic),
		}
	}
	return nil
}

func (w *walk) scanRest(start, offset int64) error {
	end, err := w.log.Queue().NonZeroEnd(start, offset)
	if err != nil || end == offset {
		return err
	}
	return readSegment(w.log, start, func(file string, b []byte) error {
		w.beyond.NotZero = true
		w.beyond.End = max(w.beyond.End, end)
		if offset == start {
			w.trackMisnamed(file, b, start, end)
		}
		s := commitlog.NewBytesScanner(file, start, b)
		s.CheckTorn = w.unclean
		s.SeekTo(offset)
		for {
			for w.zeros.Next(s) {
				w.countPastEnd(s.Record())
			}
			validBlank := s.Ending() == commitlog.EndBlank && w.validBlank(b, start, s.Offset())
			if validBlank || s.Ending() == commitlog.EndOfSegment || !s.ResumeBefore(end) {
				return nil
			}
		}
	})
}

// trackMisnamed records a segment past the end whose first record states another place. Its bytes b are zero from end on.
func (w *walk) trackMisnamed(file string, b []byte, start, end int64) {
	if r, err := commitlog.Decode(b); err == nil && r.PhysicalOffset != start {
		text := "by its first record, this file may be the segment " + mappedfile.SegmentName(r.PhysicalOffset)
		w.misnamed = append(w.misnamed, Warning{Kind: kinds.StaleRecords, File: file, From: start, To: end, Text: text})
	}
}

// keepMisnamed saves what is cut if that includes a file with a wrong name. Its records look stale, but may be the only copy.
func (p *logPlanner) keepMisnamed() {
	for _, w := range p.w.misnamed {
		p.d.keep = p.w.beyond
		w.Text += "; it is cut" + keptIn(p.FS)
		p.d.warn(w)
	}
}

// keepOlder saves what is cut if only their store times make records look stale, because the clock may have gone back.
// Only the caller's choice cuts them without a copy.
func (p *logPlanner) keepOlder() {
	if !p.w.olderOnly || p.d.Refused != nil {
		return
	}
	p.d.mayBeSound = p.opts.OnDamage == Refuse
	if p.d.keep.End == 0 {
		p.d.keep.End, p.d.keepIfRoom = p.w.beyond.End, true
	}
}

// countPastEnd counts a record past the end as good or stale.
func (w *walk) countPastEnd(r *commitlog.Record) {
	repeats := false
	_ = w.derive.Units(r, func(p derive.Placement) error {
		if w.repeatsOffset(p) {
			repeats = repeats || derive.IsOwn(r, string(p.Topic), p.QueueID) // a claim may be false
		}
		return nil
	})
	if r.PhysicalOffset == w.afterDamaged && !repeats {
		w.continued = true
	}
	mayBeLeftOver := !w.wroteLast && r.PhysicalOffset >= w.ownEnd && !w.continued
	older := mayBeLeftOver && ages.Earlier(r.StoreTimestamp, w.lastTime)
	if !repeats {
		w.beyond.End = max(w.beyond.End, r.PhysicalOffset+int64(r.Size))
		w.olderOnly = w.olderOnly || older
	}
	if older || repeats {
		w.beyond.Stale++
		return
	}
	if batchlog.IsHead(r) {
		w.headPastEnd = r.PhysicalOffset
	}
	w.beyond.Records++
	w.beyond.Bytes += int64(r.Size)
	if w.beyond.First < 0 {
		w.beyond.First = r.PhysicalOffset
	}
	w.beyond.Last = r.PhysicalOffset
}

// repeatsOffset reports whether a record before the end has the queue offset of p. For a queue without walked records, its
// units decide.
func (w *walk) repeatsOffset(p derive.Placement) bool {
	if sp := w.queues[names.Queue{Topic: string(p.Topic), ID: p.QueueID}]; sp != nil {
		return p.QueueOffset <= sp.last
	}
	return w.offsetTaken != nil && w.offsetTaken(p, w.end)
}

// hiddenRecords describes whole records after a blank, where no reader finds them.
type hiddenRecords struct {
	file  string
	blank int64 // physical offset of the blank
	derive.Hidden
}

// validBlank reports whether the blank at offset states the remaining length of its segment and hides no live records. b
// holds the segment that begins at start.
func (w *walk) validBlank(b []byte, start, offset int64) bool {
	at := offset - start
	return int64(binary.BigEndian.Uint32(b[at:])) == w.log.SegmentSize()-at && !w.badBlanks[offset]
}

// scanAfterBlank searches for whole records after the blank that ends a segment. After an invalid blank they mean
// damage. After a valid one they may be left over from a cut by RocketMQ.
func (w *walk) scanAfterBlank(p *segmentScan, file string, b []byte, start, offset int64) {
	if w.onlyZerosFrom(b, start, offset+commitlog.BlankSize) {
		return
	}
	found := &hiddenRecords{file: file, blank: offset}
	after := commitlog.NewBytesScanner(file, start, b)
	after.CheckTorn = w.unclean
	after.SeekTo(offset)
	after.Next()
	notBefore := p.lastTime
	if w.wroteLast && offset >= w.ownEnd { // our recovery has left nothing there
		notBefore = 0
	}
	for after.Resume() {
		for w.zeros.Next(after) {
			found.Add(after.Record(), notBefore)
		}
	}
	if found.Records == 0 {
		return
	}
	if found.BlankIsFalse(!w.validBlank(b, start, offset)) {
		p.end, p.continues = offset, false
		p.stop = &mappedfile.CorruptError{File: file, Offset: offset - start, Err: fmt.Errorf(
			"%w: a blank of %d bytes where %d remain in the file, followed by records",
			commitlog.ErrSize, binary.BigEndian.Uint32(b[offset-start:]), start+w.log.SegmentSize()-offset)}
		return
	}
	p.hidden = found
}

// onlyZerosFrom reports whether b, the segment at start, holds only zeros from offset on. It does not touch a long
// range, because each page of a hole would take memory.
func (w *walk) onlyZerosFrom(b []byte, start, offset int64) bool {
	const long = 64 << 10
	rest := b[offset-start:]
	if len(rest) > long {
		if end, err := w.log.Queue().NonZeroEnd(start, offset); err == nil {
			return end == offset
		}
	}
	return mappedfile.AllZero(rest)
}

// markBlanks marks the blanks that turned out to be damage, and reports whether the walk must be repeated.
func (p *logPlanner) markBlanks() bool {
	found := false
	for _, h := range p.w.hidden {
		if h.BlankIsFalse(false) {
			p.badBlanks[h.blank] = true
			found = true
		}
	}
	return found
}

// warnOfHidden warns about hidden records that are not known to be stale.
func (p *logPlanner) warnOfHidden() {
	for _, h := range p.w.hidden {
		if h.blank >= p.w.end || h.Stale() {
			continue
		}
		at := h.blank % p.Log.SegmentSize()
		p.d.warn(Warning{
			Kind: kinds.Hidden, File: h.file, Offset: at, From: h.blank, To: h.blank - at + p.Log.SegmentSize(),
			Text: fmt.Sprintf("%d whole records follow the blank at %d, which ends this file; they stay there and enter no queue", h.Records, h.blank),
		})
	}
}

func (p *logPlanner) zeroRules() derive.ZeroRules {
	stop := derive.Stop{DurableOffset: p.checkpointed(), DurableTime: p.Checkpoint.Physic}
	if p.Hint != nil {
		stop.Ours, stop.SameBoot = p.Hint.LogEnd < 0, p.Hint.SameBoot
	}
	return derive.NewZeroRules(p.Derive.Dialect, p.Log.SegmentSize(), stop)
}

// warnOfZeros reports the records that were kept although they look torn.
func (p *logPlanner) warnOfZeros() {
	if len(p.w.zeroed) == 0 {
		return
	}
	first, last := p.w.zeroed[0], p.w.zeroed[len(p.w.zeroed)-1]
	file, at := p.placeOf(first)
	text := fmt.Sprintf("the record at %d has", first)
	if len(p.w.zeroed) > 1 {
		text = fmt.Sprintf("%d records at %d to %d have", len(p.w.zeroed), first, last)
	}
	p.d.warn(Warning{
		Kind: kinds.Zeros, File: file, Offset: at, From: first, To: last,
		Text: text + " zero bytes in the properties, where no checksum covers them; a power cut does not explain the zeros, so they are kept",
	})
}
