package bench

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/bench/system"
	"github.com/rocketstore/rocketstore/internal/text/mapfail"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// openSync appends pages to a run of segments, and makes them durable. It deletes old segments, so that the disk does not fill.
func openSync(_ context.Context, s *setup) (*Run, error) {
	piece := int64(s.pages) * mappedfile.PageSize
	if piece > s.segment {
		return nil, refusal("the pages do not fit into a segment; raise --segment-size")
	}
	o := &mappedfile.Options{SegmentSize: s.segment / piece * piece, Mode: s.write, Reserve: mappedfile.ReserveWhole} // a write must not cross the end
	if s.sparse {
		o.Reserve = mappedfile.ReserveStep
	}
	q, err := mappedfile.Open(s.fsys, "segments", o)
	if err != nil {
		return nil, err
	}
	noise := workload.Noises(int(piece), 1)[0]
	step := func(int) error {
		off, err := q.Append(noise.Next(int(piece)))
		if err == nil {
			err = q.Commit()
		}
		if err == nil {
			err = q.Sync(0)
		}
		if err == nil && off%o.SegmentSize == 0 {
			_, err = q.DeleteBefore(off - keptSegments*o.SegmentSize)
		}
		return err
	}
	return &Run{Bytes: piece, Step: step, Syncs: func() int64 { return q.Stats().Syncs }, Close: q.Close}, nil
}

// reads returns a case that copies pieces of a file.
func reads(how, order, cache string) opener {
	return onFiles(func(_ context.Context, s *setup) (*Run, error) {
		if cache == "cold" && !system.Linux {
			return nil, refusal("only Linux can empty the page cache")
		}
		f, size, err := makeFile(s, "read", randomBytes())
		if err != nil {
			return nil, err
		}
		m, err := f.Map(size, mappedfile.ReadOnly)
		if err != nil {
			err = mapfail.Error("read", size, err)
			return nil, errors.Join(err, f.Close())
		}
		r := &reader{name: filepath.Join(s.dir, "read"), m: m, f: f, buf: make([]byte, s.body), size: size, order: order, pread: how == "pread", cold: cache == "cold"}
		return &Run{Bytes: int64(s.body), Step: r.step, Close: func() error { return errors.Join(m.Unmap(), f.Close()) }}, nil
	})
}

type reader struct {
	name        string
	f           mappedfile.File
	m           mappedfile.Mapping
	buf         []byte
	size        int64
	order       string
	pread, cold bool
	at          int64
	state       uint64
	steps       int64
}

func (r *reader) step(int) error {
	piece := int64(len(r.buf))
	r.steps++
	if r.cold && (r.steps-1)%max(r.size/piece/2, 1) == 0 {
		if err := r.m.Advise(0, int(r.size), mappedfile.DontNeed); err != nil {
			return err
		}
		if err := system.Evict(r.name); err != nil {
			return err
		}
	}
	switch r.order {
	case "scan":
		r.at = (r.at + piece) % (r.size - piece + 1)
	case "tail":
		r.at = r.size - (r.steps%min(64, r.size/piece)+1)*piece
	default:
		r.state = r.state*6364136223846793005 + 1442695040888963407
		r.at = int64(r.state>>16) % (r.size - piece)
	}
	if r.pread {
		_, err := r.f.ReadAt(r.buf, r.at)
		return err
	}
	return mappedfile.Guard(r.name, func() error { copy(r.buf, r.m.Bytes()[r.at:]); return nil })
}
