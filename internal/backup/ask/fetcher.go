package ask

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
)

// Limits of a request and of the cache, in bytes.
const (
	maxRequest     = 16 << 20
	maxCachedRange = 256 << 10
	maxCached      = 32 << 20
)

// fetcher reads parts of packs. It keeps short ranges, because one verb asks several questions.
type fetcher struct {
	history *history.History
	decoder pack.Decoder
	cache   map[byteRange][]byte
	cached  int64 // bytes
}

type byteRange struct {
	pack  pack.Hash
	at, n int64
}

// collect fills found with the blocks of a pack that may have records for q. known is false if the pack must be read whole: it
// is irregular, or an uploader has merged it into another since the listing.
func (f *fetcher) collect(ctx context.Context, p history.Pack, q *pushdown.Query, found *records) (known bool, err error) {
	d, err := f.directory(ctx, p)
	if err == nil && !d.Irregular {
		if err = f.readBlocks(ctx, d, q, found); err == nil {
			return true, nil
		}
	}
	found.reset(0)
	merged := p.Kind == pack.Tail && errors.Is(err, fs.ErrNotExist)
	if err == nil || merged {
		return false, nil
	}
	return false, &history.ObjectError{Name: p.Name, Err: err}
}

func (f *fetcher) directory(ctx context.Context, p history.Pack) (_ *pack.Directory, err error) {
	var footer []byte
	if p.DirSize <= p.Size {
		if footer, err = f.get(ctx, p.Name, p.Size-p.DirSize, p.DirSize); err != nil {
			return nil, err
		}
	}
	return f.history.Keys.OpenDirectory(p.Name, footer)
}

// readBlocks makes one request for each run of neighbouring blocks.
func (f *fetcher) readBlocks(ctx context.Context, d *pack.Directory, q *pushdown.Query, found *records) error {
	blocks, err := f.choose(ctx, d, q)
	if err != nil {
		return err
	}
	found.reset(d.Length(blocks))
	for len(blocks) > 0 {
		run := 1
		start, size := d.BlockRange(blocks[0])
		for ; run < len(blocks) && blocks[run] == blocks[0]+run && size < maxRequest; run++ {
			_, n := d.BlockRange(blocks[run])
			size += n
		}
		b, err := f.get(ctx, d.Name, start, size)
		if err != nil {
			return err
		}
		for _, block := range blocks[:run] {
			at, n := d.BlockRange(block)
			if err := f.decoder.Records(d, block, b[at-start:][:n], found.add); err != nil {
				return err
			}
		}
		blocks = blocks[run:]
	}
	slices.SortFunc(found.places, byOffset)
	return nil
}

// choose returns the blocks for q, in order. It fetches a key page only if a row passes the other conditions.
func (f *fetcher) choose(ctx context.Context, d *pack.Directory, q *pushdown.Query) (blocks []int, err error) {
	byTerm := map[pack.Term][]int{}
	has := func(t pack.Term, block int) bool {
		at, n, paged := d.PageRange(t)
		if _, asked := byTerm[t]; paged && !asked && err == nil {
			var page []byte
			if page, err = f.get(ctx, d.Name, at, n); err == nil {
				byTerm[t], err = f.decoder.Lookup(d, t, page)
			}
		}
		return !paged || slices.Contains(byTerm[t], block)
	}
	listed := func(q *pushdown.Query, block int) bool {
		if q.At != nil {
			inPack := d.Name.From <= *q.At && *q.At < d.Name.To
			if !inPack || !has(pack.OffsetTerm(*q.At), block) {
				return false
			}
		}
		return q.Key == "" || has(pack.KeyTerm(q.Key), block)
	}
	for r := range d.Rows() {
		if allows(q, r, nil) && allows(q, r, listed) {
			blocks = append(blocks, r.Block)
		}
	}
	return slices.Compact(blocks), err
}

func (f *fetcher) get(ctx context.Context, name pack.Name, at, n int64) ([]byte, error) {
	key := byteRange{name.Hash, at, n}
	if b, ok := f.cache[key]; ok {
		return b, ctx.Err()
	}
	b, err := f.history.Bucket.Get(ctx, name.String(), at, n)
	if err == nil && n <= maxCachedRange {
		if f.cache == nil || f.cached > maxCached {
			f.cache, f.cached = map[byteRange][]byte{}, 0
		}
		f.cache[key], f.cached = b, f.cached+n
	}
	return b, err
}
