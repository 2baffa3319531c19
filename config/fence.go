package config

import (
	"bytes"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// The first release knows no groups, and would write into a member's directory. So a member's file of delay offsets holds
// a fence: a text in single quotes. RocketMQ and all later releases read that, but the first release refuses the store.
const (
	memberFile = layout.MemberIdentity
	fenceName  = "memberOfGroup"
	fenceText  = "'only a member of the group may write to this store'"
)

// setFence adds the fence to the content of a table's file, or removes it, as the store needs.
func setFence[F File](fsys FS[F], t Table, v *value) {
	if t.File() != new(DelayOffsets).File() {
		return
	}
	v.members = slices.DeleteFunc(slices.Clone(v.members), func(m member) bool { return m.name == fenceName })
	if isMember, _ := safefile.Exists[F](fsys, memberFile); isMember {
		v.set(fenceName, value{text: fenceText})
	}
}

// gainsFence reports whether the new content of a table's file has the fence, and the old content lacks it.
func gainsFence(t Table, old, content []byte) bool {
	return t.File() == new(DelayOffsets).File() && bytes.Contains(content, []byte(fenceText)) && !bytes.Contains(old, []byte(fenceText))
}
