package take

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/resend"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const resendHelp = `Send stored messages again. --group selects a group's dead letters, and the filters narrow them.
Without --group, the filters select among all messages.

A dead letter or a retry goes to its own group alone, through the group's retry topic. Any other
message goes to its topic, where every group receives it. --to-group chooses the one group that
receives the messages. --to-topic sends them to all groups of a topic, which may be the original one.
They keep their body, keys, tag, unique key and user properties. They arrive at once, with a retry
count of 0.

--namesrv sends through brokers, and DIR may be in use. --in-place appends to the stopped store in
DIR. --dry-run only lists the messages.

Dead letters stay where they are, so a second run or a redrive sends them again; "storectl pending
retry" gives each back once. With --cursor FILE, the same command resumes instead, and sends nothing
once it is complete. After a kill, up to 256 messages may be sent twice. Messages that were stored
after the first call are never sent.

The exit status is 1 if a broker has stored a message without confirming its flush or replication.
Such a message counts as sent.`

// resending holds the flags of resend.
type resending struct {
	reading          stores.Reading
	selection        records.Selection
	brokers          importSend
	groups           flags.Several[string]
	toGroup, toTopic string
	inPlace, dryRun  bool
	filterFlags      []string // the names of the flags that select messages
	cursor           resendCursor
}

// resendCursor is the content of the cursor file.
type resendCursor struct {
	Command string `json:"command"` // hash of the selection and the destination
	resend.Cursor
}

func resendVerb(a *cli.App) *cobra.Command {
	r := &resending{brokers: importSend{group: "storectl", route: transfer.Route{AnyQueue: true}, queues: 8}}
	cmd := &cobra.Command{
		Use:   "resend DIR [--group G] (-n HOST:PORT | --in-place | --dry-run)",
		Short: "Send dead letters or other messages again",
		Long:  resendHelp,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch err := r.prepare(a, cmd.Flags()); {
			case err != nil:
				return err
			case r.dryRun:
				return resendDry(cmd.Context(), a, r, args[0])
			case r.inPlace:
				return resendInPlace(cmd.Context(), a, r, args[0])
			}
			return resendToBrokers(cmd.Context(), a, r, args[0])
		},
	}
	f := cmd.Flags()
	r.selection.AddTo(cmd)
	flags.AddSeveral(cmd, &r.groups, "group", "the dead letters of this consumer group")
	f.VisitAll(func(f *pflag.Flag) {
		if f.Name != "cursor" && f.Name != "limit" {
			r.filterFlags = append(r.filterFlags, f.Name)
		}
	})
	r.reading.AddTo(cmd)
	r.brokers.sendFlags(cmd)
	f.StringVar(&r.toGroup, "to-group", "", "deliver to this group alone, through its retry topic")
	f.StringVar(&r.toTopic, "to-topic", "", "send to this topic, where every group receives the messages")
	f.BoolVar(&r.inPlace, "in-place", false, "append to the stopped store in DIR")
	f.BoolVar(&r.dryRun, "dry-run", false, "list the messages and their destinations, and send nothing")
	return cmd
}

// prepare checks the flags and reads the cursor.
func (r *resending) prepare(a *cli.App, f *pflag.FlagSet) error {
	for name, value := range map[string]*string{"to-group": &r.toGroup, "to-topic": &r.toTopic} {
		if *value != "" {
			*value = names.Parse(*value)
		} else if f.Changed(name) {
			return fmt.Errorf("--%s is empty: give a name", name)
		}
	}
	r.brokers.cursor, r.selection.Cursor = r.selection.Cursor, ""
	if err := r.selection.Prepare(a); err != nil {
		return err
	}
	chosen, err := r.describeFilters(f)
	switch {
	case err != nil:
		return err
	case r.inPlace && r.brokers.NameServers != "", !r.inPlace && r.brokers.NameServers == "" && !r.dryRun:
		return errors.New("use either --namesrv to send through brokers, or --in-place to append to the stopped store; --dry-run needs neither")
	case r.brokers.rate < 0, r.selection.Limit < 0:
		return errors.New("--rate and --limit must not be negative")
	case names.OfGroup([]byte(r.toTopic)), names.IsSystem(r.toTopic):
		return fmt.Errorf("--to-topic %s belongs to the broker: name an ordinary topic, or use --to-group", r.toTopic)
	}
	command := transfer.Fingerprint(fmt.Appendf(nil, "%q %q %q", chosen, r.toGroup, r.toTopic))
	if found, err := r.brokers.cursor.Load(&r.cursor); err != nil {
		return err
	} else if found && r.cursor.Command != command {
		return fmt.Errorf("%s belongs to another selection or destination: use the same flags, or a new cursor file", r.brokers.cursor)
	}
	r.cursor.Command = command
	return nil
}

// describeFilters lists the given filters with their values. It refuses flags that would select everything by accident.
func (r *resending) describeFilters(f *pflag.FlagSet) (list []string, err error) {
	selects := false
	for _, name := range r.filterFlags {
		if !f.Changed(name) {
			continue
		}
		values := []string{f.Lookup(name).Value.String()}
		switch v := f.Lookup(name).Value.(type) {
		case *flags.Several[string]:
			values = *v
		case *flags.Several[int32]:
			values = []string{fmt.Sprint([]int32(*v))}
		}
		if name == "keys-from" { // the list may have changed since the first call
			values = r.selection.Chosen.AllKeys
		}
		if name == "since" || name == "until" { // the cursor keeps them
			values = nil
		}
		selects = selects || !slices.Contains([]string{"charset", "proto", "proto-type"}, name)
		list = append(list, fmt.Sprintf("%s %q", name, values))
	}
	if !selects {
		return nil, errors.New("nothing is selected: use --group for dead letters, or a filter such as --topic or --key")
	}
	return list, nil
}

func resendDry(ctx context.Context, a *cli.App, r *resending, dir string) error {
	t := a.Table(cli.Right("OFFSET", 12), cli.Left("STORED", 24), cli.Left("TOPIC", 24), cli.Left("TO", 24), cli.Left("KEYS", 20))
	return runResend(ctx, a, r, dir, resend.Request{
		Send: func(_ context.Context, from *pending.Item, m *message.Message) error {
			row := listing.PendingRowOf(from)
			row.To = names.Show(m.Topic)
			return t.Row(row, records.OffsetCell(&from.Record), cli.Clock(row.StoreTimestamp), string(from.Record.Topic), m.Topic, strings.Join(row.Keys, " "))
		},
		Save: func(resend.Cursor) error { return nil },
	})
}

func resendInPlace(ctx context.Context, a *cli.App, r *resending, dir string) error {
	w := stores.Writing{Options: rocketstore.Options{LogDirs: r.reading.LogDirs, HoldDelayed: true}}
	w.Options.Sync = rocketstore.SyncInterval // Save syncs, also before the totals are printed
	pace := r.pacer()
	s, err := stores.Open(ctx, a, dir, &w.Options)
	if err != nil {
		return err
	}
	err = runResend(ctx, a, r, dir, resend.Request{
		SaveTable: s.SaveTable,
		Send: func(ctx context.Context, _ *pending.Item, m *message.Message) error {
			if err := pace(ctx); err != nil {
				return err
			}
			_, err := (*assembly.Store)(s).Put(context.WithoutCancel(ctx), m, assembly.Again)
			return err
		},
		Save: func(c resend.Cursor) error {
			if err := s.Sync(); err != nil {
				return err
			}
			return r.save(c)
		},
	})
	return errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}

func resendToBrokers(ctx context.Context, a *cli.App, r *resending, dir string) error {
	p, stop, err := r.brokers.startProducer(ctx)
	if err != nil {
		return err
	}
	b := &resend.Brokers{Producer: p, Select: r.brokers.route.Select, Timeout: r.brokers.timeout, Pace: r.pacer(), Repeats: a.Remark}
	err = runResend(ctx, a, r, dir, resend.Request{Brokers: b, Save: r.save})
	a.Unconfirmed(b.Unsafe)
	if b.Unchecked > 0 {
		a.Missing(fmt.Errorf("%d messages were sent, but could not be read back: if the group consumes in order, they are dead letters again", b.Unchecked))
	}
	return errors.Join(err, stop())
}

// pacer returns a function that waits until --rate allows the next message.
func (r *resending) pacer() func(context.Context) error {
	var last time.Time
	return func(ctx context.Context) error {
		err := transfer.Pace(ctx, last, 1, r.brokers.rate)
		last = time.Now() // a long search must not earn a burst
		return err
	}
}

func (r *resending) save(c resend.Cursor) error {
	return r.brokers.cursor.Save(resendCursor{r.cursor.Command, c})
}

// runResend completes a request from the flags, runs it and prints the totals.
func runResend(ctx context.Context, a *cli.App, r *resending, dir string, req resend.Request) error {
	s, c := &r.selection, r.cursor.Cursor
	req.DeadOf, req.Filter, req.Range, req.Limit, req.InPlace = r.groups, s.Filter, s.Range, s.Limit, r.inPlace
	req.ToGroup, req.ToTopic, req.Report = r.toGroup, r.toTopic, a.Finding
	req.Meet = func(from *pending.Item) { s.Chosen.CountKeys(&from.Record.Record) }
	if r.brokers.keepGoing {
		req.Skip = a.Missing
	}
	if c.Complete {
		a.Remark(fmt.Sprintf("the run of %s is complete: name a new cursor file to begin another", r.brokers.cursor))
	} else if !c.IsZero() && (c.Since != s.Filter.Since || c.Until != s.Filter.Until) {
		a.Remark("resuming with the --since and --until of the first call")
	}
	return stores.Read(a, &r.reading, dir, func(d *read.Dir) error {
		input.ReportIncomplete(a, d, s.Range.From)
		if len(r.groups) == 0 {
			stores.ReportOmitted(ctx, a, d, &s.Queues, s.Range.From, s.Filter.Since)
		} else {
			stores.WarnOfUnread(a, d, "", nil)
		}
		totals, err := resend.Run(ctx, d, req, c)
		worthResuming := totals.Failed > 0 || ctx.Err() != nil
		if err != nil && !r.dryRun && worthResuming {
			err = r.brokers.cursor.Resumable(err)
		}
		for _, why := range slices.Sorted(maps.Keys(totals.LeftOut)) {
			a.Remark(fmt.Sprintf("left out: %d of %s", totals.LeftOut[why], why))
		}
		if err == nil && totals.Sent+totals.Failed == 0 && len(r.groups) > 0 && c.IsZero() {
			a.Remark("no dead letter matches; " + records.GroupsHint)
		}
		if err == nil && c.IsZero() && s.Given() != nil {
			var elsewhere []string
			if len(r.groups) == 0 {
				elsewhere = s.Chosen.Elsewhere(ctx, d)
			}
			s.Conclude(ctx, a, d, totals.Sent+totals.Failed > 0 || len(totals.LeftOut) > 0, elsewhere)
			if s.Limit == 0 || totals.Sent < s.Limit {
				a.Remarks(s.Chosen.UnmetKeys())
			}
		}
		if len(r.groups) > 0 && totals.Sent > 0 && r.toGroup+r.toTopic == "" {
			a.Remark(`the letters stay, so a redrive sends them again; "storectl pending retry" gives each back once`)
		}
		if totals.Guessed != "" {
			a.Remark("the store does not show how group " + totals.Guessed + " consumes: push consumers and work queues read " +
				names.RetryPrefix + totals.Guessed + ", but other consumers get nothing from there")
		}
		if r.dryRun {
			a.Remark(fmt.Sprintf("messages that would be sent: %d", totals.Sent))
			return err
		}
		return errors.Join(err, a.Table(cli.Right("SENT", 9), cli.Right("FAILED", 7)).Row(totals, totals.Sent, totals.Failed))
	})
}
