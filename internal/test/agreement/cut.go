package agreement

import (
	"path"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/repair"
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
	return x.unless(refusal, h)
}

// unless returns the result of a cut, or notes its refusal.
func (x *trial) unless(refusal error, result *home) *home {
	if refusal != nil {
		x.facts[says] = refusal.Error()
		return nil
	}
	return result
}

func (x *trial) repairCut() *home {
	h := x.inMemory()
	r := must(repair.Open(h.memory))
	defer func() { check(r.Close()) }()
	j, err := r.Cut(x.ctx, x.Cut)
	if j != nil { // it has begun
		check(err)
	}
	return x.unless(err, h)
}

// recoverCut damages the record at the cut, and recovers as after a crash.
func (x *trial) recoverCut() *home {
	const bodyCRCAt = 8
	h, within := x.inMemory(), x.Cut%x.Options.SegmentSize
	name := path.Join(recovery.CommitLogDir, mappedfile.SegmentName(x.Cut-within))
	segment := must(x.Files.ReadFile(name))
	segment[within+bodyCRCAt+3] ^= 1
	check(safefile.Replace(h.memory, name, segment, 0o640))
	check(safefile.Replace(h.memory, recovery.AbortFile, nil, 0o640))
	o := x.held(h)
	o.Recovery.OnDamage, o.Recovery.VerifyBytes = recovery.CutAndKeep, 1<<40
	x.with(h, o, func(s *rocketstore.Store) {
		if end := s.Report().LogEnd; end > x.Cut {
			failf("recovery ends the log at %d, after the damage at %d", end, x.Cut)
		}
	})
	return h
}
