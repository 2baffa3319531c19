package operate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// devGrace is how long running requests may take after the signal to stop.
const devGrace = 5 * time.Second

func devVerb(a *cli.App) *cobra.Command {
	var o rocketstoretest.Options
	var logLevel string
	var grpc grpcFlag
	var pairs []string
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a name server and a broker in memory, for development and tests",
		Long: `Run a name server and a broker in memory, for development and tests. Clients in any
language need only the name server's address, which is printed when both are ready.

The gRPC clients of RocketMQ 5 connect to port 8081, and create topics at first use. If that
port is taken, a free one is used and printed.

In a container, add --bind 0.0.0.0 --advertise HOST --set aclEnable=false, which serves everybody.

Nothing is written to disk. Messages stay in memory until SIGINT or SIGTERM stops the
program, and are gone then. Go tests can use the package rocketstoretest instead.`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Broker.Logger, err = cli.NewLogger(a.Err, logLevel, "text"); err != nil {
				return err
			}
			o.Broker.GRPCPort = broker.DefaultGRPCPort
			from := settings.Sources{Getenv: func(string) string { return "" }, Pairs: pairs}
			if err := settings.Broker().Applying(&o.Broker).Load(from, o.Broker.SetProperties, o.Broker.Logger); err != nil {
				return err
			}
			grpc.apply(&o.Broker)
			return runDev(cmd.Context(), a, &o, grpc.port == 0 && !grpc.off)
		},
	}
	grpc.addTo(cmd, "PORT or HOST:PORT for gRPC clients, 0 for a free port, or off (default 8081)")
	set := cmd.Flags()
	set.IntVar(&o.NameServerPort, "port", namesrv.DefaultPort, "port of the name server, or 0 for a free one")
	set.IntVar(&o.Broker.Port, "broker-port", 0, "port of the broker (default: a free one)")
	set.StringVar(&o.Broker.BindAddress, "bind", "127.0.0.1", "listen on this address")
	set.StringVar(&o.Broker.AdvertisedIP, "advertise", "", "address at which clients reach the broker (default: the address of --bind)")
	set.StringSliceVarP(&o.Topics, "topic", "t", nil, "create this topic at the start; may be repeated (other topics are created by their first message)")
	set.StringVar(&o.Broker.Store.DelayLevels, "delay-levels", "", `delays of the levels, separated by spaces; "1s" makes every retry quick`)
	set.StringArrayVar(&pairs, "set", nil, "set a property of the broker as NAME=VALUE; may be repeated")
	set.StringVar(&logLevel, "log-level", "warn", "debug, info, warn or error")
	return cmd
}

// openDev starts the servers. With anyGRPC, a free port replaces a gRPC port that cannot be opened.
func openDev(ctx context.Context, o *rocketstoretest.Options, anyGRPC bool) (*rocketstoretest.Cluster, error) {
	mq, err := rocketstoretest.Open(ctx, o)
	if op, ok := errors.AsType[*net.OpError](err); !anyGRPC || !ok || op.Op != "listen" {
		return mq, err
	}
	taken := o.Broker.GRPCPort
	o.Broker.GRPCPort = -1
	if mq, err = rocketstoretest.Open(ctx, o); err == nil {
		o.Broker.Logger.Warn("the usual gRPC port is taken, so a free one is used", "taken", taken, "addr", mq.GRPCAddr())
	}
	return mq, err
}

func runDev(ctx context.Context, a *cli.App, o *rocketstoretest.Options, anyGRPC bool) error {
	ctx, stop := cli.UntilSignal(ctx)
	defer stop()
	mq, err := openDev(ctx, o, anyGRPC)
	if errors.Is(volume.Portable(err), syscall.EADDRINUSE) {
		return fmt.Errorf("%w\nchoose another port with --port or --broker-port, or with --grpc; 0 takes a free one", err)
	} else if err != nil {
		return unlessStopped(ctx, err)
	}
	err = cli.Announce(a, map[string]string{"namesrv": mq.NameServerAddr(), "broker": mq.BrokerAddr(), "grpc": mq.GRPCAddr()})
	if err == nil {
		<-ctx.Done()
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), devGrace)
	defer cancel()
	return errors.Join(err, mq.Close(grace))
}
