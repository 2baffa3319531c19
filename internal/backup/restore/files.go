package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// A backup has no modes, and may hold passwords.
const filePerm, dirPerm = 0o600, 0o700

// clear removes all that an earlier run has left, except the log. The names of the packs show which parts of that are right.
func (r *restorer) clear() error {
	if err := r.removeIn(".", func(name string) bool { return name != layout.CommitLog }); err != nil {
		return err
	}
	return r.to.MkdirAll(layout.CommitLog, dirPerm)
}

func (r *restorer) removeIn(dir string, unwanted func(name string) bool) error {
	entries, err := r.to.ReadDir(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		switch {
		case err != nil || !unwanted(e.Name()):
		case e.IsDir():
			err = safefile.RemoveAll(r.to, name)
		default:
			err = r.to.Remove(name)
		}
	}
	return err
}

// withFile opens or creates a file for the time of a call.
func (r *restorer) withFile(name string, use func(mappedfile.File) error) error {
	f, err := r.to.OpenFile(name, os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}

func (r *restorer) writeLog(log []byte, at, segmentSize int64) error {
	return r.withFile(history.SegmentFile(at, segmentSize), func(f mappedfile.File) error {
		_, err := f.WriteAt(log, at%segmentSize)
		return err
	})
}

// fetchAll writes the log up to a physical offset, and the files of the state.
func (r *restorer) fetchAll(ctx context.Context, end int64) error {
	packs := r.h.Between(r.start, end)
	span := history.SpanOf(packs)
	done, total := int64(0), span.To-span.From
	for _, f := range r.state.Files {
		total += f.Size
	}
	var lacking []history.Pack
	for _, p := range slices.Backward(packs) { // a running uploader soon replaces the last ones
		if err := ctx.Err(); err != nil {
			return err
		}
		if present, err := r.hasPack(p); err != nil {
			return err
		} else if !present {
			lacking = append(lacking, p)
			continue
		}
		done += p.To - p.From
		r.Progress("fetch", done, total)
	}
	defer r.h.FetchAhead(ctx, slices.Concat(lacking, r.fileObjects()))()
	for _, p := range lacking {
		if err := r.fetchPack(ctx, p); err != nil {
			return err
		}
		done += p.To - p.From
		r.Progress("fetch", done, total)
	}
	if err := r.fillStart(); err != nil {
		return err
	}
	if err := r.trimLog(end); err != nil { // that includes the kept files of an earlier run
		return err
	}
	for _, f := range r.state.Files {
		if err := r.fetchFile(ctx, f); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
		done += f.Size
		r.Progress("fetch", done, total)
	}
	return safefile.Replace(r.to, layout.Abort, nil, filePerm)
}

// fileObjects returns the objects of the state's files, in the order of their use.
func (r *restorer) fileObjects() (objects []history.Object) {
	for name := range r.state.Objects() {
		if o, err := r.h.File(name); err == nil { // the fetch reports a bad name
			objects = append(objects, o)
		}
	}
	return objects
}

// hasPack reports whether the plan or an earlier run has written a pack.
func (r *restorer) hasPack(p history.Pack) (present bool, _ error) {
	size := r.state.SegmentSize
	err := r.withFile(history.SegmentFile(p.From, size), func(f mappedfile.File) (err error) {
		present, err = history.InSegment(p, f, size)
		return err
	})
	if present && !r.fetched[p] {
		r.result.Reused += p.To - p.From
	}
	return present, err
}

func (r *restorer) fetchPack(ctx context.Context, p history.Pack) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := r.h.Read(ctx, p)
	if size := r.state.SegmentSize; err == nil && r.h.SegmentSize() != size {
		return fmt.Errorf("%s has segments of %d bytes, but the state has %d: verify the backup", p, r.h.SegmentSize(), size)
	}
	return err
}

func (r *restorer) fetchFile(ctx context.Context, file saved.File) error {
	if file.Folder {
		return r.to.MkdirAll(file.Name, dirPerm)
	}
	if err := r.to.MkdirAll(path.Dir(file.Name), dirPerm); err != nil {
		return err
	}
	return r.withFile(file.Name, func(f mappedfile.File) error {
		if _, err := sparse.Copy(f, io.NewSectionReader(file.Reader(r.h.Fetch(ctx)), 0, file.Size)); err != nil {
			return err
		}
		if err := f.Truncate(file.Size); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		return ctx.Err()
	})
}

// fillStart puts records that every reader skips before a log that starts inside a segment.
func (r *restorer) fillStart() (err error) {
	const chunk = 4 << 20
	for at := r.start - r.start%r.state.SegmentSize; r.start-at >= commitlog.MinRecordSize && err == nil; {
		to := r.start
		if to-at > 2*chunk {
			to = at + chunk
		}
		err = r.writeLog(recovery.Fillers(at, to, r.run.Oldest), at, r.state.SegmentSize)
		at = to
	}
	return err
}

// trimLog removes what lies outside the log, and syncs the rest.
func (r *restorer) trimLog(end int64) error {
	size := r.state.SegmentSize
	first := r.start - r.start%size
	err := r.removeIn(layout.CommitLog, func(name string) bool {
		at, ok := mappedfile.ParseSegmentName(name)
		return !ok || at < first || at >= end || at%size != 0
	})
	for at := first; at < end && err == nil; at += size {
		err = r.withFile(history.SegmentFile(at, size), func(f mappedfile.File) error {
			// Shrinking and then growing the file turns everything after the end into zeros.
			if err := f.Truncate(min(size, end-at)); err != nil {
				return err
			}
			if err := f.Truncate(size); err != nil {
				return err
			}
			return f.Sync()
		})
	}
	return err
}
