package why

import (
	"bytes"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// checkTags compares the tags code of a unit.
func (w *tracer) checkTags(r *read.LogRecord, u read.QueueUnit) error {
	tag := w.dir.Properties(r.Properties)[message.PropertyTags]
	code, where, err := tagsCode(w.dir, u)
	if err != nil {
		return err
	}
	want := message.TagsCode(tag)
	_ = w.deriver.Units(&r.Record, func(p derive.Placement) error {
		if bytes.Equal(p.Topic, r.Topic) && p.QueueID == r.QueueID {
			want = p.Unit.TagsCode
		}
		return nil
	})
	switch {
	case where == "":
		return w.step("tags code", StepBroken, u.File, u.Offset+12, "the unit points to a missing extension: tag filters give wrong results")
	case code != want:
		return w.step("tags code", StepBroken, u.File, u.Offset+12, "the code is %d, but tag %q has %d: subscribers of the tag do not get the message", code, tag, want)
	case tag == "":
		return w.step("tags code", StepOK, u.File, u.Offset+12, "%d: no tag; only a subscription to * gets it", code)
	}
	return w.step("tags code", StepOK, u.File, u.Offset+12, "%d, for tag %q: subscribers of this tag or of * get the message", code, tag)
}

// tagsCode returns a unit's tags code and the file that holds it. The file is "" if the unit points to a missing
// extension.
func tagsCode(d *read.Dir, u read.QueueUnit) (code int64, where string, err error) {
	if !consumequeue.IsExtAddress(u.TagsCode) {
		return u.TagsCode, u.File, nil
	}
	segs, err := d.QueueSegments(derive.ExtensionDir, u.Topic, u.QueueID)
	address := consumequeue.ExtOffset(u.TagsCode)
	n, ok := storefs.SegmentOf(segs, address)
	if err != nil || !ok {
		return 0, "", err
	}
	seg := segs[n]
	f, err := d.Open(seg.File)
	if err != nil {
		return 0, "", err
	}
	defer f.Close()
	for e, err := range consumequeue.ScanExt(seg.File, seg.Start, f, seg.Length) {
		if err != nil || e.Offset > address {
			break
		}
		if e.Offset == address && !e.End {
			return e.TagsCode, seg.File, nil
		}
	}
	return 0, "", nil
}
