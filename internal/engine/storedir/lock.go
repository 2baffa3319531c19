package storedir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// tryEvery is the pause between two tries. A blocking call could not be cancelled, and the file layers have none.
const tryEvery = 25 * time.Millisecond

// ErrMemberWaits refuses LockWait for a member of a group, which reads its identity and opens its ports before its store.
var ErrMemberWaits = remedy.WrongOptions(errors.New(
	"a member of a group does not support Store.LockWait: stop the old process first; the other members serve meanwhile"))

// Waiter takes the writer's lock of a place.
type Waiter struct {
	Place
	Wait   time.Duration // for another writer; the option LockWait
	Logger *slog.Logger
}

// Lock opens the directory and takes the lock. check refuses a directory that must not be written.
func (w Waiter) Lock(ctx context.Context, check func(mappedfile.FS) error) (d *Dir, err error) {
	err = w.whileLocked(ctx, func() (err error) {
		d, err = w.tryLock(check)
		for errors.Is(err, errLogMoved) {
			d, err = w.tryLock(check)
		}
		return err
	})
	return d, err
}

// AwaitClosed waits until no writer has the store, and changes nothing. Another writer may take the store right afterwards.
func (w Waiter) AwaitClosed(ctx context.Context) error {
	return w.whileLocked(ctx, func() error {
		return w.withoutWriter(func() error { return nil })
	})
}

// whileLocked repeats try while it returns [mappedfile.ErrLocked], until the wait is over.
func (w Waiter) whileLocked(ctx context.Context, try func() error) error {
	began := time.Now()
	for first := true; ; first = false {
		err := try()
		left := w.Wait - time.Since(began)
		switch {
		case !errors.Is(err, mappedfile.ErrLocked):
			return err
		case w.Wait == 0:
			return remedy.Errorf("%w%v", err, remedy.ForGo("; set LockWait to wait until it closes the store"))
		case left <= 0:
			return remedy.Errorf("%w, even after waiting %v (%v)", err, w.Wait, remedy.Option("LockWait"))
		case first:
			w.Logger.Info("waiting for another writer to close the store", "atMost", w.Wait, "err", err)
		}
		if !wait.For(ctx, min(left, tryEvery)) {
			return fmt.Errorf("%w; the wait has ended after %v: %w", err, time.Since(began).Round(time.Millisecond), ctx.Err())
		}
	}
}

// tryLock is Lock without the wait.
func (w Waiter) tryLock(check func(mappedfile.FS) error) (*Dir, error) {
	d, err := w.openChecked(check)
	if err != nil && w.Wait > 0 { // the refusal may rest on files that a writer was changing
		err = w.withoutWriter(func() (err error) {
			d, err = w.openChecked(check)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	d.Lock, err = d.FS.Lock(layout.Lock)
	if err == nil {
		err = w.checkLog(d)
	}
	if err == nil {
		err = check(d.FS)
	}
	if err == nil {
		err = fillLockFile(d.FS)
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (w Waiter) openChecked(check func(mappedfile.FS) error) (*Dir, error) {
	d, err := w.Open(false)
	if err != nil {
		return nil, err
	}
	err = check(d.FS)
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// withoutWriter calls f while it holds the store's lock, or returns [mappedfile.ErrLocked]. If there is no lock file, or it cannot
// be used, f runs without the lock; a later step reports what is wrong.
func (w Waiter) withoutWriter(f func() error) error {
	fsys := w.FS
	if fsys == nil {
		_, err := os.Stat(w.Dir) // opening would create it
		if err == nil {
			fsys, err = mappedfile.OpenDir(w.Dir, nil)
		}
		if err != nil {
			return f()
		}
		defer func() { _ = fsys.(io.Closer).Close() }() // nothing was written
	}
	entries, _ := fsys.ReadDir(".") // a later step reports an error
	if !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.Lock && e.Type().IsRegular() }) {
		return f()
	}
	lock, err := fsys.Lock(layout.Lock)
	if errors.Is(err, mappedfile.ErrLocked) {
		return err
	}
	if err == nil {
		defer func() { _ = lock.Close() }() // closing releases the lock even if it fails
	}
	return f()
}

// fillLockFile gives the lock file the content that RocketMQ writes.
func fillLockFile(fsys mappedfile.FS) error {
	f, err := fsys.OpenFile(layout.Lock, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil && size == 0 {
		// The lock works without the content. The disk may be full, and Windows refuses writes to a locked byte.
		_, _ = f.WriteAt([]byte("lock"), 0)
	}
	return errors.Join(err, f.Close())
}
