package stat

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/message"
)

// noKey names the share of messages without a key.
const noKey = "(no key)"

// maxRankedBytes limits the total length of the names in a ranking.
const maxRankedBytes = 8 << 20

// ranking finds the largest shares among any number of names, in bounded memory. When it is full, it forgets the smaller
// half. A name may then come back, so a share can lack up to floor bytes, and no forgotten name has more than that.
type ranking struct {
	shares    map[string]*rankedShare
	nameBytes int
	floor     int64
}

type rankedShare struct {
	Share
	lost int64 // the floor when the name came in
	last int64 // the number of the last message that was counted
}

// add counts the message with the given number, once for each name.
func (k *ranking) add(name []byte, number int64, r *read.LogRecord) {
	s := k.shares[string(name)]
	if s == nil {
		if k.shares == nil {
			k.shares = make(map[string]*rankedShare)
		}
		for len(k.shares) >= maxShares || k.nameBytes > maxRankedBytes {
			k.forgetHalf()
		}
		s = &rankedShare{Name: string(name), lost: k.floor}
		k.shares[s.Name] = s
		k.nameBytes += len(name)
	}
	if s.last != number {
		s.last = number
		s.add(r)
	}
}

func (k *ranking) forgetHalf() {
	bounds := make([]int64, 0, len(k.shares))
	for _, s := range k.shares {
		bounds = append(bounds, s.Bytes+s.lost)
	}
	slices.Sort(bounds)
	k.floor = bounds[(len(bounds)-1)/2]
	for name, s := range k.shares {
		if s.Bytes+s.lost <= k.floor {
			delete(k.shares, name)
			k.nameBytes -= len(name)
		}
	}
}

func (k *ranking) sorted() (all []Share) {
	for _, s := range k.shares {
		all = append(all, s.Share)
	}
	slices.SortFunc(all, byBytes)
	return all
}

func byBytes(a, b Share) int {
	return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
}

// rank reports whether r matches the filter, and if so counts it for its producer and its keys.
func (s *counter) rank(r *read.LogRecord) bool {
	switch {
	case s.o.Keys && read.IsPacked(r):
		inner := find.Messages(s.dir, &s.o.Filter, r)
		if len(inner) == 0 {
			return false
		}
		s.countBatchKeys(r, inner)
	case !find.Match(s.dir, &s.o.Filter, r):
		return false
	case s.o.Keys:
		s.countKeys(r)
	}
	if s.o.Visit != nil {
		s.o.Visit(new(*r)) // passing r on would move each record of the walk to the heap
	}
	if s.o.Producers {
		var address [64]byte
		s.producers.add(r.BornHost.Addr.Unmap().AppendTo(address[:0]), s.out.Records+1, r)
	}
	return true
}

// countBatchKeys gives each matching message of a batch its part of the stored bytes.
func (s *counter) countBatchKeys(batch *read.LogRecord, matching []read.LogRecord) {
	weight := func(m *read.LogRecord) int64 { return int64(1 + len(m.Body) + len(m.Properties)) }
	var total int64
	for _, m := range read.Unpack(batch) {
		total += weight(&m)
	}
	for _, m := range matching {
		part := weight(&m)
		if m.InBatch {
			m.Size = int32(int64(batch.Size) * part / total)
			m.Body = m.Body[:min(len(m.Body), int(m.Size))] // the batch may be compressed
		}
		s.countKeys(&m)
	}
}

func (s *counter) countKeys(r *read.LogRecord) {
	s.keyed++
	keys := bytes.Trim(message.Lookup(r.Properties, message.PropertyKeys), " ")
	if len(keys) == 0 {
		s.keys.add([]byte(noKey), s.keyed, r)
	}
	for key := range bytes.SplitSeq(keys, []byte(" ")) {
		if len(key) > 0 {
			s.keys.add(key, s.keyed, r)
		}
	}
}
