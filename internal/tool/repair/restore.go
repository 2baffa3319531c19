package repair

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// RestoreConfig replaces each missing or damaged config file with its good .bak. If a damaged file has none, the
// error names it and matches [ErrNoBackup]. The other files are still restored, and their journal, if any, is
// returned.
func (r *Repair) RestoreConfig(ctx context.Context) (*Journal, error) {
	p := &plan{Repair: r}
	var lost []error
	for f, err := range check.Run(ctx, r.dir, check.Options{Max: -1}) {
		if err != nil {
			return nil, err
		}
		damaged := f.Kind == finding.BadFile && path.Dir(f.File) == layout.Config
		if damaged && !config.BackupReadable(r.fsys, f.File, ownfile.Tables()...) {
			lost = append(lost, r.noBackup(f))
			continue
		}
		if !damaged && f.Kind != finding.BackupInUse {
			continue
		}
		p.moveAside(f.File, f.Text)
		p.place(r.fsys, f.File+".bak", f.File, "the backup "+path.Base(f.File)+".bak is good")
	}
	j, err := p.run(ctx, "restore", "changes since the backup are lost: review the offsets of the groups")
	restoredTheRest := err == nil || errors.Is(err, ErrNothing)
	if len(lost) > 0 && restoredTheRest {
		return j, errors.Join(lost...)
	}
	return j, err
}

// noBackup returns the error, with advice, for a damaged file without a good .bak.
func (r *Repair) noBackup(f finding.Finding) error {
	err := fmt.Errorf("%s: offset %d: %s: %w", f.File, f.Offset, f.Text, ErrNoBackup)
	bak := "there is no .bak"
	if strings.HasSuffix(f.File, ".bak") {
		bak = "it is the .bak itself"
	} else if there, readErr := safefile.Exists(r.fsys, f.File+".bak"); readErr != nil || there {
		bak = "its .bak is not known to be good"
	}
	return fmt.Errorf("%w (%s): put a good copy of the file in its place, from a backup or another broker, or move it and its .bak out of the "+
		"directory and lose its content", err, bak)
}

// place adds a step that copies a file into the store.
func (p *plan) place(from mappedfile.FS, name, to, why string) {
	p.steps = append(p.steps, Step{Op: Place, File: to, Why: why, source: from, sourceFile: name})
}
