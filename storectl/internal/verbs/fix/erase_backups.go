package fix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// knownBackups returns the URLs that the store has recorded, and those of --backup.
func (e *erasing) knownBackups(dir string) ([]string, error) {
	urls, err := offsite.Recorded(mappedfile.IOFS(os.DirFS(dir)))
	if err != nil {
		return nil, err
	}
	for _, given := range e.backups {
		b, _, err := e.access.Open(given)
		if err != nil {
			return nil, fmt.Errorf("--backup: %w", err)
		}
		if url := bucket.URL(b); !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	if len(urls) == 0 {
		return nil, e.access.CheckUnused()
	}
	return urls, nil
}

// reportBackup adds a backup to the receipt, unless it is free of the messages.
func (e *erasing) reportBackup(ctx context.Context, a *cli.App, p *erase.Plan, url string) {
	why, err := e.searchBackup(ctx, a, p, url)
	if err != nil {
		why = "the backup may still hold such a message, but was not searched: " + a.ErrorText(err)
	}
	if why != "" {
		p.Unreachable = append(p.Unreachable, erase.Place{File: url, Why: why})
	}
}

func (e *erasing) searchBackup(ctx context.Context, a *cli.App, p *erase.Plan, url string) (string, error) {
	b, keys, err := e.access.Open(url)
	if err != nil {
		return "", err
	}
	l, err := history.List(ctx, b, keys)
	if err != nil {
		return "", err
	}
	if len(l.Packs)+len(l.States)+len(l.Files) == 0 { // its disk may not be mounted
		return "", errors.New("nothing is there; if it was deleted, remove its URL from --backup and " + layout.Backups)
	}
	bar := a.Progress()
	defer bar.Clear()
	return p.SearchBackup(ctx, l, bar.Update)
}
