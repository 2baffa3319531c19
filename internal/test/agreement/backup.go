package agreement

import (
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func (x *trial) backupClosed() *home {
	to := buckettest.New()
	check(backups.New(to, nil).Upload(x.ctx, x.onDisk().dir))
	return x.restore(to, 0)
}

func (x *trial) backupOpen() *home { return x.restore(x.upload(), 0) }

// restoreEarlier restores to a point before the only state.
func (x *trial) restoreEarlier() *home { return x.restore(x.upload(), x.Cut) }

// upload returns the backup that the open subject makes of itself.
func (x *trial) upload() backup.Bucket {
	from, to := x.inMemory(), buckettest.New()
	o, b := x.held(from), backups.New(to, nil)
	o.Backup = b
	x.with(from, o, func(*rocketstore.Store) { check(b.Flush(x.ctx)) })
	return to
}

// restore returns the store up to a physical offset, unless the restore announces a loss. 0 means the end.
func (x *trial) restore(from backup.Bucket, end int64) *home {
	to := &home{memory: memfs.New()}
	o := restore.Options{Mender: backups.Mender{}, Store: rocketstore.Options{Now: x.held(to).Now, NoIndex: x.Options.NoIndex}}
	done := must(restore.Into(x.ctx, must(history.List(x.ctx, from, nil)), to.memory, restore.Point{To: end}, o))
	if text := strings.Join(done.Warnings, "; "); done.NeedsRepair || strings.Contains(text, "the store lacks") {
		x.facts[says] = text
		return nil
	}
	return to
}
