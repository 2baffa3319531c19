package buckets

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// Backup returns the backup at a URL. It adds the keys to the options.
func (f *Flags) Backup(url string, o backup.Options) (*backups.Backup, error) {
	b, keys, err := f.Open(url)
	if err != nil {
		return nil, err
	}
	o.Keys = (*backup.Keys)(keys)
	return backups.New(b, &o), nil
}

// Upload holds the flags of the verbs that write a backup.
type Upload struct {
	Flags
	backup.Options
	LogDirs []string // of the store
}

// AddTo adds the flags to a verb.
func (u *Upload) AddTo(cmd *cobra.Command) {
	u.Flags.AddTo(cmd)
	u.set.DurationVar(&u.Interval, "backup-interval", 0, "time between two uploads of new records (default 10s)")
	u.set.BoolVar(&u.NewHistory, "new-history", false, "take over a URL that holds the backup of another store, and keep both logs")
	u.set.Var((*flags.Age)(&u.Keep), "backup-keep", "prune the moments before this age, such as 30d (default: keep all)")
	u.set.Lookup("backup-keep").DefValue = "0" // or the help would add "(default 0s)"
}

// CheckUnused refuses the flags in a run that has no URL.
func (u *Upload) CheckUnused() error {
	return errors.Join(u.Flags.CheckUnused(), u.refuse("new-history", "the URL of a backup"))
}

// Target returns the backup to which the store in dir goes.
func (u *Upload) Target(url, dir string) (*backups.Backup, error) {
	if u.Interval < 0 {
		return nil, errors.New("--backup-interval must be positive")
	}
	if u.set.Changed("backup-keep") && u.Keep <= 0 {
		return nil, errors.New("--backup-keep must be a positive age, such as 30d")
	}
	if to := Dir(url); to != "" {
		store := append([]string{dir, filepath.Join(dir, layout.CommitLog)}, u.LogDirs...)
		if err := newdir.CheckOutside(newdir.Resolve(to), store...); err != nil {
			return nil, fmt.Errorf("the backup %w", err)
		}
	}
	b, err := u.Backup(url, u.Options)
	if err != nil {
		return nil, err
	}
	b.LogDirs = u.LogDirs
	return b, nil
}
