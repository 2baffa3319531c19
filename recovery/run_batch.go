package recovery

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// cutBatch removes an unfinished batch, except for its head. Each step leaves an unfinished batch for the next recovery.
// The units go first, because units past the end of the log would look like lost messages.
func (r *runner) cutBatch() error {
	if err := r.cutQueues(); err != nil {
		return err
	}
	b := r.d.batch
	if err := r.Log.Truncate(b.End, r.d.lastTime); err != nil {
		return err
	}
	if err := r.Log.Truncate(b.headEnd, r.d.lastTime); err != nil || r.d.LogEnd == b.Start {
		return err
	}
	return r.overwriteLog(Fillers(b.Start, b.headEnd, b.StoreTime), b.Start) // see keepPlaceOfHead
}

// saveIfRoom is saveCutBytes, but a full disk opens without the copy of an unfinished batch or of a damaged last record.
func (r *runner) saveIfRoom() error {
	if !r.d.keepIfRoom || len(r.d.damaged) > 0 {
		return r.saveCutBytes()
	}
	dir := path.Join(derive.KeepDir(r.FS), derive.CommitLogDir)
	before, err := r.FS.ReadDir(dir)
	listed := err == nil || errors.Is(err, fs.ErrNotExist)
	err = r.saveCutBytes()
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	after, _ := r.FS.ReadDir(dir) // the folder may not have fitted either
	for _, e := range after {
		if listed && !slices.ContainsFunc(before, func(old fs.DirEntry) bool { return old.Name() == e.Name() }) {
			_ = r.FS.Remove(path.Join(dir, e.Name())) // a partial copy only takes space
		}
	}
	if r.d.mayBeSound {
		return remedy.Errorf("the records after offset %d look left over, but are sound if the clock has gone back; "+
			"make room for a copy of %d bytes, or %v to cut them without one: %w",
			r.d.LogEnd, r.d.keep.End-r.d.LogEnd, remedy.Reopen{OnDamage: "cut-and-keep"}, err)
	}
	for i, w := range r.d.Warnings {
		if text, kept := strings.CutSuffix(w.Text, keptIn(r.FS)); kept {
			r.d.Warnings[i].Text = text + "; the disk is too full for a copy"
		}
	}
	return nil
}
