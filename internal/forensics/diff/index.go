package diff

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// indexItems is the queue name under which index entries are compared.
const indexItems = "index"

// matchKey pairs an item with its counterpart in the other store. Index entries are paired by content, because one
// extra entry shifts the numbers of all later ones.
func (i *item) matchKey() int64 {
	if i.queue == indexItems {
		return int64(i.hash)
	}
	return i.number
}

// indexEntries numbers the entries across all files, because two stores may split their files differently.
// It skips repeated entries of one record: RocketMQ indexes the last record again after a restart.
func indexEntries(places bool) structure {
	return structure{"index entries", func(ctx context.Context, d *read.Dir, f func(item)) error {
		n, record := int64(0), int64(-1)
		keys := make(map[int32]bool) // the key hashes of the record
		for x, err := range indexfile.All(ctx, d.Tree, finding.Ignore) {
			if err != nil {
				return err
			}
			for e, err := range x.Entries() {
				if err != nil {
					return err
				}
				if e.PhysicalOffset != record {
					record = e.PhysicalOffset
					clear(keys)
				}
				if keys[e.KeyHash] {
					continue
				}
				keys[e.KeyHash] = true
				i := item{indexItems, n, hashOf(int64(e.KeyHash), offsetIf(places, e.PhysicalOffset)), 20, x.File, indexfile.EntryPos(x.Shape, e.Number)}
				f(i)
				n++
			}
		}
		return ctx.Err()
	}, func(d *read.Dir) bool { return d.Exists(derive.IndexDir) }}
}
