package stores

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/backup/ask"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// AskingHelp is the help text for verbs that also read a backup.
const AskingHelp = `A backup also has the messages that its store has deleted by age or size. A topic, queue, key, id or
time limits what is fetched from it.
` + buckets.Help

// notForBackups lists the flags that need a directory, each with the reason.
var notForBackups = [][2]string{
	{"commitlog", "a backup holds the whole log"},
	{"tiered", "a backup holds the files of tiered storage"},
	{"queue-segment-size", "a backup has no queue files"},
	{"index-slots", "a backup has no index files"},
	{"index-entries", "a backup has no index files"},
	{"segment-size", "a backup has no segment files"},
	{"scan", "a search covers the whole backup"},
	{"state", "it needs the queues of a store"},
}

// Asking holds the flags of a verb that reads a store or its backup.
type Asking struct {
	reading Reading
	bucket  buckets.Flags
	history string
}

// AddTo adds the flags to a verb.
func (r *Asking) AddTo(cmd *cobra.Command) {
	r.reading.AddTo(cmd)
	r.bucket.AddTo(cmd)
	cmd.Flags().StringVar(&r.history, "history", "", `read this history of the backup, as "backup list" names it`)
}

// Ask is [Read] that also takes the URL of a backup.
func Ask(a *cli.App, r *Asking, name string, f func(*read.Dir) error) error {
	if buckets.IsURL(name) {
		d, err := r.open(a, name)
		if err != nil {
			return err
		}
		resolveRetriesIn(a, d)
		return f(d)
	}
	if err := r.bucket.CheckUnused(); err != nil || a.Verb.Flags().Changed("history") {
		return cmp.Or(err, errors.New("--history goes with the URL of a backup"))
	}
	return Read(a, &r.reading, name, f)
}

func (r *Asking) open(a *cli.App, url string) (*read.Dir, error) {
	for _, flag := range notForBackups {
		if a.Verb.Flags().Changed(flag[0]) {
			return nil, fmt.Errorf("--%s does not work on a URL, because %s: leave it out, or run storectl restore first", flag[0], flag[1])
		}
	}
	b, keys, err := r.bucket.Open(url)
	if err != nil {
		return nil, err
	}
	ctx := a.Verb.Context()
	listing, err := history.ListReadable(ctx, b, keys)
	if err != nil {
		return nil, err
	}
	since, until := flags.TimeRange(a.Verb)
	until = cmp.Or(until, history.Latest)
	h, err := listing.ChooseAt(ctx, r.history, until)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if note := h.Alternatives(); note != "" && r.history == "" {
		a.Remark(note)
	}
	if err := h.Doubt(); err != nil {
		a.Remark(err.Error())
	}
	if err := reportLocked(a, h, since, until); err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	log, err := ask.Open(ctx, h)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	return read.Open(log)
}

// reportLocked says which of the wanted records need a missing key. The verb goes on with the others, unless its cursor
// would pass the locked ones for good.
func reportLocked(a *cli.App, h *history.History, since, until int64) error {
	for _, part := range h.LockedParts() {
		switch maybe, surely := part.Touches(since, until); {
		case maybe && a.Verb.Flags().Changed("cursor") && part.From < history.SpanOf(h.Packs).To:
			return part.Err()
		case surely:
			a.Trouble(part.Err())
		case maybe:
			a.Remark("the last records may be missing: " + part.Err().Error())
		}
	}
	return nil
}
