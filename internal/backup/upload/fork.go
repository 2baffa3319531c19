package upload

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
)

// maxPatched limits the bytes that an uploader takes from the bucket instead of the store.
const maxPatched = 16 << 20

// checkFork warns if the log does not lead to the newest state. Records that were damaged after their upload are not a fork:
// the upload goes on with their good copies.
func (s *survey) checkFork(ctx context.Context) error {
	if len(s.listing.States) == 0 || s.base.offset < s.start {
		return nil
	}
	last := spanOf(history.Newest(s.listing.States).Name).to
	if passes, err := s.passes(last); passes || err != nil {
		return err
	}
	err := s.findDamage(ctx)
	if err != nil && !history.Unreadable(err) {
		return err
	}
	if len(s.patches) > 0 {
		s.notices = append(s.notices, fmt.Sprintf("the store's log is damaged at offset %d, but the backup keeps the good records: check the store, or restore it",
			s.patches[0].at))
		if err := s.findBase(ctx); err != nil {
			return err
		}
		if passes, err := s.passes(last); passes || err != nil {
			return err
		}
	}
	s.forked = true
	s.notices = append(s.notices, fmt.Sprintf("the backup reached offset %d, but the store's log ends at %d or differs, so a new history starts after %d; "+
		"unless you have cut, repaired, erased or restored it, restore the earlier history", last.offset, s.end, s.base.offset))
	return nil
}

// passes reports whether the log after the last equal full pack agrees with a place. Across a missing segment, nothing disagrees.
func (s *survey) passes(want place) (bool, error) {
	if want.offset > s.end {
		return false, nil
	}
	at := s.base
	for at.offset < want.offset {
		log, err := s.readSpan(span{at, place{offset: min(want.offset, at.offset+maxEdge)}})
		if len(log) == 0 {
			return true, err
		}
		at = place{at.offset + int64(len(log)), at.sum.Extend(log)}
	}
	return at == want || want.offset <= s.base.offset, nil
}

// findDamage patches the log along the current history, up to the first pack that differs for another reason.
func (s *survey) findDamage(ctx context.Context) error {
	s.buffer = nil // the listing needs as much
	all, err := s.listing.Histories(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	at := s.base
	for _, p := range all[0].Between(at.offset, s.end) {
		if spanOf(p.Name).from != at || p.To > s.end {
			break
		}
		same := false
		err := s.withSegment(p.From, func(seg snapshot.Segment, f *snapshot.File) error {
			good, err := s.listing.Read(ctx, p)
			if err == nil && p.To <= seg.Start+seg.Length {
				same, err = s.patchPack(p, good, seg, f)
			}
			return err
		})
		at = spanOf(p.Name).to
		if err != nil || !same {
			return err
		}
	}
	return nil
}

// patchPack reports whether the log equals a pack, after it has patched any damage.
func (s *survey) patchPack(p history.Pack, good []byte, seg snapshot.Segment, f *snapshot.File) (bool, error) {
	damaged, foreign, err := compareRecords(p, good, seg, f)
	if err != nil || foreign {
		return false, err
	}
	const step = 4096
	for at := p.From; at < p.To; at += step {
		own, err := s.read(seg, f, at, min(at+step, p.To))
		if err != nil {
			return false, err
		}
		if want := good[at-p.From:][:len(own)]; !bytes.Equal(own, want) {
			if !damaged || len(s.patches) >= maxPatched/step {
				return false, nil
			}
			first := 0
			for own[first] == want[first] {
				first++
			}
			s.patches = append(s.patches, patch{at + int64(first), bytes.Clone(own[first:]), bytes.Clone(want[first:])})
		}
	}
	return true, nil
}

// compareRecords reports whether the log has damage in the range of a pack, and whether it has a sound record that the pack lacks.
func compareRecords(p history.Pack, good []byte, seg snapshot.Segment, f *snapshot.File) (damaged, foreign bool, _ error) {
	s := commitlog.NewScanner(seg.File, seg.Start, f.Reader, seg.Length)
	s.CheckCRC = true
	s.SeekTo(p.From)
	for more := true; more; more = s.ResumeBefore(p.To) {
		for s.Next() && s.Offset() < p.To {
			own := s.Record()
			r, err := commitlog.Decode(good[s.Offset()-p.From:])
			if err != nil || r.Size != own.Size || r.BodyCRC != own.BodyCRC || r.StoreTimestamp != own.StoreTimestamp {
				return damaged, true, nil //nolint:nilerr // the pack has no record there
			}
		}
		if s.Offset() >= p.To {
			break
		} else if s.Ending() == commitlog.EndBlank {
			return damaged, !commitlog.IsBlank(good[s.Offset()-p.From:]), nil
		}
		damaged = true
	}
	return damaged, false, ReadError(s)
}

// patch replaces damaged bytes at a physical offset, until a cut or a repair changes them.
type patch struct {
	at        int64
	bad, good []byte
}

// patchedSegment reads a segment with its patches.
type patchedSegment struct {
	file    io.ReaderAt
	start   int64
	patches []patch
}

func (s patchedSegment) ReadAt(b []byte, at int64) (int, error) {
	n, err := s.file.ReadAt(b, at)
	at += s.start
	for _, p := range s.patches {
		from, to := max(at, p.at), min(at+int64(n), p.at+int64(len(p.bad)))
		if from < to && bytes.Equal(b[from-at:to-at], p.bad[from-p.at:to-p.at]) {
			copy(b[from-at:to-at], p.good[from-p.at:])
		}
	}
	return n, err
}
