package look

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func topVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var o stat.Options
	var c flags.Choice
	var by string
	var n int
	var groups flags.Several[string]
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
			if len(groups) > 0 && by != "lag" {
				return errors.New("--group needs --by lag")
			}
			countsMessages := by != "lag" && by != "index" && by != "archive"
			for _, flag := range c.Given() {
				selectsMessages := flag != "topic" && flag != "since" && flag != "until"
				if selectsMessages && !countsMessages {
					return fmt.Errorf("--%s selects messages, and --by %s does not count messages: leave one out", flag, by)
				}
			}
			if err := c.Compile(a); err != nil {
				return err
			}
			o.LogOnly, o.Producers, o.Keys = by != "index", by == "producer", by == "key"
			return stores.ReadAll(a, &r, args[0], func(d *read.Dir) error {
				s, err := readStat(a, cmd, d, &c, o)
				if err != nil {
					return err
				}
				keepGroups(a, s, groups)
				topText(a, s, by, n)
				return nil
			})
		},
	}
	r.AddTo(cmd)
	c.AddTo(cmd)
	flags.AddSeveral(cmd, &groups, "group", "with --by lag: only this consumer group")
	cmd.Flags().StringVar(&by, "by", "topic", strings.Join(sorts, ", "))
	cmd.Flags().IntVarP(&n, "number", "n", 20, "number of rows (0: all)")
	return cmd
}

// keepGroups drops the lags of other groups, if any are named.
func keepGroups(a *cli.App, s *stat.Result, groups []string) {
	s.Lags = slices.DeleteFunc(s.Lags, func(l stat.GroupLag) bool { return len(groups) > 0 && !names.Among(groups, l.Group) })
	for _, group := range groups {
		if !slices.ContainsFunc(s.Lags, func(l stat.GroupLag) bool { return names.Same(l.Group, group) }) {
			a.Remark(fmt.Sprintf("the group %q has no stored offset, or is deleted; without --group, all groups are listed", group))
		}
	}
}

func topText(a *cli.App, s *stat.Result, by string, n int) {
	if a.JSON {
		n = 0
	}
	if s.Uncounted > 0 {
		a.Remark(fmt.Sprintf("too many %ss to count all: a row may lack up to %d bytes, and a %[1]s with less may be left out", by, s.Uncounted))
	}
	switch by {
	case "size":
		printShares(a, "BODY BYTES", bySize(s.Sizes), n, s.RecordBytes())
	case "archive":
		archiveTable(a, s.Archived.Queues, n)
	case "lag":
		printLags(a, s.Lags, n)
	case "index":
		t := a.Table(cli.Left("FILE", 26), cli.Right("KEYS", 10), cli.Right("ROOM", 10), cli.Right("FILL %", 6),
			cli.Right("SLOTS", 10), cli.Right("USED", 10), cli.Right("CHAIN", 6))
		for _, x := range s.Index {
			t.Add(x, x.File, x.Keys, x.Room, fmt.Sprintf("%.1f", 100*x.Fill), x.Slots, x.UsedSlots, x.LongestChain)
		}
	default:
		shares := map[string][]stat.Share{"topic": s.Topics, "queue": s.ByQueue, "hour": bySize(s.Hours), "tag": s.Tags, "producer": s.Producers, "key": s.Keys}
		printShares(a, strings.ToUpper(by), shares[by], n, s.RecordBytes())
	}
}
