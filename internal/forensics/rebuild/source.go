package rebuild

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// sourceLog identifies the records that a rebuild has processed, so that it continues only on the same log.
type sourceLog struct {
	Next     int64                     `json:"next"`     // physical offset after the last processed record
	Segments map[string]*sourceSegment `json:"segments"` // by file
	scratch  []byte
}

type sourceSegment struct {
	Version string `json:"version,omitempty"` // of the file before it was read
	Sum     uint64 `json:"sum,omitempty"`     // of its intact records before Next; 0 if there is none
}

func (s *sourceLog) segment(file string) *sourceSegment {
	seg := s.Segments[file]
	if seg == nil {
		if s.Segments == nil {
			s.Segments = make(map[string]*sourceSegment)
		}
		seg = &sourceSegment{}
		s.Segments[file] = seg
	}
	return seg
}

// add counts a record as processed.
func (s *sourceLog) add(r *read.LogRecord) {
	seg := s.segment(r.File)
	seg.Sum, s.Next = s.extendSum(seg.Sum, r), r.PhysicalOffset+int64(r.Size)
}

// extendSum adds a record to a checksum. The body counts through its size and CRC.
func (s *sourceLog) extendSum(sum uint64, r *read.LogRecord) uint64 {
	head := r.Record
	head.Body = nil
	b := binary.BigEndian.AppendUint64(s.scratch[:0], sum)
	s.scratch = head.AppendTo(binary.BigEndian.AppendUint32(b, uint32(r.Size)))
	return xxhash.Sum64(s.scratch)
}

// verify checks that the log still has the same records in [from, Next), and records the current file versions. It reads
// only the segments whose files have changed.
func (s *sourceLog) verify(ctx context.Context, d *read.Dir, segs []derive.Segment, from int64) error {
	gone := maps.Clone(s.Segments)
	for _, seg := range segs {
		delete(gone, seg.File)
		saved, version := s.segment(seg.File), d.Version(seg.File)
		if version != "" && version == saved.Version {
			continue
		}
		sum, err := s.sumOf(ctx, d, seg, read.LogRange{From: from, To: s.Next})
		if err != nil {
			return err
		}
		if sum != saved.Sum {
			return cannotResume("the records in %s have changed", seg.File)
		}
		saved.Version = version
	}
	for _, file := range slices.Sorted(maps.Keys(gone)) {
		if s.segment(file).Sum != 0 {
			return cannotResume("the store no longer has %s", file)
		}
	}
	return nil
}

// sumOf returns the checksum of a segment's intact records within limits.
func (s *sourceLog) sumOf(ctx context.Context, d *read.Dir, seg derive.Segment, limits read.LogRange) (sum uint64, err error) {
	if max(seg.Start, limits.From) >= min(seg.End(), limits.To) {
		return 0, nil
	}
	d.WalkSegment(ctx, seg, limits, func(r *read.LogRecord, failed error) bool {
		if err = failed; err == nil && r.Damaged == "" {
			sum = s.extendSum(sum, r)
		}
		return err == nil
	})
	return sum, err
}

func cannotResume(format string, args ...any) error {
	return fmt.Errorf("%w: %s; remove its directory or choose another one", ErrCannotResume, fmt.Sprintf(format, args...))
}
