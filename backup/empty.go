package backup

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// asSource returns the backup as the start of an empty store sees it.
func (b *Backup) asSource() *offsite.Source {
	keys := (*pack.Keys)(b.opts.Keys)
	return &offsite.Source{
		URL: cmp.Or(bucket.URL(b.bucket), offsite.Unnamed), RestoreIfEmpty: b.opts.RestoreIfEmpty, NewHistory: b.opts.NewHistory,
		ErrOtherStore: ErrOtherStore, Announced: &b.newStore, Look: restore.Origin{Bucket: b.bucket, Keys: keys}.Look,
		Restore: func(ctx context.Context, to mappedfile.FS, logger *slog.Logger, progress func(string, int64, int64)) error {
			logger = cmp.Or(b.opts.Logger, logger)
			from := bucket.Persistent(b.bucket, func(text string) { logger.Warn("the restore waits for the bucket", "reason", text) })
			res, err := restore.Origin{Bucket: from, Keys: keys}.Newest(ctx, to, restore.Options{Progress: progress})
			if err == nil {
				logRestored(logger, res)
			}
			return err
		},
	}
}

func logRestored(logger *slog.Logger, res *restore.Result) {
	for _, text := range res.Warnings {
		logger.Warn("restore warning", "text", text)
	}
	if res.NeedsRepair {
		logger.Error("the restored log is damaged; see storectl check", "warnings", res.Warnings)
	}
	logger.Info("backup restored", "history", res.History, "logStart", res.LogStart, "logEnd", res.LogEnd, "lastRecord", res.Time,
		"state", res.StateTime, "overdueTimers", res.OverdueTimers, "reusedBytes", res.Reused)
}
