package look

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// readStat reads the store.
func readStat(a *cli.App, cmd *cobra.Command, d *read.Dir, c *flags.Choice, o stat.Options) (*stat.Result, error) {
	bar := a.Progress()
	o.Filter, o.Progress = c.Chosen.Bounded(), bar.Update
	if len(c.Chosen.AllKeys) > 1 {
		o.Visit = func(r *read.LogRecord) { c.Chosen.CountKeysIn(d, r) }
	}
	s, err := stat.Run(cmd.Context(), d, o, func(f finding.Finding) {
		bar.Clear()
		a.Finding(f)
	})
	bar.Clear()
	if err == nil && c.Given() != nil {
		c.Conclude(cmd.Context(), a, d, s.Records > 0, c.Chosen.Elsewhere(cmd.Context(), d))
		a.Remarks(c.Chosen.UnmetKeys())
	}
	return s, err
}

func statVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var c flags.Choice
	cmd := &cobra.Command{
		Use:   "stat DIR",
		Short: "Show what uses the space in a store",
		Long: `Show what uses the space in the log, the queues and the index. Also show the largest topics, tags
and hours, and the groups with the most lag. "storectl top" lists each of these in full. stat reads
the whole log once.

Blanks pad the ends of segments. Slack is the unused space after the last record. Damaged bytes
are ranges between records, and include zeros. Lag counts unread messages, open jobs and retries.

Compaction logs and tiered storage are listed too. MIN and MAX are the bounds of the whole queue.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.Compile(a); err != nil {
				return err
			}
			return stores.ReadAll(a, &r, args[0], func(d *read.Dir) error {
				s, err := readStat(a, cmd, d, &c, stat.Options{})
				if err != nil {
					return err
				}
				if a.JSON {
					return a.Line(s)
				}
				statText(a, s)
				return nil
			})
		},
	}
	r.AddTo(cmd)
	c.AddTo(cmd, "topic", "since", "until")
	return cmd
}

// statTop is the number of rows in each table of stat.
const statTop = 5

func statText(a *cli.App, s *stat.Result) {
	l, q := s.Log, s.Queues
	stopped := "stopped cleanly"
	if !s.Clean {
		stopped = "not stopped cleanly, or running; looked at " + cli.Clock(s.At)
	}
	a.Labeled("store", "line %s, %s", s.Line, stopped)
	a.Labeled("commit log", "%d files, %d bytes, offsets %d to %d; %d records counted", l.Files, l.Bytes, l.Start, l.End, s.Records-s.Archived.Records-s.Kept.Records)
	a.Labeled("", "%d bytes records, %d blanks, %d slack, %d damaged (%d zeros), %d missing between files", l.Records, l.Blanks, l.Slack, l.Damaged, l.Zeros, l.Missing)
	if l.Removed > 0 {
		a.Labeled("", "%d bytes of the records are trimmed or deleted; the tables of space include them", l.Removed)
	}
	if k := s.Kept; k.Files > 0 {
		a.Labeled("kept files", "%d files, %d bytes, %d of them in live records; %d records counted", k.Files, k.Bytes, k.RecordBytes, k.Records)
	}
	a.Labeled("queues", "%d queues, %d files, %d bytes; %d units, %d fillers, %d bytes slack, %d holes", q.Queues, q.Files, q.Bytes, q.Units, q.Fillers, q.Slack, q.Holes)
	for _, x := range s.Index {
		a.Labeled("index", "%s: %d of %d keys (%.0f%%), %d of %d slots, longest chain %d", x.File, x.Keys, x.Room, 100*x.Fill, x.UsedSlots, x.Slots, x.LongestChain)
	}
	if s.Jobs > 0 {
		a.Labeled("jobs", "%d are open; pending lists them", s.Jobs)
	}
	archivesText(a, &s.Archived)
	for _, part := range []struct {
		head   string
		shares []stat.Share
	}{{"TOPIC", s.Topics}, {"TAG", s.Tags}, {"HOUR", bySize(s.Hours)}, {"BODY BYTES", s.Sizes}} {
		fmt.Fprintln(a.Out)
		printShares(a, part.head, part.shares, statTop, s.RecordBytes())
	}
	if len(s.Lags) > 0 {
		fmt.Fprintln(a.Out)
		printLags(a, s.Lags, statTop)
	}
}

// archivesText prints the totals of the compaction logs and of tiered storage, and their largest queues.
func archivesText(a *cli.App, s *stat.Archived) {
	if len(s.Queues) == 0 {
		return
	}
	for _, kind := range []string{archived.Compaction, archived.Tiered} {
		var sum stat.ArchiveUse
		queues := 0
		for _, q := range s.Queues {
			if q.Kind == kind {
				queues, sum.Files, sum.Bytes, sum.Records = queues+1, sum.Files+q.Files, sum.Bytes+q.Bytes, sum.Records+q.Records
			}
		}
		if queues > 0 {
			a.Labeled(kind, "%d queues, %d files, %d bytes; %d records", queues, sum.Files, sum.Bytes, sum.Records)
		}
	}
	if s.IndexFiles > 0 {
		a.Labeled("", "%d index files, %d bytes", s.IndexFiles, s.IndexBytes)
	}
	a.Labeled("", "%d records with %d bytes are not in the commit log; the tables include them", s.Records, s.Bytes)
	fmt.Fprintln(a.Out)
	archiveTable(a, s.Queues, statTop)
}

// archiveTable prints the n largest archives, or all if n is 0.
func archiveTable(a *cli.App, queues []stat.ArchiveUse, n int) {
	t := a.Table(cli.Left("ARCHIVE", 10), cli.Left("TOPIC", 25), cli.Right("QUEUE", 5), cli.Right("RECORDS", 10),
		cli.Right("BYTES", 14), cli.Right("MIN", 10), cli.Right("MAX", 10))
	for q := range firstRows(a, slices.SortedStableFunc(slices.Values(queues), func(x, y stat.ArchiveUse) int { return cmp.Compare(y.Bytes, x.Bytes) }), n) {
		t.Add(q, q.Kind, q.Topic, q.QueueID, q.Records, q.Bytes, q.MinOffset, q.MaxOffset)
	}
}

// bySize orders shares by bytes, the largest first.
func bySize(shares []stat.Share) []stat.Share {
	return slices.SortedStableFunc(slices.Values(shares), func(x, y stat.Share) int { return cmp.Compare(y.Bytes, x.Bytes) })
}

// keyShare is a share whose name is a user's key, and never an escaped topic.
type keyShare stat.Share

// ExactBytes implements [cli.UserData].
func (keyShare) ExactBytes() string { return "" }

// printShares prints the first n shares, or all if n is 0.
func printShares(a *cli.App, head string, shares []stat.Share, n int, all int64) {
	t := a.Table(cli.Left(head, 36), cli.Right("RECORDS", 10), cli.Right("BYTES", 14), cli.Right("BODIES", 14), cli.Right("%", 5))
	for s := range firstRows(a, shares, n) {
		var row any = s
		if head == "KEY" {
			row = keyShare(s)
		}
		part := fmt.Sprintf("%.1f", 100*float64(s.Bytes)/float64(max(all, 1)))
		t.Add(row, s.Name, s.Records, s.Bytes, s.BodyBytes, part)
	}
}

// printLags prints the first n lags, or all if n is 0.
func printLags(a *cli.App, lags []stat.GroupLag, n int) {
	columns := []cli.Column{
		cli.Left("GROUP", 28), cli.Left("TOPIC", 32), cli.Right("QUEUE", 5), cli.Right("OFFSET", 10), cli.Right("END", 10), cli.Right("LAG", 10),
	}
	if slices.ContainsFunc(lags, func(l stat.GroupLag) bool { return l.Missed > 0 }) {
		columns = append(columns, cli.Right("MISSED", 10))
	}
	t := a.Table(columns...)
	for l := range firstRows(a, lags, n) {
		cells := []any{l.Group, l.Topic, l.QueueID, l.Offset, l.End, l.Lag, l.Missed}
		t.Add(l, cells[:len(columns)]...)
	}
}

// firstRows yields the first n rows, and then prints how many it has left out. It yields all unless n is positive.
func firstRows[T any](a *cli.App, rows []T, n int) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i, row := range rows {
			if i == n && n > 0 {
				fmt.Fprintf(a.Out, "and %d more\n", len(rows)-n)
				return
			}
			if !yield(row) {
				return
			}
		}
	}
}
