package offsite

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/engine/vacancy"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	glanceTime = 4 * time.Second // how long a start waits for a bucket that it can do without
	retryEvery = time.Second
)

// Start decides what becomes of a directory without a record, before its store opens. A new log there could never be uploaded
// to a URL that holds the old one.
type Start struct {
	Backup Plug // may be nil
	storedir.Waiter
	// Report, if set, receives what the start waits for, and "" at the end.
	Report func(what string)
}

// Restores reports whether the backup has the option RestoreIfEmpty.
func (s Start) Restores() bool {
	from := sourceOf(s.Backup)
	return from != nil && from.RestoreIfEmpty
}

// Prepare keeps a store from beginning a log by mistake. With RestoreIfEmpty it is [Start.Fill]. Without that and NewHistory, it
// refuses a directory without a record if the bucket answers in time and has records.
func (s Start) Prepare(ctx context.Context) error {
	from := sourceOf(s.Backup)
	switch {
	case from == nil:
		return nil
	case from.RestoreIfEmpty:
		return s.Fill(ctx)
	case from.NewHistory:
		return nil
	}
	c, err := s.examine()
	if err != nil || c.Used || c.Unfinished || c.Member {
		return nil //nolint:nilerr // opening the store reports all that is wrong with it
	}
	if !s.Glance(ctx) {
		return ctx.Err()
	}
	return fmt.Errorf("%s has no record, but %w at %s. Restore it with --restore-if-empty (backup.Options.RestoreIfEmpty), "+
		"or start empty with --new-history (backup.Options.NewHistory), or correct the directory or the URL", s.name(), from.ErrOtherStore, from.URL)
}

// Fill restores into a directory without a record, if the backup has RestoreIfEmpty. It waits for the bucket until ctx ends.
func (s Start) Fill(ctx context.Context) error {
	if !s.Restores() {
		return nil
	}
	if c, err := s.examine(); err != nil || c.Used || c.Member {
		return err
	}
	return s.whileLocked(ctx, func(fsys mappedfile.FS, c vacancy.Content) error {
		if c.Used || c.Member {
			return nil
		}
		return s.fill(ctx, fsys, c)
	})
}

func (s Start) fill(ctx context.Context, fsys mappedfile.FS, c vacancy.Content) error {
	from := sourceOf(s.Backup)
	holding, err := s.Await(ctx)
	hasFiles := c.Store || c.Foreign != ""
	switch {
	case err != nil:
		return err
	case c.Unfinished && holding == Nothing:
		return fmt.Errorf("%s holds an unfinished restore, but %s has no backup: correct the URL, or empty the directory", s.name(), from.URL)
	case holding == Nothing:
		from.Announced.Do(func() {
			s.Logger.Warn("the URL has no backup, so the store starts empty; if it should have one, stop now and correct the URL", "url", from.URL)
		})
		return nil
	case holding == Settings && hasFiles: // the directory's own settings may be newer
		return nil
	case c.Foreign != "":
		return fmt.Errorf("%s holds other files (%s) but no record, so %s is not restored there: move them away, or give an empty directory",
			s.name(), c.Foreign, from.URL)
	case from.NewHistory && !c.Unfinished:
		return fmt.Errorf("%s has no record, and %s holds a backup: give --restore-if-empty to restore it, or --new-history to start empty, but not both",
			s.name(), from.URL)
	}
	s.Logger.Info("the directory has no record; restoring the backup", "dir", s.name(), "url", from.URL, "resumed", c.Unfinished)
	err = vacancy.Replace(fsys, func(to mappedfile.FS) error {
		return s.untilAnswered(ctx, func() error { return from.Restore(ctx, to, s.Logger, s.newProgress(from.URL)) })
	})
	if err == nil {
		return nil
	}
	if segments, _ := fsys.ReadDir(layout.CommitLog); len(segments) == 0 { // no work is worth keeping, and the mark would bar other choices
		err = errors.Join(err, vacancy.Clear(fsys))
	}
	return fmt.Errorf("restore %s into %s: %w", from.URL, s.name(), err)
}

// newProgress returns a function that reports each phase of a restore, and logs each tenth of it.
func (s Start) newProgress(url string) func(phase string, done, total int64) {
	s.report("the restore of " + url)
	logged := ""
	return func(phase string, done, total int64) {
		percent := 100 * done / max(total, 1)
		s.report(fmt.Sprintf("the restore of %s: %s, %d%%", url, phase, percent))
		if step := fmt.Sprint(phase, percent/10); step != logged {
			logged = step
			s.Logger.Info("restoring", "phase", phase, "done", done, "total", total)
		}
	}
}

// Await returns what the bucket holds. It waits for an answer until ctx ends.
func (s Start) Await(ctx context.Context) (holding Holding, err error) {
	from := sourceOf(s.Backup)
	s.report("an answer from the backup at " + from.URL)
	late := time.AfterFunc(glanceTime, func() { s.Logger.Warn("the store has no record, and waits for its backup to answer", "url", from.URL) })
	defer late.Stop()
	err = s.untilAnswered(ctx, func() (err error) {
		holding, err = from.Look(ctx)
		return err
	})
	if err != nil {
		return holding, fmt.Errorf("look for a backup at %s: %w", from.URL, err)
	}
	return holding, nil
}

// Glance reports whether the bucket answers soon, and has records.
func (s Start) Glance(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, glanceTime)
	defer cancel()
	holding, _ := sourceOf(s.Backup).Look(ctx) // the uploader warns of a bucket that fails
	return holding == Records
}

// untilAnswered repeats try while the bucket does not answer.
func (s Start) untilAnswered(ctx context.Context, try func() error) error {
	defer s.report("")
	for first := true; ; first = false {
		err := try()
		switch {
		case ctx.Err() != nil && err != nil:
			return ctx.Err()
		case !errors.Is(err, ErrNoAnswer):
			return err
		case first:
			s.Logger.Error("the store cannot start until its backup answers; will retry", "err", err)
		}
		s.report(fmt.Sprintf("an answer from the backup at %s: %v", sourceOf(s.Backup).URL, err))
		wait.For(ctx, retryEvery)
	}
}

// ClearIf empties a directory that is [vacancy.Content.Replaceable], if want agrees. want runs under the writer's lock.
func (s Start) ClearIf(ctx context.Context, want func(vacancy.Content) bool) (cleared bool, err error) {
	if c, err := s.examine(); err != nil || !c.Replaceable() {
		return false, err
	}
	err = s.whileLocked(ctx, func(fsys mappedfile.FS, c vacancy.Content) error {
		if cleared = c.Replaceable() && want(c); !cleared {
			return nil
		}
		return vacancy.Clear(fsys)
	})
	return cleared, err
}

// examine looks without the lock, which would create a file. A directory that cannot be opened counts as used; opening the store says why.
func (s Start) examine() (vacancy.Content, error) {
	d, err := s.Open(true)
	if err != nil {
		return vacancy.Content{Used: !errors.Is(err, fs.ErrNotExist)}, nil
	}
	c, err := vacancy.Examine(d.FS)
	return c, errors.Join(err, d.Close())
}

func (s Start) whileLocked(ctx context.Context, use func(mappedfile.FS, vacancy.Content) error) error {
	d, err := s.Lock(ctx, func(mappedfile.FS) error { return nil })
	if err != nil {
		return err
	}
	c, err := vacancy.Examine(d.FS)
	if err == nil {
		err = use(d.FS, c)
	}
	return errors.Join(err, d.Close())
}

func (s Start) report(what string) {
	if s.Report != nil {
		s.Report(what)
	}
}

func (s Start) name() string {
	if s.FS != nil {
		return "the store"
	}
	return s.Dir
}
