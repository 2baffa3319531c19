package claim

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// deletionsPerWrite limits the requests with which one write removes the claims that earlier runs have left.
const deletionsPerWrite = 16

// series reads and extends the numbered claims of a bucket. Only the last name counts.
//
// Keys that cannot delete leave 2,880 claims a day, and each round looks for the newest. So while old claims are known to remain,
// series lists only the block of a hundred numbers that had the newest one. A later claim is in that block, or the block is full
// and the next one follows. This needs two rules: a writer skips no number, and deletions begin with the oldest claim.
type series struct {
	bucket bucket.Bucket
	newest string   // at the last read; empty if there was no claim
	spare  []string // the older claims of the last whole listing that are not deleted yet, oldest first

	cached  string // the name of content
	content []byte
}

// read returns the newest claim, or nil if there is none.
func (s *series) read(ctx context.Context) ([]byte, error) {
	name, err := s.findNewest(ctx)
	if err != nil {
		return nil, err
	}
	s.newest = name
	if name == "" {
		return nil, nil
	}
	if name == s.cached && name != bucket.OldClaim {
		return s.content, nil
	}
	content, err := s.bucket.Get(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) { // its holder has gone on since the listing; like a damaged claim, it is watched
		return []byte{}, nil
	} else if err != nil {
		return nil, err
	}
	s.cached, s.content = name, append([]byte{}, content...)
	return s.content, nil
}

func (s *series) findNewest(ctx context.Context) (string, error) {
	if len(s.spare) > 0 {
		names, err := s.list(ctx, bucket.ClaimBlock(bucket.ClaimNumber(s.newest)))
		if err != nil {
			return "", err
		}
		if slices.Contains(names, s.newest) {
			return s.followBlocks(ctx, names[len(names)-1])
		}
	}
	names, err := s.list(ctx, bucket.OldClaim)
	if err != nil {
		return "", err
	}
	s.spare = nil
	if len(names) == 0 {
		return "", nil
	}
	newest := names[len(names)-1]
	s.spare = slices.DeleteFunc(names[:len(names)-1], func(name string) bool { return name == bucket.OldClaim })
	return newest, nil
}

// followBlocks returns the newest claim, given the last one of some block.
func (s *series) followBlocks(ctx context.Context, last string) (string, error) {
	for {
		next := bucket.ClaimNumber(last) + 1
		if next%bucket.ClaimsPerBlock != 0 {
			return last, nil
		}
		names, err := s.list(ctx, bucket.ClaimBlock(next))
		if err != nil || len(names) == 0 {
			return last, err
		}
		last = names[len(names)-1]
	}
}

// list returns the sorted names of the claims with a prefix. The claim of v0.5.0 comes first.
func (s *series) list(ctx context.Context, prefix string) (names []string, _ error) {
	for o, err := range s.bucket.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if o.Name == bucket.OldClaim || bucket.IsClaim(o.Name) {
			names = append(names, o.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// add writes a claim that follows the one of the last read.
func (s *series) add(ctx context.Context, c Claim) error {
	name, content := bucket.ClaimName(bucket.ClaimNumber(s.newest)+1, c.Run, c.Renewal), c.encode()
	if err := s.bucket.Put(ctx, name, content); err != nil {
		return err
	}
	s.cached, s.content = name, content
	return nil
}

// tidy deletes spare claims, and stops at the first failure. The claim before the newest stays: a listing that runs beside a write
// and a deletion may miss both objects.
func (s *series) tidy(ctx context.Context) {
	for range min(len(s.spare), deletionsPerWrite) {
		if err := s.bucket.Delete(ctx, s.spare[0]); err != nil {
			return // pruning removes them
		}
		s.spare = s.spare[1:]
	}
}
