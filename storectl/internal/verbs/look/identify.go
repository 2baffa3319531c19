package look

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
	"github.com/rocketstore/rocketstore/timerlog"
)

func identifyVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	cmd := &cobra.Command{
		Use:   "identify DIR",
		Short: "Show which RocketMQ version wrote a store, and what it holds",
		Long: `Show which release line of RocketMQ wrote a store, and the evidence for that. Also show whether it
was stopped cleanly, its file sizes, and what the log, the queues and the index hold.

The lines after "broker.conf" give the file sizes, and what else the store needs. Paste them into
that file before RocketMQ opens the store.

With --json the result is one object that includes the findings.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadAll(a, &r, args[0], func(d *read.Dir) error {
				id, err := identify.Run(cmd.Context(), d)
				if err != nil {
					return err
				}
				for _, f := range id.Findings {
					a.Found(f)
				}
				stores.RemarkOnArchives(a, d, &flags.Queues{}, "these figures leave out %s; stat has them")
				if a.JSON {
					return a.Line(id)
				}
				stores.PrintIdentity(a, id, furtherSettings(cmd.Context(), d)...)
				for _, f := range id.Findings {
					a.Finding(f)
				}
				return nil
			})
		},
	}
	r.AddTo(cmd)
	return cmd
}

// furtherSettings returns the lines of broker.conf that a store needs besides the sizes of its identity.
func furtherSettings(ctx context.Context, d *read.Dir) (settings []string) {
	if d.OffsetsFile() == config.LMQOffsetsFile {
		settings = append(settings, "enableLmq=true") // or RocketMQ finds no group's offsets
	}
	fsys := mappedfile.IOFS(d.FS)
	files, _ := timerlog.Files(fsys) // check reports what cannot be read
	if shape, err := timerlog.ReadShape(fsys); err == nil && len(files) > 0 {
		settings = append(settings, fmt.Sprint("mappedFileSizeTimerLog=", shape.FileSize), fmt.Sprint("timerPrecisionMs=", shape.Precision))
	}
	if size := timerBuffer(ctx, d); size > defaultMessageSize {
		settings = append(settings, fmt.Sprint("maxMessageSize=", size))
	}
	return settings
}

const (
	defaultMessageSize = 4 << 20 // of RocketMQ 5
	rollRoom           = 1024    // for the properties that RocketMQ adds when it writes a timer again
)

// timerBuffer returns the maxMessageSize that RocketMQ needs for the timers of a store. It reads each whole record into a buffer
// of about that size, although the setting limits only the body. A larger record stops its timer.
func timerBuffer(ctx context.Context, d *read.Dir) (size int64) {
	for u, err := range d.Queues(ctx, read.QueueFilter{Topic: names.TimerTopic}, finding.Ignore) {
		if err == nil && u.Valid() && !u.IsFiller() { // check reports the rest
			size = max(size, int64(u.Size)+rollRoom)
		}
	}
	return size
}
