package operate

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// devGrace is how long running requests may take after the signal to stop.
const devGrace = 5 * time.Second

func devVerb(a *cli.App) *cobra.Command {
	var o rocketstoretest.Options
	var logLevel string
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a name server and a broker in memory, for development and tests",
		Long: `Run a name server and a broker in memory, for development and tests. Clients in any
language need only the name server's address, which is printed when both are ready.

Nothing is written to disk. Messages stay in memory until SIGINT or SIGTERM stops the
program, and are gone then. Go tests can use the package rocketstoretest instead.`,
		Example: `  storectl dev --topic Orders
  storectl dev --port 0 --json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Broker.Logger, err = cli.NewLogger(a.Err, logLevel, "text"); err != nil {
				return err
			}
			return runDev(cmd.Context(), a, &o)
		},
	}
	set := cmd.Flags()
	set.IntVar(&o.NameServerPort, "port", namesrv.DefaultPort, "port of the name server, or 0 for a free one")
	set.IntVar(&o.Broker.Port, "broker-port", 0, "port of the broker (default: a free one)")
	set.StringVar(&o.Broker.BindAddress, "bind", "127.0.0.1", "listen on this address")
	set.StringVar(&o.Broker.AdvertisedIP, "advertise", "", "address at which clients reach the broker (default: the address of --bind)")
	set.StringSliceVar(&o.Topics, "topic", nil, "create this topic at the start; may be repeated (other topics are created by their first message)")
	set.StringVar(&o.Broker.Store.DelayLevels, "delay-levels", "", `delays of the levels, separated by spaces; "1s" makes every retry quick`)
	set.StringVar(&logLevel, "log-level", "warn", "debug, info, warn or error")
	return cmd
}

func runDev(ctx context.Context, a *cli.App, o *rocketstoretest.Options) error {
	ctx, stop := cli.UntilSignal(ctx)
	defer stop()
	mq, err := rocketstoretest.Open(ctx, o)
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w\nchoose another port with --port or --broker-port; 0 takes a free one", err)
	} else if err != nil {
		return unlessStopped(ctx, err)
	}
	if a.JSON {
		err = a.Line(map[string]string{"namesrv": mq.NameServerAddr(), "broker": mq.BrokerAddr()})
	} else {
		fmt.Fprintf(a.Out, "name server on %s\nbroker on %s\n", mq.NameServerAddr(), mq.BrokerAddr())
	}
	if err = errors.Join(err, a.Out.Flush()); err == nil {
		<-ctx.Done()
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), devGrace)
	defer cancel()
	return errors.Join(err, mq.Close(grace))
}
