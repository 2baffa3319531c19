package take

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/replica"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// resolveFollowStop applies the remedy that the flags allow, or recommends one. It reports whether to follow again. Each
// remedy applies once.
func resolveFollowStop(ctx context.Context, a *cli.App, f *followFlags, cause error) (again bool, err error) {
	diverged, _ := errors.AsType[*replica.DivergedError](cause)
	switch behind := errors.Is(cause, replica.ErrBehind); {
	case behind && f.startOver:
		f.startOver = false
		return true, moveCopyAside(a, f.Dir)
	case behind:
		a.Missing(fmt.Errorf("%w\nadd --start-over to keep this copy under another name and start a new one", cause))
	case diverged == nil:
		return false, cause
	case diverged.Common == nil:
		a.Missing(fmt.Errorf("%w\ncheck that %s is the right broker; to copy it, use an empty directory", cause, f.Master))
	case f.cutBack == "":
		a.Missing(fmt.Errorf("%w\nthey may be messages that the master lost; add --cut-back FILE to export them, cut them off and continue", cause))
	default:
		file := f.cutBack
		f.cutBack = ""
		a.Remark(cause.Error())
		return true, CutCopyBack(ctx, a, f.Dir, file, diverged.Common.PhysicalOffset+int64(diverged.Common.Size))
	}
	return false, nil
}

func moveCopyAside(a *cli.App, dir string) error {
	dir = filepath.Clean(dir)
	account := volume.OwnerOfStore(dir)
	if err := os.Rename(dir, dir+".old"); err != nil { // it never replaces a directory
		return fmt.Errorf("%w; move the copy away yourself, or use an empty directory", err)
	}
	a.Remark("the old copy is now " + dir + ".old")
	return resume.MakeStoreDir(account, dir)
}

// CutCopyBack exports the records from a physical offset on, and then cuts them off with a journal.
func CutCopyBack(ctx context.Context, a *cli.App, dir, file string, at int64) error {
	s, err := stores.Open(ctx, a, dir, &rocketstore.Options{HoldDelayed: true})
	if err != nil {
		return err
	}
	if err := errors.Join(exportTail(a, s, file, volume.OwnerOfStore(dir), at), s.Close(context.WithoutCancel(ctx))); err != nil {
		return err
	}
	return stores.Repair(a, dir, &rocketstore.Options{}, false, func(r *repair.Repair) error {
		r.Reuse, r.DryRun = true, true // the master uses those queue offsets again
		j, err := r.Cut(ctx, at)
		if err == nil && len(j.Gone) > 0 {
			return fmt.Errorf("the copy is not cut back, because it would lose %s\nthe tail is in %s; begin a new copy from `storectl snapshot` of the master",
				strings.Join(j.Gone, "; and "), file)
		}
		r.DryRun = false
		if err == nil {
			_, err = r.Cut(ctx, at)
		}
		if err == nil {
			a.Remark(fmt.Sprintf("cut the copy back to offset %d; its tail is in %s", at, file))
		}
		return stores.WithRepairAdvice(err)
	})
}

// exportTail writes the records from a physical offset on to a new file, in the format of export.
func exportTail(a *cli.App, s *rocketstore.Store, file string, account volume.Owner, from int64) (err error) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("--cut-back: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	to := cli.New(f, a.Err)
	w := records.ExportWriter(to, "stored", "lines")
	for r, err := range (*assembly.Store)(s).Records(from) {
		if err != nil {
			return err
		}
		if err := w.Write(&read.LogRecord{Record: *r}, transfer.Marks{}); err != nil {
			return err
		}
	}
	if err := to.Out.Flush(); err != nil {
		return err
	}
	if err := account.Give(f); err != nil {
		return err
	}
	return f.Sync()
}
