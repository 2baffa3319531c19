package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/service/throttle"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const groupHelp = `Show and steer consumer groups: cursors, work queues, and pull, POP and gRPC consumers.

With DIR, a verb works on that store. A change needs the store to be stopped. Without DIR, the verb
goes to every broker that the name servers know, or to those of --broker.

RocketMQ has no requests for rate and redrive, and its status shows only the unread messages.`

func groupVerb(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "group", Short: "Show, pause, reset or delete a consumer group", Long: groupHelp, Args: cobra.ArbitraryArgs,
		RunE: func(*cobra.Command, []string) error {
			return errors.New(`want list, status, reset, pause, resume, rate, redrive or delete; see "storectl help group"`)
		},
	}
	for _, v := range []struct{ verb, usage, short, more string }{
		{groupadmin.List, "", "List the groups with their topics, pauses and rates", ""},
		{
			groupadmin.Status, " --group G [--topic T]", "Count the unread, in-flight, retrying and dead messages",
			"It names up to five blocked keys of a work queue. --json adds the first unfinished offset of each queue.",
		},
		{
			groupadmin.Reset, " --group G --topic T --to start|end|TIME [--dry-run]", "Replay or skip messages",
			"The jobs and retries of those messages end. A rewind keeps the unfinished work before its target.",
		},
		{groupadmin.Pause, " --group G", "Stop handing out messages", "Consumers can still finish what they have."},
		{groupadmin.Resume, " --group G", "End a pause", ""},
		{groupadmin.Rate, " --group G --per-second N", "Limit the messages per second", "The limit holds for all consumers together, on each broker. 0 removes it."},
		{groupadmin.Redrive, " --group G [--topic T] [--dry-run]", "Give the dead letters back to their group", "Each returns once, and no other group gets it."},
		{
			groupadmin.Delete, " --group G [--dry-run]", "Delete the offsets, jobs, retries and settings",
			"It prints what the group had left to do. Dead letters stay. Stop the consumers first, or they begin a new group.",
		},
	} {
		verb := &cobra.Command{Use: v.verb + " [DIR]" + v.usage, Short: v.short, Long: v.short + ".\n" + v.more, Args: cobra.MaximumNArgs(1)}
		s := &groupFlags{app: a, request: groupadmin.Request{Verb: v.verb}}
		s.addTo(verb)
		cmd.AddCommand(verb)
	}
	return cmd
}

// groupFlags holds the flags of one verb of group.
type groupFlags struct {
	app        *cli.App
	request    groupadmin.Request
	to, broker string
	timeout    time.Duration
	network    flags.Network
	store      stores.Writing
}

// addTo gives a verb the flags that its usage names, and those that all have.
func (s *groupFlags) addTo(cmd *cobra.Command) {
	r, own := &s.request, new(pflag.FlagSet)
	own.StringVarP(&r.Group, "group", "g", "", "the consumer group")
	own.StringVarP(&r.Topic, "topic", "t", "", "the topic")
	own.StringVar(&s.to, "to", "", "start, end, or the time of the first message to consume: "+where.TimeForms)
	own.Float64Var(&r.Rate, "per-second", 0, "messages per second; 0 is no limit")
	own.BoolVar(&r.DryRun, "dry-run", false, "print the result, and change nothing")
	own.VisitAll(func(f *pflag.Flag) {
		if words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(cmd.Use)); slices.Contains(words, "--"+f.Name) {
			cmd.Flags().AddFlag(f)
		}
	})
	s.network.AddTo(cmd)
	s.store.AddTo(cmd)
	cmd.Flags().StringVar(&s.broker, "broker", "", "only the broker or the cluster of this name")
	cmd.Flags().DurationVar(&s.timeout, "timeout", time.Minute, "how long to wait for the brokers")
	cmd.RunE = s.run
}

func (s *groupFlags) run(cmd *cobra.Command, args []string) (err error) {
	var rows []groupadmin.Row
	switch err = s.prepare(cmd); {
	case err != nil:
		return err
	case len(args) == 0:
		rows, err = s.onBrokers(cmd.Context())
	case cmd.Flags().Changed("namesrv") || s.broker != "":
		return fmt.Errorf("%q stands for a directory: leave it out to reach brokers, and name a group with --group", args[0])
	default:
		rows, err = s.onStore(cmd.Context(), args[0])
	}
	if s.request.DryRun && len(rows) > 0 {
		s.app.Remark("dry run: nothing was changed")
	} else if s.request.Verb == groupadmin.Delete && len(rows) > 0 && err == nil {
		s.app.Remark("the group is deleted; a consumer that still runs creates it again, without pause and rate")
	}
	printGroups(s.app, &s.request, rows)
	return cmp.Or(err, groupadmin.CheckFound(&s.request, rows))
}

// prepare checks the flags, and completes the request.
func (s *groupFlags) prepare(cmd *cobra.Command) error {
	for word := range strings.FieldsSeq(cmd.Use) {
		name, required := strings.CutPrefix(word, "--")
		f := cmd.Flag(strings.Trim(name, "[-]"))
		if f == nil {
			continue
		}
		missing := required && !f.Changed
		empty := f.Changed && f.Value.String() == ""
		if missing || empty {
			return fmt.Errorf("--%s needs a value: storectl group %s", f.Name, cmd.Use)
		}
	}
	switch s.to {
	case "", "start":
	case "end":
		s.request.Time = groupadmin.End
	default:
		at, err := where.ParseTime(s.to, time.Now())
		if err != nil {
			return fmt.Errorf("--to: want start, end or a time: %w", err)
		}
		s.request.Time = max(0, at.UnixMilli())
	}
	return throttle.CheckRate(s.request.Rate)
}

func (s *groupFlags) onStore(ctx context.Context, dir string) ([]groupadmin.Row, error) {
	o := &s.store.Options
	o.ReadOnly, o.HoldDelayed = !s.request.Writes(), true
	store, err := stores.Open(ctx, s.app, dir, o)
	if err != nil {
		return nil, err
	}
	rows, err := groupadmin.Run(ctx, (*assembly.Store)(store).Groups(), &s.request)
	if closeErr := store.Close(context.WithoutCancel(ctx)); closeErr != nil {
		return nil, errors.Join(err, closeErr) // the rows may describe changes that are not durable
	}
	return rows, err
}

func (s *groupFlags) onBrokers(ctx context.Context) ([]groupadmin.Row, error) {
	c, err := client.New(new(s.network.ClientOptions()))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return groupadmin.Send(ctx, c, s.broker, &s.request, s.app.Remark)
}
