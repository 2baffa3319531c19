package agreement

import (
	"os"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

func (x *trial) truncate() *home { return x.truncateAt(x.inMemory(), x.Cut) }

func (x *trial) truncateAt(h *home, at int64) *home {
	var refusal error
	x.with(h, x.held(h), func(s *rocketstore.Store) {
		_, before := s.Bounds()
		refusal = s.Truncate(x.ctx, at)
		if _, after := s.Bounds(); refusal != nil && (after != before || s.Err() != nil) {
			check(refusal)
		}
	})
	if refusal != nil {
		x.facts[says] = refusal.Error()
		return nil
	}
	return h
}

func (x *trial) repairCut() *home { return x.repairAt(x.inMemory(), x.Cut, false) }

// repairAt cuts, unless the dry run announces a loss. With reuse, the cut queue offsets are used again.
func (x *trial) repairAt(h *home, at int64, reuse bool) *home {
	fsys := h.memory
	if fsys == nil {
		fsys = x.openDir(h.dir)
	}
	r := must(repair.Open(fsys))
	defer func() { check(r.Close()) }()
	r.Reuse, r.DryRun = reuse, true
	if gone := must(r.Cut(x.ctx, at)).Gone; len(gone) > 0 {
		x.facts[says] = strings.Join(gone, "; ")
		return nil
	}
	r.DryRun = false
	must(r.Cut(x.ctx, at))
	return h
}

// damage changes a byte of the record at a physical offset, and marks the store as crashed.
func (x *trial) damage(fsys mappedfile.FS, at int64) {
	const lastByteOfMagic, lastByteOfCRC = 7, 11
	within := at % x.Options.SegmentSize
	f := must(fsys.OpenFile(path.Join(derive.CommitLogDir, mappedfile.SegmentName(at-within)), os.O_RDWR, 0))
	b, place := make([]byte, x.Options.SegmentSize-within), int64(lastByteOfCRC)
	must(f.ReadAt(b, within))
	if len(must(commitlog.Decode(b)).Body) == 0 { // nobody checks its CRC
		place = lastByteOfMagic
	}
	must(f.WriteAt([]byte{b[place] ^ 1}, within+place))
	check(f.Close())
	check(safefile.Replace(fsys, layout.Abort, nil, 0o640))
}

// recoverCut damages the record at the cut, and recovers as after a crash, unless the plan announces a loss.
func (x *trial) recoverCut() *home {
	h := x.inMemory()
	x.damage(h.memory, x.Cut)
	o := x.held(h)
	o.Recovery.OnDamage, o.Recovery.VerifyBytes = recovery.CutAndKeep, 1<<40
	plan, _, err := rocketstore.Plan(x.ctx, "", o)
	check(err)
	for _, w := range plan.Warnings {
		if w.Kind == kinds.Gone {
			x.facts[says] += w.Text + "; "
		}
	}
	if x.facts[says] != "" {
		return nil
	}
	x.with(h, o, func(s *rocketstore.Store) {
		if end := s.Report().LogEnd; end > x.Cut {
			failf("recovery ends the log at %d, after the damage at %d", end, x.Cut)
		}
	})
	return h
}
