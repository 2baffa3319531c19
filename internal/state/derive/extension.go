package derive

import (
	"path"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ExtensionDir is the directory of the queues' extension files.
const ExtensionDir = layout.Extensions

// Extensions resolves tags codes that are addresses in a queue's extension files. It is not safe for concurrent use.
type Extensions struct {
	FS    mappedfile.FS
	dir   string    // the directory that files lists
	files []Segment // ascending
}

// TagsCode returns the tags code of a unit, following an extension address if necessary. ok is false if the address
// leads to no extension unit.
func TagsCode(fsys mappedfile.FS, q *consumequeue.Queue, u consumequeue.Unit) (code int64, ok bool) {
	if !consumequeue.IsExtAddress(u.TagsCode) {
		return u.TagsCode, true
	}
	ext := Extensions{FS: fsys}
	return ext.tagsCode(q.Topic(), q.ID(), u.TagsCode)
}

// tagsCode returns the tags code at an extension address, or false if no unit is there.
func (e *Extensions) tagsCode(topic string, id int32, address int64) (int64, bool) {
	if dir := path.Join(ExtensionDir, topic, strconv.FormatInt(int64(id), 10)); e.dir != dir {
		e.dir = dir
		e.files, _ = segmentFiles(e.FS, dir) // no address leads into a folder that cannot be read
	}
	offset := consumequeue.ExtOffset(address)
	for _, f := range slices.Backward(e.files) {
		if f.Start <= offset {
			b := make([]byte, consumequeue.ExtUnitMin)
			err := ReadPadded(e.FS, f.File, b, offset-f.Start)
			code, ok := consumequeue.ExtTagsCode(b)
			return code, ok && err == nil && offset+consumequeue.ExtUnitMin <= f.End()
		}
	}
	return 0, false
}

// SameUnit reports whether the existing unit have is as good as the derived unit want. Extension addresses are
// resolved through ext, or accepted if ext is nil. A delayed message keeps its delivery time even if the levels have
// changed.
func (d *Deriver) SameUnit(have, want consumequeue.Unit, q *consumequeue.Queue, ext *Extensions) bool {
	if have.PhysicalOffset != want.PhysicalOffset || have.Size != want.Size {
		return false
	}
	code := have.TagsCode
	if code != want.TagsCode && consumequeue.IsExtAddress(code) {
		if ext == nil {
			return true
		}
		var ok bool
		if code, ok = ext.tagsCode(q.Topic(), q.ID(), code); !ok {
			return false
		}
	}
	if code == want.TagsCode {
		return true
	}
	return q.Topic() == names.ScheduleTopic && d.canBeDue(q.ID(), code, want.TagsCode)
}
