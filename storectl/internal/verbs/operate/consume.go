package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

// consuming holds the flags and the state of the consume verb.
type consuming struct {
	app      *cli.App
	network  flags.Network
	topics   flags.Several[string]
	group    string
	tags     flags.Several[string]
	from     string
	choice   flags.Choice
	format   string
	count    int
	lagEvery time.Duration
	logLevel string
	options  consumer.Options // built from the flags
	seen     int
	hidden   int // by --where
	rows     *cli.Table
	printer  *records.Printer // decodes bodies, and prints the formats csv and body
	recent   repeatLimit

	mu      sync.Mutex      // guards printed
	printed map[place]int64 // by queue, the offset after the last printed message
}

// viewGroup is the group used without --group, as in RocketMQ's tools. No offsets are stored for it.
const viewGroup = "TOOLS_CONSUMER"

// closeTime bounds the shutdown.
const closeTime = 10 * time.Second

func consumeVerb(a *cli.App) *cobra.Command {
	c := &consuming{app: a, printed: map[place]int64{}}
	cmd := &cobra.Command{
		Use:   "consume -t TOPIC [-g GROUP]",
		Short: "Print the messages of a topic as they arrive",
		Long: `Print the messages of a topic as they arrive, until Ctrl-C, SIGTERM or --count messages.

Without --group, consume reads all queues and stores no offsets. With --group, it joins that group,
receives its share of the queues, and marks printed messages as consumed.

--where filters in this process, and --count counts the matches. With --group, the messages that do not
match are consumed too: the group never receives them again. To only look, leave out --group.

--from sets the start: last, first, or a time such as "2h ago". Without it, a new group starts at the
first message, and a reader without a group at the end. A group with a stored offset
continues there. Brokers may start a new group at the first message of a queue from which nothing
has been deleted, regardless of --from.

A group waits for a missing topic or an unreachable name server, and reports that at growing
intervals. Without a group, both are errors. A refusal by the access rules always ends the command.

The lag goes to standard error, periodically and at exit. It counts the unconsumed messages in all
queues of the topic.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if c.group != "" && !cmd.Flags().Changed("from") { // a group never returns to what it has passed
				c.from = "first"
			}
			return c.run(cmd.Context())
		},
	}
	c.network.AddTo(cmd)
	c.choice.AddTo(cmd, "where", "selector")
	records.AddFormatFlag(cmd, &c.format)
	f := cmd.Flags()
	f.VarP(&c.topics, "topic", "t", "the topic; may be repeated")
	f.StringVarP(&c.group, "group", "g", "", "consume as a member of this group")
	flags.AddSeveral(cmd, &c.tags, "tag", `tags to receive, such as "a || b"`)
	f.Lookup("tag").DefValue = "*"
	f.StringVar(&c.from, "from", "last", "where to start: first, last, or a time ("+where.TimeForms+"); with --group, the default is first")
	f.IntVar(&c.count, "count", 0, "stop after this many messages (0: no limit)")
	f.DurationVar(&c.lagEvery, "lag-every", 10*time.Second, "interval between lag reports (0: only at exit)")
	f.StringVar(&c.logLevel, "log-level", "error", "debug, info, warn or error")
	_ = cmd.MarkFlagRequired("topic") // fails only for an unknown flag
	return cmd
}

func (c *consuming) run(ctx context.Context) error {
	if err := c.prepare(); err != nil {
		return err
	}
	ctx, stop := cli.UntilSignal(ctx)
	defer stop()
	defer c.printer.Warn()
	c.rows = c.app.Table(cli.Left("queue", 24), cli.Right("offset", 8), cli.Left("stored", 24), cli.Left("tag", 10),
		cli.Left("key", 16), cli.Left("body", 0))
	consume := c.consumeInGroup
	if c.group == "" {
		consume = c.consumeWithoutGroup
	}
	err := consume(ctx)
	if c.hidden > 0 && c.group != "" {
		c.app.Remark(fmt.Sprintf(`messages that were consumed and not shown: %d ("storectl group reset" replays them)`, c.hidden))
	}
	if accessDenied(err) {
		return fmt.Errorf("%w\nnot permitted: check --access-key, the secret key, and the account's rights to the topic and the group", err)
	}
	return err
}

// prepare builds the consumer options from the flags.
func (c *consuming) prepare() (err error) {
	o := &c.options
	if o.From, o.Since, err = parseFrom(c.from); err != nil {
		return err
	}
	flags.WarnIfFuture(c.app, "from", o.Since)
	if o.Logger, err = cli.NewLogger(c.app.Err, c.logLevel, "text"); err != nil {
		return err
	}
	if c.count < 0 || c.lagEvery < 0 {
		return errors.New("--count and --lag-every must not be negative")
	}
	if c.choice.Spec.Selector != "" && len(c.tags) > 0 {
		return errors.New("a subscription has either --tag or --selector: add TAGS IN ('a', 'b') to the selector")
	}
	if err := c.choice.Compile(c.app); err != nil {
		return err
	}
	o.ClientOptions = c.network.ClientOptions()
	o.Group, o.Topics = c.group, make(map[string]string)
	for _, topic := range c.topics {
		o.Topics[topic] = c.expression()
	}
	if c.printer, err = records.NewPrinter(c.app, nil, c.format, "", &c.choice.Decoding); err != nil {
		return err
	}
	c.warnOfHidden()
	return nil
}

// warnOfHidden comes before the group is joined. Its offsets pass all messages, whether the broker filters or this process.
func (c *consuming) warnOfHidden() {
	var filters []string
	if c.choice.Spec.Where != "" {
		filters = append(filters, "--where")
	}
	if c.choice.Spec.Selector != "" {
		filters = append(filters, "--selector")
	} else if c.expression() != "*" {
		filters = append(filters, "--tag")
	}
	if len(filters) > 0 && c.group != "" {
		c.app.Remark("warning: the group " + c.group + " also consumes the messages that " + strings.Join(filters, " or ") +
			" hides, and never receives them again; leave out --group to only look")
	}
}

// expression returns --selector, or joins the values of --tag.
func (c *consuming) expression() string {
	if c.choice.Spec.Selector != "" {
		return consumer.SQL92(c.choice.Spec.Selector)
	}
	if slices.Contains(c.tags.OrZero(), "") || slices.Contains(c.tags, "*") {
		return "*"
	}
	return strings.Join(c.tags, "||")
}

// ofTopics joins the answers for all topics.
func ofTopics[T any](ctx context.Context, topics []string, ask func(context.Context, string) ([]T, error)) (all []T, _ error) {
	for _, topic := range topics {
		list, err := ask(ctx, topic)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// parseFrom reads --from.
func parseFrom(text string) (consumer.From, time.Time, error) {
	switch strings.ToLower(text) {
	case "last":
		return consumer.FromLast, time.Time{}, nil
	case "first":
		return consumer.FromFirst, time.Time{}, nil
	}
	var at flags.Time
	if err := at.Set(text); err != nil {
		return 0, time.Time{}, fmt.Errorf("--from %q is not first, last or a valid time: %w", text, err)
	}
	return consumer.FromTime, time.UnixMilli(int64(at)), nil
}

// consumeInGroup consumes as a member of a group.
func (c *consuming) consumeInGroup(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	member, err := consumer.Start(ctx, &c.options)
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, afterSignal(ctx, member.Close))
	}()
	lagDone := c.reportLag(ctx, member.TopicProgress)
	for m, err := range member.Messages(ctx) {
		if accessDenied(err) {
			cancel()
			<-lagDone
			return err
		}
		if err != nil {
			c.printThrottled(err)
			continue
		}
		if err := c.print(m); err != nil {
			return err
		}
		if c.count > 0 && c.seen == c.count {
			cancel() // the loop must continue once more to acknowledge this message
		}
	}
	<-lagDone
	return c.printFinalLag(ctx, member.TopicProgress)
}

// consumeWithoutGroup reads all queues without storing offsets.
func (c *consuming) consumeWithoutGroup(ctx context.Context) (err error) {
	o := &c.options
	p, err := consumer.StartPull(ctx, &consumer.PullOptions{
		ClientOptions: o.ClientOptions, Group: viewGroup, From: o.From, Since: o.Since, Fresh: true, NoSave: true, Logger: o.Logger,
	})
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, afterSignal(ctx, p.Close))
	}()
	queues, err := ofTopics(ctx, c.topics, p.Queues)
	if err == nil {
		err = p.Assign(ctx, c.expression(), queues...)
	}
	if err != nil {
		return err
	}
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	lagDone := c.reportLag(inner, p.TopicProgress)
	err = c.poll(ctx, p)
	cancel()
	<-lagDone
	if err != nil {
		return err
	}
	return c.printFinalLag(ctx, p.TopicProgress)
}

// poll prints messages until ctx ends or --count is reached.
func (c *consuming) poll(ctx context.Context, p *consumer.Puller) error {
	for c.count == 0 || c.seen < c.count {
		list, err := p.Poll(ctx)
		if ctx.Err() != nil {
			break
		}
		if accessDenied(err) {
			return err
		}
		if err != nil {
			c.printThrottled(err)
			continue
		}
		for _, m := range list {
			if err := c.print(m); err != nil {
				return err
			}
			if c.count > 0 && c.seen == c.count {
				break
			}
		}
	}
	return nil
}

// accessDenied reports whether a broker's access rules refused a request. No response code identifies that case, so it
// looks for the words of our broker, of RocketMQ 4.x and of RocketMQ 5.x.
func accessDenied(err error) bool {
	refused, ok := errors.AsType[*network.BrokerError](err)
	phrases := []string{"not permitted", "signature refused", "AclException", "has no permission"}
	return ok && slices.ContainsFunc(phrases, func(words string) bool {
		return strings.Contains(refused.Remark, words)
	})
}

// afterSignal calls end with a timeout of its own, so that it also works after a signal.
func afterSignal(ctx context.Context, end func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	return end(ctx)
}

// consumed is a message in JSON. A body that is not UTF-8 is in base64.
type consumed struct {
	Topic            string            `json:"topic"`
	Broker           string            `json:"broker"`
	Queue            int32             `json:"queue"`
	Offset           int64             `json:"offset"`
	ID               string            `json:"id"`
	Stored           string            `json:"stored"`
	Tries            int32             `json:"tries,omitempty"`
	Properties       map[string]string `json:"properties,omitempty"`
	Body             string            `json:"body,omitempty"`
	Bytes            []byte            `json:"bytes,omitempty"`
	PropertiesBase64 []byte            `json:"propertiesBase64,omitempty"`
	listing.HeaderFields
}

// ExactBytes implements [cli.UserData].
func (consumed) ExactBytes() string { return "propertiesBase64 keeps them" }

// recordOf returns a received message as a record. The consumer has already undone the client's compression.
func recordOf(m *message.Received) *read.LogRecord {
	return &read.LogRecord{
		Size: m.StoreSize, QueueID: m.QueueID, Flag: m.Flag, QueueOffset: m.QueueOffset, PhysicalOffset: m.PhysicalOffset,
		SysFlag: m.SysFlag.Transaction(), ReconsumeTimes: m.ReconsumeTimes,
		BornTimestamp: m.BornTimestamp, BornHost: m.BornHost, StoreTimestamp: m.StoreTimestamp, StoreHost: m.StoreHost,
		Body: m.Body, Topic: []byte(m.Topic), Properties: []byte(m.Properties),
	}
}

// print prints a message if it matches, and flushes the output.
func (c *consuming) print(m *message.Received) error {
	c.markPrinted(m)
	r, body := recordOf(m), m.Body
	if c.choice.Chosen.Expr != nil && !c.choice.Chosen.Expr.Match(&r.Record) {
		c.hidden++
		return nil
	}
	c.seen++
	if records.ListsMessages(c.format) {
		return cli.JoinOnce(c.printer.Print(r, read.Batch{}), c.app.Out.Flush())
	}
	if c.printer.BodyForm != "" {
		body = c.printer.Body(r)
	}
	v := consumed{
		HeaderFields: listing.HeadersOf(m.Properties),
		Topic:        names.Show(m.Topic), Broker: m.BrokerName, Queue: m.QueueID, Offset: m.QueueOffset, ID: m.ID(), Stored: cli.Clock(m.StoreTimestamp),
		Tries: m.ReconsumeTimes, Properties: m.Properties.Map(), PropertiesBase64: listing.UnlessUTF8([]byte(m.Properties)),
	}
	if utf8.Valid(body) {
		v.Body = string(body)
	} else {
		v.Bytes = body
	}
	keys, _ := m.Properties.Get(message.PropertyKeys)
	err := c.rows.Row(v, fmt.Sprintf("%s/%s/%d", m.Topic, m.BrokerName, m.QueueID), m.QueueOffset, cli.Clock(m.StoreTimestamp), m.Tag(), keys, string(body))
	return errors.Join(err, c.app.Out.Flush())
}

// printThrottled prints an error unless the same error was printed recently.
func (c *consuming) printThrottled(err error) {
	if c.recent.due(err.Error(), time.Now()) {
		c.app.Complain(err)
	}
}
