package transactions

import (
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/halves"
)

// likeness is all that the copies of a half message share if it has no unique key and RocketMQ has made them. Ours name the original.
type likeness struct {
	born      int64
	groupHash int32
	bodyCRC   uint32
}

func likenessOf(half *halves.Half, r *commitlog.Record) likeness {
	return likeness{half.Born, half.GroupHash, r.BodyCRC}
}

// findAlike returns the transaction without a unique key that has had the fewest checks, fewer than a number, or nil. Few stores need
// this, so the first call makes the index.
func (b *Builder) findAlike(like likeness, checks int) (found *History) {
	if b.alike == nil {
		b.alike = map[likeness][]*History{}
		for _, h := range b.byKey {
			b.indexAlike(h)
		}
	}
	for _, h := range b.alike[like] {
		isBetter := found == nil || h.Checks < found.Checks || h.Checks == found.Checks && h.At < found.At
		if h.Checks < checks && isBetter {
			found = h
		}
	}
	return found
}

func (b *Builder) indexAlike(h *History) {
	if b.alike != nil && !h.half.HasUniqueKey() {
		b.alike[h.like] = append(b.alike[h.like], h)
	}
}

func (b *Builder) forgetAlike(h *History) {
	if b.alike == nil {
		return
	}
	b.alike[h.like] = slices.DeleteFunc(b.alike[h.like], func(other *History) bool { return other == h })
	if len(b.alike[h.like]) == 0 {
		delete(b.alike, h.like)
	}
}
