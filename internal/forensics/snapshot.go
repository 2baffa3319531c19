package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// Snapshot backs up a store, even while a broker writes to it. The target chooses the modes of its files, which may hold passwords.
//
// It copies the derived files first and the log last,
// so nothing in the backup points past its log. Opening the backup dispatches the remaining records. Full segments
// are shared if possible, and other files are copied sparsely. Incomplete writes and the lock file are omitted.
// Missing and truncated segments of the log are reported; the backup is still made. The same holds for tiered
// storage that is not found. Otherwise the backup gets a copy of it.
func (d *Dir) Snapshot(ctx context.Context, to backup.Target, report func(finding.Finding)) (*backup.Result, error) {
	return backup.Run(ctx, d.configured(), to, report)
}
