package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/beyond"
)

// statFlags adds the flags that stat and top share.
func statFlags(cmd *cobra.Command, o *inspect.StatOptions) {
	var topics several[string]
	cmd.PreRun = func(*cobra.Command, []string) { requireOneOf(&o.Filter, topics, ofTopic) }
	severalFlag(cmd, &topics, "topic", "only records of this topic")
	timeRangeFlags(cmd, &o.Filter)
}

// stats reads the store.
func (a *app) stats(cmd *cobra.Command, d *inspect.Dir, o inspect.StatOptions) (*inspect.Stat, error) {
	bar := a.progress()
	o.Progress = bar.update
	s, err := d.Stat(cmd.Context(), o, func(f inspect.Finding) {
		bar.clear()
		a.finding(f)
	})
	bar.clear()
	return s, err
}

func (a *app) stat() *cobra.Command {
	var r reading
	var o inspect.StatOptions
	cmd := &cobra.Command{
		Use:   "stat DIR",
		Short: "Show what uses the space in a store",
		Long: `Show what uses the space in the log, the queues and the index. Also show the largest topics, tags
and hours, and the groups with the most lag. "storectl top" lists each of these in full. stat reads
the whole log once.

Blanks pad the ends of segments. Slack is the unused space after the last record. Zeros and damaged
bytes are ranges between records. Lag is based on the groups' stored offsets.

Compaction logs and tiered storage are listed too. MIN and MAX are the bounds of the whole queue.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.readAll(&r, args[0], func(d *inspect.Dir) error {
				s, err := a.stats(cmd, d, o)
				if err != nil {
					return err
				}
				if a.json {
					return a.line(s)
				}
				return a.statText(s)
			})
		},
	}
	r.flags(cmd)
	statFlags(cmd, &o)
	return cmd
}

// statTop is the number of rows in each table of stat.
const statTop = 5

func (a *app) statText(s *inspect.Stat) error {
	say := func(what, format string, args ...any) {
		fmt.Fprintf(a.out, "%-12s %s\n", what, printable(fmt.Sprintf(format, args...)))
	}
	l, q := s.Log, s.Queues
	stopped := "stopped cleanly"
	if !s.Clean {
		stopped = "not stopped cleanly, or running; looked at " + clock(s.At)
	}
	say("store", "line %s, %s", s.Line, stopped)
	say("commit log", "%d files, %d bytes, offsets %d to %d; %d records counted", l.Files, l.Bytes, l.Start, l.End, s.Records-s.Archived.Records)
	say("", "%d bytes records, %d blanks, %d slack, %d zeros, %d damaged, %d missing between files", l.Records, l.Blanks, l.Slack, l.Zeros, l.Damaged, l.Missing)
	if l.Removed > 0 {
		say("", "%d bytes of the records are trimmed or deleted; the tables of space include them", l.Removed)
	}
	say("queues", "%d queues, %d files, %d bytes; %d units, %d fillers, %d bytes slack, %d holes", q.Queues, q.Files, q.Bytes, q.Units, q.Fillers, q.Slack, q.Holes)
	for _, x := range s.Index {
		say("index", "%s: %d of %d keys (%.0f%%), %d of %d slots, longest chain %d", x.File, x.Keys, x.Room, 100*x.Fill, x.UsedSlots, x.Slots, x.LongestChain)
	}
	if err := a.archivesText(&s.Archived, say); err != nil {
		return err
	}
	for _, part := range []struct {
		head   string
		shares []inspect.Share
	}{{"TOPIC", s.Topics}, {"TAG", s.Tags}, {"HOUR", bySize(s.Hours)}, {"BODY BYTES", s.Sizes}} {
		fmt.Fprintln(a.out)
		if err := a.shares(part.head, part.shares, statTop, s.RecordBytes()); err != nil {
			return err
		}
	}
	if len(s.Lags) > 0 {
		fmt.Fprintln(a.out)
		return a.lags(s.Lags, statTop)
	}
	return nil
}

// archivesText prints the totals of the compaction logs and of tiered storage, and their largest queues.
func (a *app) archivesText(s *inspect.Archived, say func(what, format string, args ...any)) error {
	if len(s.Queues) == 0 {
		return nil
	}
	for _, kind := range []string{beyond.Compaction, beyond.Tiered} {
		var sum inspect.ArchiveUse
		queues := 0
		for _, q := range s.Queues {
			if q.Kind == kind {
				queues, sum.Files, sum.Bytes, sum.Records = queues+1, sum.Files+q.Files, sum.Bytes+q.Bytes, sum.Records+q.Records
			}
		}
		if queues > 0 {
			say(kind, "%d queues, %d files, %d bytes; %d records", queues, sum.Files, sum.Bytes, sum.Records)
		}
	}
	if s.IndexFiles > 0 {
		say("", "%d index files, %d bytes", s.IndexFiles, s.IndexBytes)
	}
	say("", "%d records with %d bytes are not in the commit log; the tables include them", s.Records, s.Bytes)
	fmt.Fprintln(a.out)
	return a.archiveTable(s.Queues, statTop)
}

// archiveTable prints the n largest archives, or all if n is 0.
func (a *app) archiveTable(queues []inspect.ArchiveUse, n int) error {
	t := a.table(column{"ARCHIVE", 10}, column{"TOPIC", 25}, column{"QUEUE", -5}, column{"RECORDS", -10}, column{"BYTES", -14}, column{"MIN", -10}, column{"MAX", -10})
	for i, q := range slices.SortedStableFunc(slices.Values(queues), func(x, y inspect.ArchiveUse) int { return cmp.Compare(y.Bytes, x.Bytes) }) {
		if i == n && n > 0 {
			fmt.Fprintf(a.out, "and %d more\n", len(queues)-n)
			break
		}
		if err := t.row(q, q.Kind, q.Topic, q.QueueID, q.Records, q.Bytes, q.MinOffset, q.MaxOffset); err != nil {
			return err
		}
	}
	return nil
}

// bySize orders shares by bytes, the largest first.
func bySize(shares []inspect.Share) []inspect.Share {
	sorted := slices.Clone(shares)
	slices.SortStableFunc(sorted, func(x, y inspect.Share) int { return cmp.Compare(y.Bytes, x.Bytes) })
	return sorted
}

// keyShare is a share whose name is a user's key, and never an escaped topic.
type keyShare inspect.Share

// shares prints the first n shares, or all if n is 0.
func (a *app) shares(head string, shares []inspect.Share, n int, all int64) error {
	t := a.table(column{head, 36}, column{"RECORDS", -10}, column{"BYTES", -14}, column{"BODIES", -14}, column{"%", -5})
	for i, s := range shares {
		if i == n && n > 0 {
			fmt.Fprintf(a.out, "and %d more\n", len(shares)-n)
			break
		}
		var row any = s
		if head == "KEY" {
			row = keyShare(s)
		}
		part := fmt.Sprintf("%.1f", 100*float64(s.Bytes)/float64(max(all, 1)))
		if err := t.row(row, s.Name, s.Records, s.Bytes, s.BodyBytes, part); err != nil {
			return err
		}
	}
	return nil
}

// lags prints the first n lags, or all if n is 0.
func (a *app) lags(lags []inspect.GroupLag, n int) error {
	t := a.table(column{"GROUP", 28}, column{"TOPIC", 32}, column{"QUEUE", -5}, column{"OFFSET", -10}, column{"END", -10}, column{"LAG", -10})
	for i, l := range lags {
		if i == n && n > 0 {
			fmt.Fprintf(a.out, "and %d more\n", len(lags)-n)
			break
		}
		if err := t.row(l, l.Group, l.Topic, l.QueueID, l.Offset, l.End, l.Lag); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) top() *cobra.Command {
	var r reading
	var o inspect.StatOptions
	var c condition
	var by string
	var n int
	sorts := []string{"topic", "queue", "hour", "size", "tag", "producer", "key", "lag", "index", "archive"}
	cmd := &cobra.Command{
		Use:   "top DIR [--by topic|queue|hour|size|tag|producer|key|lag|index|archive]",
		Short: "Rank topics, queues, hours, tags, producers or keys by the space they use",
		Long: `Rank topics, queues, hours, body sizes, tags, producers or keys by the space they use. --by lag ranks
consumer groups by lag, and --by index shows how full the index files are. --by archive lists the queues
of compaction logs and tiered storage. top reads the whole log and those archives once.

A producer is the sender's address without its port. A message counts for each of its keys. Among more
than 65536 keys, top keeps the largest, and says how many bytes their figures may lack.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(sorts, by) {
				return fmt.Errorf("--by %s: must be one of %s", by, strings.Join(sorts, ", "))
			}
			if c.given && (by == "lag" || by == "index" || by == "archive") {
				return fmt.Errorf("--where selects messages, and --by %s does not count messages: leave one out", by)
			}
			if err := c.prepare(&o.Filter); err != nil {
				return err
			}
			o.LogOnly, o.Producers, o.Keys = by != "index", by == "producer", by == "key"
			return a.readAll(&r, args[0], func(d *inspect.Dir) error {
				s, err := a.stats(cmd, d, o)
				if err != nil {
					return err
				}
				return a.topText(s, by, n)
			})
		},
	}
	r.flags(cmd)
	statFlags(cmd, &o)
	c.flags(cmd)
	cmd.Flags().StringVar(&by, "by", "topic", strings.Join(sorts, ", "))
	cmd.Flags().IntVarP(&n, "number", "n", 20, "number of rows (0: all)")
	return cmd
}

func (a *app) topText(s *inspect.Stat, by string, n int) error {
	if a.json {
		n = 0
	}
	if s.Uncounted > 0 {
		a.remark(fmt.Sprintf("too many %ss to count all: a row may lack up to %d bytes, and a %[1]s with less may be left out", by, s.Uncounted))
	}
	switch by {
	case "topic":
		return a.shares("TOPIC", s.Topics, n, s.RecordBytes())
	case "queue":
		return a.shares("QUEUE", s.ByQueue, n, s.RecordBytes())
	case "hour":
		return a.shares("HOUR", bySize(s.Hours), n, s.RecordBytes())
	case "size":
		return a.shares("BODY BYTES", bySize(s.Sizes), n, s.RecordBytes())
	case "tag":
		return a.shares("TAG", s.Tags, n, s.RecordBytes())
	case "producer":
		return a.shares("PRODUCER", s.Producers, n, s.RecordBytes())
	case "key":
		return a.shares("KEY", s.Keys, n, s.RecordBytes())
	case "archive":
		return a.archiveTable(s.Archived.Queues, n)
	case "lag":
		return a.lags(s.Lags, n)
	}
	t := a.table(column{"FILE", 26}, column{"KEYS", -10}, column{"ROOM", -10}, column{"FILL %", -6}, column{"SLOTS", -10}, column{"USED", -10}, column{"CHAIN", -6})
	for _, x := range s.Index {
		if err := t.row(x, x.File, x.Keys, x.Room, fmt.Sprintf("%.1f", 100*x.Fill), x.Slots, x.UsedSlots, x.LongestChain); err != nil {
			return err
		}
	}
	return nil
}
