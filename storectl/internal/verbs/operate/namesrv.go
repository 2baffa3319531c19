package operate

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/wire/settings"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/metrics"
)

type namesrvFlags struct {
	serverFlags
	home                 string
	port                 int
	scanEvery, brokerOld time.Duration
}

func namesrvVerb(a *cli.App) *cobra.Command {
	var f namesrvFlags
	cmd := &cobra.Command{
		Use:   "namesrv",
		Short: "Run a name server",
		Long: `Run a name server for RocketMQ brokers and clients.

Settings use RocketMQ's property names. Later sources override earlier ones: the defaults,
ROCKETMQ_HOME, -D options in JAVA_OPT and JAVA_OPT_EXT, --config, --tls-config, --set, the other
flags. The default address is 127.0.0.1:9876.

On SIGTERM, SIGINT or SIGHUP the server finishes pending requests and exits with status 0.
--http serves /metrics (Prometheus), /healthz and /readyz.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runNamesrv(a, cmd, &f) },
	}
	f.flags(cmd)
	set := cmd.Flags()
	set.IntVar(&f.port, "port", 0, "listen on this port, 0: any (default 9876)")
	set.StringVar(&f.home, "home", "", "keep files below this directory (default $ROCKETMQ_HOME; none: no files)")
	set.DurationVar(&f.scanEvery, "scan-every", 0, "interval between checks for silent brokers (default 10s)")
	set.DurationVar(&f.brokerOld, "broker-timeout", 0, "drop a broker after this time without a registration (default 2m0s)")
	return cmd
}

func runNamesrv(a *cli.App, cmd *cobra.Command, f *namesrvFlags) error {
	o, log, err := loadServerOptions(a, cmd, &f.serverFlags, f.options)
	if err != nil || f.print {
		return err
	}
	o.Logger = log
	ctx, stop := cli.UntilSignal(cmd.Context())
	defer stop()
	return serveNamesrv(ctx, a, o, f)
}

// options gathers the settings from all sources.
func (f *namesrvFlags) options(cmd *cobra.Command, log *slog.Logger) (*namesrv.Options, error) {
	o := &namesrv.Options{}
	if err := settings.NameServer().Applying(o).Load(f.sources(), o.SetProperties, log); err != nil {
		return nil, err
	}
	o.BindAddress = cmp.Or(f.bind, o.BindAddress)
	o.Home = cmp.Or(f.home, o.Home)
	o.ScanEvery = cmp.Or(f.scanEvery, o.ScanEvery)
	o.BrokerTimeout = cmp.Or(f.brokerOld, o.BrokerTimeout)
	if cmd.Flags().Changed("port") {
		o.Port = cmp.Or(f.port, -1)
	}
	return o, nil
}

// serveNamesrv runs the server until ctx ends, and then stops it within the grace period.
func serveNamesrv(ctx context.Context, a *cli.App, o *namesrv.Options, f *namesrvFlags) error {
	s, err := namesrv.New(o)
	if err != nil {
		return err
	}
	addr, err := o.Address()
	if err != nil {
		return err
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	probes, err := metrics.Serve(ctx, f.http, metrics.NameServer{Server: s}, a.DroppedLines)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ended := make(chan error, 1)
	go func() {
		err := s.Serve(context.WithoutCancel(ctx), l)
		if errors.Is(err, namesrv.ErrClosed) { // it stopped before it began to serve
			err = nil
		}
		ended <- err
	}()
	if err := cli.Announce(a, map[string]string{"namesrv": l.Addr().String(), "http": probes.Addr}); err != nil {
		return errors.Join(err, s.Shutdown(ctx), <-ended, probes.Stop(ctx))
	}
	select {
	case err = <-ended:
		ended <- nil
	case <-ctx.Done():
		o.Logger.Info("asked to stop", "cause", context.Cause(ctx))
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), f.grace)
	defer cancel()
	if late := s.Shutdown(grace); late != nil {
		o.Logger.Warn("requests aborted after the grace period", "err", late)
	}
	return errors.Join(err, <-ended, probes.Stop(grace))
}
