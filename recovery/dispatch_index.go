package recovery

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// indexSink puts keys into the index.
type indexSink struct {
	index  *index.Index
	derive *derive.Deriver
	from   int64
	hashes []int32        // of the current batch
	hashed []index.Hashed // its records
}

// maxHashes limits the hash buffer kept between batches. One record may have 16,000 keys.
const maxHashes = 1 << 14

// NewIndexSink returns the sink for the key index. It skips records before from.
func NewIndexSink(x *index.Index, d *derive.Deriver, from int64) Sink {
	return &indexSink{index: x, derive: d, from: from}
}

func (s *indexSink) Name() string { return "index" }

func (s *indexSink) Apply(r *commitlog.Record) error {
	if r.PhysicalOffset < s.from {
		return nil
	}
	return s.index.Put(derive.IndexKeys(s.derive, r))
}

func (s *indexSink) applyBatch(b *batch) error {
	if cap(s.hashes) > maxHashes {
		s.hashes = nil
	}
	s.hashes, s.hashed = s.hashes[:0], s.hashed[:0]
	for i := range b.records {
		r, x := &b.records[i], &b.derived[i]
		if r.PhysicalOffset < s.from {
			continue
		}
		n := len(s.hashes)
		s.hashes = s.index.AppendHashes(s.hashes, x.IndexKeys(r))
		s.hashed = append(s.hashed, index.Hashed{})
		h := &s.hashed[len(s.hashed)-1] // set field by field, because a literal would be built elsewhere and copied
		h.Hashes, h.PhysicalOffset, h.StoreTimestamp = s.hashes[n:], r.PhysicalOffset, r.StoreTimestamp
	}
	return s.index.PutRun(s.hashed)
}

func (s *indexSink) Sync(context.Context) error { return s.index.Sync() }
