package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/settings"
	"github.com/rocketstore/rocketstore/namesrv"
)

type namesrvFlags struct {
	config, tlsConfig    string
	print                bool
	bind, home, http     string
	port                 int
	set                  []string
	logLevel, logFormat  string
	grace                time.Duration
	scanEvery, brokerOld time.Duration
}

func (a *app) namesrv() *cobra.Command {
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
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runNamesrv(cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.config, "config", "c", "", "read this .properties file")
	flags.StringVar(&f.tlsConfig, "tls-config", "", "also read this .properties file with tls.server.* settings")
	flags.BoolVarP(&f.print, "print", "p", false, "print all settings and exit")
	flags.StringVar(&f.bind, "bind", "", "listen on this address (default 127.0.0.1)")
	flags.IntVar(&f.port, "port", 0, "listen on this port, 0: any (default 9876)")
	flags.StringVar(&f.home, "home", "", "keep files below this directory (default $ROCKETMQ_HOME; none: no files)")
	flags.StringVar(&f.http, "http", "", "serve metrics and health on this HOST:PORT (default host 127.0.0.1)")
	flags.StringArrayVar(&f.set, "set", nil, "set a property as NAME=VALUE; may be repeated")
	flags.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	flags.StringVar(&f.logFormat, "log-format", "text", "text or json")
	flags.DurationVar(&f.grace, "grace", 10*time.Second, "time limit for finishing requests at shutdown")
	flags.DurationVar(&f.scanEvery, "scan-every", 0, "interval between checks for silent brokers (default 10s)")
	flags.DurationVar(&f.brokerOld, "broker-timeout", 0, "drop a broker after this time without a registration (default 2m0s)")
	return cmd
}

func (a *app) runNamesrv(cmd *cobra.Command, f *namesrvFlags) error {
	log, err := newLogger(a.errOut, f.logLevel, f.logFormat)
	if err != nil {
		return err
	}
	o, err := loadServerOptions(a, cmd, log, f.print, f.options)
	if err != nil || f.print {
		return err
	}
	o.Logger = log
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	return a.serveNamesrv(ctx, o, f)
}

// options gathers the settings from all sources.
func (f *namesrvFlags) options(cmd *cobra.Command, log *slog.Logger) (*namesrv.Options, error) {
	o := &namesrv.Options{}
	from := settings.Sources{Getenv: os.Getenv, Files: []string{f.config, f.tlsConfig}, Pairs: f.set}
	if err := settings.NameServer().Load(from, o.SetProperties, log); err != nil {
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
func (a *app) serveNamesrv(ctx context.Context, o *namesrv.Options, f *namesrvFlags) error {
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
	metrics, err := a.serveMetrics(ctx, f.http, namesrvCollector{s}, func() string { return unlessServing(s.Ready()) })
	if err != nil {
		return errors.Join(err, l.Close())
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(context.WithoutCancel(ctx), l) }()
	if err := a.announce("name server", l.Addr().String(), metrics.addr); err != nil {
		return errors.Join(err, s.Shutdown(ctx), <-ended, metrics.stop(ctx))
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
	return errors.Join(err, <-ended, metrics.stop(grace))
}
