package find

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

var (
	errGet      = errors.New("choose one of: --topic T --key K; --id MSGID [--topic T]; --offset N; --topic T --queue Q --queue-offset N; --time T [--topic T [--queue Q]]")
	errNoRecord = errors.New("no such record")
)

// defaultScan bounds the bytes of the log that are searched when the index has no match.
const defaultScan = 8 << 30

// getFlags holds the flags of get.
type getFlags struct {
	flags.Queues
	decoding              flags.Decoding
	find                  inspect.FindOptions
	keys, ids             flags.Several[string]
	offsets, queueOffsets flags.Several[int64]
	time                  int64
	limit                 int64
}

func getVerb(a *cli.App) *cobra.Command {
	var r stores.Asking
	var g getFlags
	var body, format string
	cmd := &cobra.Command{
		Use:   "get DIR|URL --topic T --key K | --id MSGID | --offset N | --topic T --queue Q --queue-offset N | --time T",
		Short: "Find records by key, message id, offset or time",
		Long: `Find records by key, message id, physical offset or queue offset. With --time, print the first
record stored at or after that time.

get uses the index and the queues, and verifies each match against the record. If they have no
match, it searches the last --scan bytes of the log and reports that range on standard error. MSGID
is the broker's id (store host and physical offset) or the client's id (UNIQ_KEY).

A message inside a batch of 5.x is printed by itself, with the offset and size of the batch.
Trimmed messages and those of deleted topics do not match.

get also searches compaction logs and tiered storage, except for --offset and the broker's id, which
name a place in the commit log.

The exit status is 1 if no record matches, or none for one of several keys, ids or offsets.

` + stores.AskingHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			what, err := g.searchFlag(cmd)
			if err == nil {
				err = g.decoding.Prepare()
			}
			if err != nil {
				return err
			}
			return stores.Ask(a, &r, args[0], func(d *inspect.Dir) error {
				p, err := records.NewPrinter(a, d, format, body, &g.decoding)
				if err != nil {
					return err
				}
				defer p.Warn()
				g.find.Looked, g.find.Unpack = &inspect.Looked{}, true
				began := time.Now()
				err = printMatches(cmd.Context(), a, p, searchAll(a, lookupsFor(cmd.Context(), a, d, &g, what), g.find.Looked, p.Removals), &g)
				reportOmittedMatches(a, cmd, d, &g, what)
				if !a.JSON || !g.find.Looked.Scanned() { // the report of a scan already has the time
					stores.PrintReadTime(a, d, began)
				}
				return err
			})
		},
	}
	r.AddTo(cmd)
	f := cmd.Flags()
	flags.AddSeveral(cmd, &g.Topics, "topic", "topic to search")
	flags.AddSeveral(cmd, &g.keys, "key", "key: a word of KEYS, or UNIQ_KEY")
	flags.AddSeveral(cmd, &g.ids, "id", "message id")
	flags.AddSeveral(cmd, &g.offsets, "offset", "physical offset")
	flags.AddSeveral(cmd, &g.QueueIDs, "queue", "queue id")
	flags.AddSeveral(cmd, &g.queueOffsets, "queue-offset", "offset in the queue")
	f.Var((*flags.Time)(&g.time), "time", "store time: "+where.TimeForms)
	f.Int64Var(&g.limit, "limit", 0, "stop after this many records (0: one with --time, otherwise all)")
	f.Int64Var(&g.find.MaxScan, "scan", defaultScan, "bytes at the end of the log to search if the index has no match (0: all)")
	records.AddBodyFlag(cmd, &body)
	records.AddFormatFlag(cmd, &format)
	g.decoding.AddTo(cmd)
	return cmd
}

// searchFlag validates the flags and returns the name of the flag to search by.
func (g *getFlags) searchFlag(cmd *cobra.Command) (string, error) {
	var by []string
	for _, name := range []string{"key", "id", "offset", "queue-offset", "time"} {
		if cmd.Flags().Changed(name) {
			by = append(by, name)
		}
	}
	topic, queue := !slices.Contains(g.Topics.OrZero(), ""), len(g.QueueIDs) > 0
	if len(by) != 1 {
		return "", errGet
	}
	ok := false
	switch by[0] {
	case "key":
		ok = topic && !slices.Contains(g.keys, "") && !queue
	case "id":
		ok = !slices.Contains(g.ids, "") && !queue
	case "offset":
		ok = !topic && !queue
	case "queue-offset":
		ok = topic && queue
	case "time":
		ok = topic || !queue
		if g.limit == 0 {
			g.limit = 1
		}
	}
	switch {
	case ok:
	case !topic && (by[0] == "key" || by[0] == "queue-offset"):
		return "", fmt.Errorf("--%s needs --topic\n%w", by[0], errGet)
	case by[0] == "queue-offset":
		return "", fmt.Errorf("--queue-offset needs --queue\n%w", errGet)
	default:
		return "", errGet
	}
	return by[0], nil
}

// lookup holds the searches for one key, id, offset or time.
type lookup struct {
	name     string
	topics   []string // that the searches name
	searches []iter.Seq2[inspect.LogRecord, error]
}

// lookupsFor returns one lookup for each value of the flag to search by.
func lookupsFor(ctx context.Context, a *cli.App, d *inspect.Dir, g *getFlags, by string) (all []lookup) {
	type found = iter.Seq2[inspect.LogRecord, error]
	add := func(value any, search func(inspect.QueueFilter) found) {
		l := lookup{name: fmt.Sprintf("--%s %v", by, value), topics: g.Topics}
		for _, p := range g.Places() {
			l.searches = append(l.searches, search(p))
		}
		all = append(all, l)
	}
	for _, key := range g.keys {
		add(key, func(p inspect.QueueFilter) found {
			return d.Search(ctx, inspect.Filter{Topic: p.Topic, Key: key}, g.find, a.Finding)
		})
	}
	for _, id := range g.ids {
		add(id, func(p inspect.QueueFilter) found {
			return d.Search(ctx, inspect.Filter{Topic: p.Topic, ID: id}, g.find, a.Finding)
		})
	}
	for _, offset := range g.offsets {
		add(offset, func(inspect.QueueFilter) found { return recordAt(a, d, offset) })
	}
	for _, offset := range g.queueOffsets {
		add(offset, func(p inspect.QueueFilter) found {
			return d.Search(ctx, inspect.Filter{Topic: p.Topic, Queue: p.Queue, FromQueueOffset: offset, ToQueueOffset: offset + 1}, g.find, a.Finding)
		})
	}
	if by == "time" {
		f := inspect.Filter{Since: g.time}
		g.Narrow(&f)
		later := d.WithArchived(ctx, d.FromTime(ctx, g.time, f, a.Finding), inspect.ArchiveOptions{Filter: f, ByTime: true}, a.Finding)
		all = append(all, lookup{topics: g.Topics, searches: []found{later}})
	}
	return all
}

// searchAll yields the matches of all lookups, each once. Among several lookups, it names those without a match.
// Each search overwrites looked, so search leaves the last scan there.
func searchAll(a *cli.App, lookups []lookup, looked *inspect.Looked, removals *inspect.Catalog) iter.Seq2[inspect.LogRecord, error] {
	return func(yield func(inspect.LogRecord, error) bool) {
		type place struct {
			file                        string
			physicalOffset, queueOffset int64
		}
		seen := make(map[place]bool)
		for _, l := range lookups {
			empty := true
			for _, search := range l.searches {
				before := *looked
				for r, err := range withoutRemoved(a, search, removals, l.topics) {
					empty = false
					if at := (place{r.File, r.PhysicalOffset, r.QueueOffset}); err == nil && len(lookups) > 1 {
						if seen[at] {
							continue
						}
						seen[at] = true
					}
					if !yield(r, err) {
						return
					}
				}
				if !looked.Scanned() {
					*looked = before
				}
			}
			if empty && len(lookups) > 1 {
				a.Missing(fmt.Errorf("%s: %w", l.name, errNoRecord))
			}
		}
	}
}

// withoutRemoved leaves out the matches that a store no longer serves, and names the first of them.
func withoutRemoved(a *cli.App, found iter.Seq2[inspect.LogRecord, error], removals *inspect.Catalog, topics []string) iter.Seq2[inspect.LogRecord, error] {
	return func(yield func(inspect.LogRecord, error) bool) {
		named := false
		for r, err := range found {
			if !transfer.IsGone(removals.RemovalOf, &r.Record, topics) {
				if !yield(r, err) {
					return
				}
			} else if !named {
				named = true
				how := cmp.Or(removals.DescribeRemoval(&r.Record), "removed from its light queue")
				a.Remark(fmt.Sprintf("the match at %s was %s; cat lists removed messages", transfer.PlaceOf(&r.Record), how))
			}
		}
	}
}

// reportOmittedMatches warns if further matches may lie in parts of the store that are not read. A key or a time can have
// older matches than those in the log. The other searches name one message, so they are complete once it is found.
func reportOmittedMatches(a *cli.App, cmd *cobra.Command, d *inspect.Dir, g *getFlags, by string) {
	if by == "key" || by == "time" || a.Status() != cli.StatusFine {
		stores.ReportOmitted(cmd.Context(), a, d, &g.Queues, 0, g.time)
	}
}

// recordAt yields the record at a physical offset, if there is one.
func recordAt(a *cli.App, d *inspect.Dir, offset int64) iter.Seq2[inspect.LogRecord, error] {
	return func(yield func(inspect.LogRecord, error) bool) {
		if r, ok, err := d.RecordAt(offset, a.Finding); ok || err != nil {
			yield(r, err)
		}
	}
}

// printMatches prints the matches and the range of the log that was searched.
func printMatches(ctx context.Context, a *cli.App, p *records.Printer, found iter.Seq2[inspect.LogRecord, error], g *getFlags) error {
	n := int64(0)
	batches := p.Dir.BatchFinder()
	defer batches.Close()
	for r, err := range found {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			a.Trouble(err)
			continue
		}
		n++
		messages := []inspect.LogRecord{r}
		if p.Unpacks() {
			messages = p.Dir.Messages(&inspect.Filter{}, &r)
		}
		if err := p.PrintAll(messages, records.BatchOf(a, batches, &r)); err != nil {
			return err
		}
		if n == g.limit {
			break
		}
	}
	if l := g.find.Looked; l.Scanned() {
		if a.JSON {
			a.RemarkJSON(struct {
				Looked *inspect.Looked `json:"looked"`
			}{l})
		} else {
			fmt.Fprintln(a.Err, "looked:", l)
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if n == 0 && a.Status() < cli.StatusTrouble { // after a read error, the record may still exist
		a.Missing(errNoRecord)
	}
	return nil
}
