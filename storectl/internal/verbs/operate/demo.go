package operate

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/shell"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func demoVerb(a *cli.App) *cobra.Command {
	var dialect string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a short tour in a temporary directory: put, read, crash, recover",
		Long: `Run a short tour. It creates a store in a temporary directory, puts messages, and reads them by
queue, key, id and time. It then starts a transaction, simulates a crash, recovers, and commits.
Finally it sends and consumes through its own name server and broker.

The directory is kept so that you can try the other verbs on it.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := os.MkdirTemp("", "rocketstore-demo-")
			if err != nil {
				return err
			}
			d := &demo{app: a, dir: dir}
			d.opts = rocketstore.Options{
				Dialect: dialect, SegmentSize: 64 << 10, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 400,
				StateSegmentSize: 2400, RedoSegmentSize: 2000,
			}
			return d.run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&dialect, "dialect", "3.1", "3.1 (state table and redo log), 4.9 or 5.3 (half topic)")
	return cmd
}

// demo is one run of the demonstration.
type demo struct {
	app      *cli.App
	dir      string
	opts     rocketstore.Options
	step     int
	prepared rocketstore.PutResult
}

func (d *demo) run(ctx context.Context) error {
	for _, step := range []func(context.Context) error{d.write, d.recover, d.showIdentity, d.serve, d.suggestCommands} {
		if err := step(ctx); err != nil {
			return errors.Join(fmt.Errorf("the demonstration failed in %s", d.dir), err)
		}
	}
	return nil
}

// title prints the heading of the next step.
func (d *demo) title(format string, args ...any) {
	d.step++
	fmt.Fprintf(d.app.Out, "\n%d. %s\n", d.step, fmt.Sprintf(format, args...))
}

func (d *demo) say(format string, args ...any) {
	fmt.Fprintf(d.app.Out, "   %s\n", cli.Printable(fmt.Sprintf(format, args...)))
}

const (
	demoMessages = 120
	demoGroup    = "DemoGroup"
)

func demoMessage(i int) (*message.Message, error) {
	topics := []string{"Orders", "Payments", "Shipping"}
	p, err := message.NewProperties(message.PropertyKeys, fmt.Sprintf("id-%03d", i), message.PropertyTags, []string{"new", "paid", "sent"}[i%3])
	return &message.Message{Topic: topics[i%3], QueueID: int32(i / 3 % 2), Body: fmt.Appendf(nil, "message number %d", i), Properties: p}, err
}

// write creates the store, fills and reads it, and abandons it as a crash would.
func (d *demo) write(ctx context.Context) (err error) {
	d.title("A new store, dialect %s, in %s", d.opts.Dialect, d.dir)
	s, err := rocketstore.OpenContext(ctx, d.dir, &d.opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Abandon()) }()
	var last rocketstore.PutResult
	for i := range demoMessages {
		m, err := demoMessage(i)
		if err != nil {
			return err
		}
		if last, err = s.PutLoose(ctx, m); err != nil {
			return err
		}
	}
	if err := s.WaitDurable(ctx, last.PhysicalOffset); err != nil { // one sync for all
		return err
	}
	_, end := s.Bounds()
	d.say("%d messages on three topics of two queues each; the commit log ends at %d", demoMessages, end)
	if err := d.read(ctx, s, last); err != nil {
		return err
	}
	if err := d.prepare(ctx, s); err != nil {
		return err
	}
	d.title("The process dies: nothing is closed, and the abort file remains")
	return nil
}

func (d *demo) read(ctx context.Context, s *rocketstore.Store, last rocketstore.PutResult) error {
	d.title("The same messages, found by queue, by key, by id and by time")
	n := 0
	for r, err := range s.Messages("Orders", 1, 18) {
		if err != nil {
			return err
		}
		n++
		if n == 1 {
			d.say("queue Orders/1 from offset 18 on begins with %q", r.Body)
		}
	}
	d.say("and holds %d messages from there", n)
	for r, err := range s.Query(ctx, rocketstore.QueryRequest{Topic: "Payments", Key: "id-007"}) {
		if err != nil {
			return err
		}
		d.say("key id-007 of topic Payments: %q at %d", r.Body, r.PhysicalOffset)
	}
	m, at, err := s.Lookup(last.MessageID())
	if err != nil {
		return err
	}
	d.say("message id %s: %q at %d", last.MessageID(), m.Body, at)
	offset, err := s.OffsetAt(ctx, "Shipping", 0, last.StoreTimestamp+1)
	if err != nil {
		return err
	}
	d.say("after the last message's time, queue Shipping/0 continues at offset %d", offset)
	return nil
}

// prepare leaves a transaction open.
func (d *demo) prepare(ctx context.Context, s *rocketstore.Store) error {
	d.title("A transaction starts: the message is stored, but no consumer sees it")
	p, err := message.NewProperties(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, demoGroup)
	if err != nil {
		return err
	}
	d.prepared, err = s.Put(ctx, &message.Message{Topic: "Orders", QueueID: 0, Body: []byte("a transaction's message"), Properties: p})
	if err != nil {
		return err
	}
	d.say("prepared at %d with number %d", d.prepared.PhysicalOffset, d.prepared.QueueOffset)
	return nil
}

// recover opens the store again, ends the transaction and closes cleanly.
func (d *demo) recover(ctx context.Context) (err error) {
	d.title("The store is reopened: recovery finds the end of the log and updates the queues and the index")
	s, err := rocketstore.OpenContext(ctx, d.dir, &d.opts)
	if err != nil {
		return err
	}
	r := s.Report()
	d.say("unclean stop: %t; the log was checked from %d (%s)", r.Unclean, r.Start, r.Reason)
	d.say("%d records checked, %d replayed into queues and index, the log ends at %d", r.Records, r.Dispatched, r.LogEnd)
	for _, w := range r.Warnings {
		d.say("warning: %s: %s", w.Kind, w.Text)
	}
	err = d.commit(ctx, s)
	return errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}

func (d *demo) commit(ctx context.Context, s *rocketstore.Store) error {
	d.title("The transaction has survived, and is committed now")
	for t, err := range s.OpenTransactions(ctx) {
		if err != nil {
			return err
		}
		d.say("open: number %d, prepared at %d", t.Number, t.PhysicalOffset)
	}
	res, err := s.EndTransaction(ctx, rocketstore.TransactionEnd{
		ProducerGroup: demoGroup, PreparedOffset: d.prepared.PhysicalOffset, Number: d.prepared.QueueOffset, Commit: true,
	})
	if err != nil {
		return err
	}
	var body []byte
	for r, err := range s.Messages("Orders", 0, res.QueueOffset) {
		if err != nil {
			return err
		}
		body = append(body[:0], r.Body...)
	}
	d.say("queue Orders/0 now ends with %q at offset %d; then the store is closed cleanly", body, res.QueueOffset)
	return nil
}

// showIdentity prints the output of the identify verb.
func (d *demo) showIdentity(ctx context.Context) error {
	d.title("The directory, as storectl identify shows it")
	dir, err := read.Open(os.DirFS(d.dir))
	if err != nil {
		return err
	}
	id, err := identify.Run(ctx, dir)
	if err != nil {
		return err
	}
	stores.PrintIdentity(d.app, id)
	return nil
}

// suggestCommands suggests commands to try on the directory.
func (d *demo) suggestCommands(context.Context) error {
	d.title("The store is kept, so you can try these commands")
	for _, verb := range []string{"identify", "cat", "queues", "index", "recover"} {
		fmt.Fprintf(d.app.Out, "   go run ./storectl %s %s\n", verb, shell.Quote(d.dir))
	}
	fmt.Fprintf(d.app.Out, "   %s\n   %s\n", shell.Current().Remove(d.dir), shell.Current().Remove(d.dir+"-broker"))
	return nil
}
