package take

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
)

// importSend holds the flags of an import into brokers.
type importSend struct {
	flags.Network
	route                      transfer.Route
	group                      string
	cursor                     resume.Cursor
	rate                       float64
	timeout                    time.Duration
	keepGoing, delayed, stream bool
	queues                     int32
}

// sendFlags adds the flags that import and resend share.
func (s *importSend) sendFlags(cmd *cobra.Command) {
	s.AddTo(cmd)
	f := cmd.Flags()
	n := f.Lookup("namesrv")
	n.Usage, n.DefValue, s.NameServers = "send to the brokers of these name servers, HOST:PORT;…", "", ""
	f.StringVar(&s.route.Broker, "broker", "", "send to the broker of this name (default: the first one that has the queue)")
	f.Float64Var(&s.rate, "rate", 0, "maximum messages per second (0: no limit)")
	f.DurationVar(&s.timeout, "timeout", 3*time.Second, "timeout of one send")
	f.BoolVar(&s.keepGoing, "keep-going", false, "skip records that no broker accepts")
}

func (s *importSend) flags(cmd *cobra.Command) {
	s.sendFlags(cmd)
	f := cmd.Flags()
	f.StringVarP(&s.group, "group", "g", "storectl", "the producer group")
	f.StringVar((*string)(&s.cursor), "cursor", "", "file that records what was sent, so that the next call can resume")
	f.BoolVar(&s.stream, "stream", false, "send records as they are read, without sorting them in a temporary file")
	f.BoolVar(&s.route.AnyQueue, "any-queue", false, "use another queue if the topic lacks a message's queue")
	f.BoolVar(&s.delayed, "delayed", false, "restart the delay of delayed messages, for a broker whose timers are turned off")
	f.Int32Var(&s.queues, "queues", 8, "number of queues for a new topic, up to the broker's limit")
}

// check refuses a mix of flags for a new store and flags for brokers.
func (s *importSend) check(cmd *cobra.Command) error {
	f := cmd.Flags()
	wrong, why := []string{
		"broker", "group", "cursor", "stream", "rate", "timeout", "any-queue", "keep-going", "delayed", "queues", "access-key", "secret-key",
		"tls-trust",
	}, "is for brokers and needs --namesrv"
	if f.Changed("namesrv") {
		wrong, why = []string{
			"segment-size", "queue-segment-size", "state-segment-size", "redo-segment-size", "index-slots", "index-entries", "max-message-size", "dialect",
		}, "is for a new store and cannot be used with --namesrv"
	}
	for _, name := range wrong {
		if f.Changed(name) {
			return fmt.Errorf("--%s %s", name, why)
		}
	}
	if s.rate < 0 || s.queues < 1 {
		return errors.New("--rate must not be negative, and --queues must be at least 1")
	}
	return nil
}

// toBrokers sends an export to brokers.
func toBrokers(ctx context.Context, a *cli.App, s *importSend, in io.Reader) (err error) {
	var done transfer.SendCursor
	if found, err := s.cursor.Load(&done); err != nil {
		return err
	} else if err := done.Check(); found && err != nil {
		return s.cursor.Invalid(err)
	}
	records := transfer.Read(in)
	if done.NeedsSorting(s.stream) {
		spool, spoolErr := transfer.NewSpool(ctx, in, "")
		if spoolErr != nil {
			return errors.Join(spoolErr, resume.ErrNothingImported)
		}
		defer func() { err = errors.Join(err, spool.Close()) }()
		if spool.HasState() {
			return errors.Join(transfer.ErrHasState, resume.ErrNothingImported)
		}
		if err := done.MatchSorted(spool); err != nil {
			return err
		}
		reportSkipped(a, spool)
		if topics := spool.Compacted(); len(topics) > 0 {
			a.Remark("these topics were compacted, and import does not set cleanup.policy on the brokers: " + strings.Join(topics, ", "))
		}
		records = spool.All()
	}
	p, stop, err := s.startProducer(ctx)
	if err != nil {
		return err
	}
	sender := &transfer.Sender{
		Producer: p, Route: s.route, Rate: s.rate, RestartDelays: s.delayed, KeepGoing: s.keepGoing,
		Cursor: &done, Save: func(c *transfer.SendCursor) error { return s.cursor.Save(c) }, Warn: a.Missing, Remark: a.Remark,
	}
	totals, err := sender.Run(ctx, records)
	printSent(a, totals)
	return errors.Join(err, stop())
}

// startProducer starts a producer for stored messages. The caller calls stop.
func (s *importSend) startProducer(ctx context.Context) (p *producer.Producer, stop func() error, err error) {
	return s.StartProducer(ctx, producer.Options{
		Group: s.group, SendTimeout: s.timeout, RetrySameQueue: true, KeepBorn: true,
		MaxMessageSize: transfer.MaxRecord, DefaultTopicQueues: s.queues,
	})
}

func printSent(a *cli.App, t transfer.SendTotals) {
	var left int64
	for _, n := range t.LeftOut {
		left += n
	}
	a.Unconfirmed(t.Unsafe)
	a.Table(cli.Right("SENT", 9), cli.Right("FAILED", 7), cli.Right("LEFT OUT", 9), cli.Right("SECONDS", 8)).
		Add(t, t.Sent, t.Failed, left, fmt.Sprintf("%.2f", t.Seconds))
	if a.JSON {
		return
	}
	for _, why := range slices.Sorted(maps.Keys(t.LeftOut)) {
		fmt.Fprintf(a.Out, "left out: %d of %s\n", t.LeftOut[why], why)
	}
}
