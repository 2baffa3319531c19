package index

import (
	"slices"
	"sync"
)

// Adopt makes the queries of a read-only index answer as they would after recovery. It changes no file.
//
// Only the oldest keep files count. If proof is not nil, the last of them ends where the proof does. missing passes the keys of
// all later records to put, oldest first. The first query calls it, and the index then holds 12 bytes for each key.
func (x *Index) Adopt(keep int, proof *Proof, missing func(put func(Keys)) error) {
	if proof != nil && !proof.Changed {
		proof = nil // it is large
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.adopted = &adopted{keep: keep, proof: proof, missing: missing}
}

// adopted holds the arguments of Adopt, and the keys that the files lack.
type adopted struct {
	keep  int
	proof *Proof

	mu      sync.Mutex
	missing func(put func(Keys)) error // guarded by mu; nil once the keys are read
	hashes  []int32
	offsets []int64 // physical, one for each hash
}

// proofOf returns the proof that replaces the header and the slots of a file, or nil. a may be nil.
func (a *adopted) proofOf(f *file) *Proof {
	if a == nil || a.proof == nil || a.proof.File != f.name {
		return nil
	}
	return a.proof
}

// find returns the missing entries that have a stored hash, newest first.
func (a *adopted) find(x *Index, hash int32) (hits []Hit, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.missing != nil {
		a.hashes, a.offsets = nil, nil
		err := a.missing(func(k Keys) {
			for a.hashes = x.AppendHashes(a.hashes, k); len(a.offsets) < len(a.hashes); {
				a.offsets = append(a.offsets, k.PhysicalOffset)
			}
		})
		if err != nil {
			return nil, err
		}
		a.missing = nil
	}
	for i, h := range slices.Backward(a.hashes) {
		if h == hash {
			hits = append(hits, Hit{KeyHash: h, PhysicalOffset: a.offsets[i]})
		}
	}
	return hits, nil
}

// query yields what find returns, and reports whether the caller wants more.
func (a *adopted) query(x *Index, hash int32, yield func(Hit, error) bool) bool {
	hits, err := a.find(x, hash)
	if err != nil {
		return yield(Hit{}, err)
	}
	return !slices.ContainsFunc(hits, func(h Hit) bool { return !yield(h, nil) })
}
