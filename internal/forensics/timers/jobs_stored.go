package timers

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// saveLag is the most by which the saved offsets of a killed broker are taken to lag its log, in ms. It saves them every 5 s.
const saveLag = 30_000

// addStored reads the pops in RocksDB.
func addStored(ctx context.Context, d *read.Dir, offsetsFile string, to *pops.Database) error {
	if files, err := d.List(layout.PopDatabase); len(files) == 0 {
		return err
	}
	db, err := d.OpenDatabase(layout.PopDatabase)
	if err != nil {
		return err
	}
	for p, err := range db.Scan(revive.StoredFamily, nil, nil) {
		s, invalid := revive.DecodeStored(p.Key, p.Value)
		if err = cmp.Or(err, invalid, ctx.Err()); err != nil {
			return err
		}
		to.Add(s, false)
	}
	for p, err := range db.Deleted(revive.StoredFamily) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if s, err := revive.DecodeStoredKey(p.Key); err == nil { // a client may acknowledge anything
			to.Add(s, true)
		}
	}
	to.Pulled = pullOffsets(d, offsetsFile)
	if !d.Clean() {
		last, _, _ := d.RecordAt(d.LastGoodRecord(ctx), finding.Ignore) // without it, finished jobs may repeat
		to.Unsaved = max(1, cmp.Or(last.StoreTimestamp, 1<<62)-saveLag)
	}
	to.Finish()
	return nil
}

// pullOffsets reads the member that 5.5 adds to the file of offsets. It returns nil if there is none.
func pullOffsets(d *read.Dir, file string) func(pops.GroupQueueKey) int64 {
	const member = "pullOffsetTable"
	text, _ := d.ReadPrefix(file, storefs.MaxConfig) // loading the offsets reports errors
	values, _ := config.Values(file, text)
	for name := range values {
		if strings.HasPrefix(name, member) {
			return func(key pops.GroupQueueKey) int64 {
				at, _ := strconv.ParseInt(values[fmt.Sprintf("%s.%s@%s.%d", member, key.StoredTopic(), key.Name, key.ID)], 10, 64)
				return at
			}
		}
	}
	return nil
}
