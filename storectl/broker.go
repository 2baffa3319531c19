package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/settings"
)

type brokerFlags struct {
	config, tlsConfig   string
	trust               trustFlag
	print               bool
	bind, advertise     string
	port                int
	name, namesrv       string
	dir, dialect, http  string
	delayLevels         string
	logDirs             []string
	tiered              string
	peers               peerList
	protection          broker.Protection
	self                string
	election            time.Duration
	set                 []string
	logLevel, logFormat string
	startTime, grace    time.Duration
}

func (a *app) broker() *cobra.Command {
	var f brokerFlags
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "Run a broker on a store directory",
		Long: `Run a broker for RocketMQ clients on a store directory.

Settings use RocketMQ's property names. Later sources override earlier ones: the defaults,
NAMESRV_ADDR, ROCKETMQ_HOME, -D options in JAVA_OPT and JAVA_OPT_EXT, --config, --tls-config,
--set, the other flags. A setting that promises what this broker does not do stops the start.

The default address is 127.0.0.1:10911.
With --bind 0.0.0.0, also give the address that clients connect to (--advertise, brokerIP1).
Old messages are deleted only if a rule such as fileReservedTime (hours) is set.

With --peers, three or five brokers of one name keep the same log and elect a leader, which alone
serves clients. A send succeeds once most of them have it on disk. Give each the same --name and
--peers. They talk to each other on their port plus 3. See also "storectl help members".
--ha-secret-file (haSecretFile) or --ha-tls-dir (haTLSDir) protects that port and the HA port.

On SIGTERM, SIGINT or SIGHUP the broker unregisters, finishes pending requests, closes the store and
exits with status 0. --http serves /metrics (Prometheus), /healthz and /readyz. /readyz fails
until recovery is complete, and for a member that lags, is stuck, or lacks a leader or voters.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runBroker(cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.config, "config", "c", "", "read this .properties file")
	flags.StringVar(&f.tlsConfig, "tls-config", "", "also read this .properties file with tls.server.* settings")
	flags.Var(&f.trust, "tls-trust", "use TLS with the name servers, and trust this PEM file")
	flags.BoolVarP(&f.print, "print", "p", false, "print all settings and exit")
	flags.StringVar(&f.dir, "store", "", "the store directory (storePathRootDir)")
	logDirsFlag(cmd, &f.logDirs)
	flags.StringVar(&f.tiered, "tiered", "", "also serve the tiered storage in this folder (tieredStoreFilePath)")
	flags.StringVar(&f.dialect, "dialect", "", "3.1, 4.9 or 5.3 (default: the store's dialect, or 4.9 for a new store)")
	flags.StringVar(&f.delayLevels, "delay-levels", "", "the delays of new delayed messages (messageDelayLevel; default: the store's current levels)")
	flags.StringVar(&f.name, "name", "", "the broker's name (default: the host name)")
	flags.StringVarP(&f.namesrv, "namesrv", "n", "", "register with these name servers, HOST:PORT;…")
	flags.StringVar(&f.bind, "bind", "", "listen on this address (default 127.0.0.1)")
	flags.IntVar(&f.port, "port", 0, "listen on this port, 0: any (default 10911)")
	flags.StringVar(&f.advertise, "advertise", "", "the IP address or host name that clients connect to (default: --bind)")
	flags.Var(&f.peers, "peers", "replicate among these brokers, including this one: HOST:PORT,…")
	flags.StringVar(&f.self, "self", "", "this broker's entry in --peers (default: found by address and port)")
	flags.DurationVar(&f.election, "election-timeout", 0, "with --peers: replace a leader that is silent for this long (default 750ms)")
	protectionFlags(cmd, &f.protection)
	flags.StringVar(&f.http, "http", "", "serve metrics and health on this HOST:PORT (default host 127.0.0.1)")
	flags.StringArrayVar(&f.set, "set", nil, "set a property as NAME=VALUE; may be repeated")
	flags.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	flags.StringVar(&f.logFormat, "log-format", "text", "text or json")
	flags.DurationVar(&f.startTime, "start-time", time.Hour, "time limit for recovering the store; with --peers, for its own DNS name to appear")
	flags.DurationVar(&f.grace, "grace", 10*time.Second, "time limit for finishing requests at shutdown")
	return cmd
}

func (a *app) runBroker(cmd *cobra.Command, f *brokerFlags) error {
	log, err := newLogger(a.errOut, f.logLevel, f.logFormat)
	if err != nil {
		return err
	}
	o, err := loadServerOptions(a, cmd, log, f.print, f.options)
	if err != nil || f.print {
		return err
	}
	if o.Dir == "" {
		return errors.New("no store directory is named: want --store DIR, or storePathRootDir in the file of --config")
	}
	checkStore := a.unused
	if len(o.Peers) > 0 {
		checkStore = a.noOtherWriter
	}
	if err := checkStore(o.Dir, &o.Store); err != nil {
		return err
	}
	o.Logger = log
	room := headroom(os.Getenv)
	defer runtime.KeepAlive(room)
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	return a.serveBroker(ctx, o, f, log)
}

// headroom returns a ballast that is never touched, and so uses no physical memory. Without it, the broker's small
// heap is collected every few megabytes, and each collection shrinks the stacks of idle workers. headroom returns nil
// if the environment tunes the collector.
func headroom(getenv func(name string) string) []byte {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return nil
	}
	return make([]byte, 32<<20)
}

// options gathers the settings from all sources.
func (f *brokerFlags) options(cmd *cobra.Command, log *slog.Logger) (*broker.Options, error) {
	pairs := f.set
	if f.namesrv != "" {
		pairs = append(pairs, "namesrvAddr="+f.namesrv)
	}
	if f.trust.file != "" {
		pairs = append(pairs, "useTLS=true", "tls.client.trustCertPath="+f.trust.file)
	}
	o := &broker.Options{ConfigFile: f.config, VIP: true, HA: true}
	from := settings.Sources{Getenv: os.Getenv, Files: []string{f.config, f.tlsConfig}, Pairs: pairs}
	if err := settings.Broker().Load(from, o.SetProperties, log); err != nil {
		return nil, err
	}
	if len(f.peers) > 0 {
		o.Peers = f.peers
	}
	o.Self, o.ElectionTimeout = cmp.Or(f.self, o.Self), cmp.Or(f.election, o.ElectionTimeout)
	if len(o.Peers) == 0 && (o.Self != "" || o.ElectionTimeout != 0) {
		return nil, errors.New("--self and --election-timeout go with --peers")
	}
	o.HAProtection = cmp.Or(f.protection, o.HAProtection)
	o.Dir = cmp.Or(f.dir, o.Dir)
	if len(f.logDirs) > 0 {
		o.Store.LogDirs = f.logDirs
	}
	o.Store.TieredDir = cmp.Or(f.tiered, o.Store.TieredDir)
	o.Store.Dialect = cmp.Or(f.dialect, o.Store.Dialect)
	o.Store.DelayLevels = cmp.Or(f.delayLevels, o.Store.DelayLevels)
	o.Name = cmp.Or(f.name, o.Name)
	o.BindAddress = cmp.Or(f.bind, o.BindAddress)
	o.AdvertisedIP = cmp.Or(f.advertise, o.AdvertisedIP)
	if cmd.Flags().Changed("port") {
		o.Port = cmp.Or(f.port, -1)
	}
	return o, nil
}

// serveBroker runs the broker until ctx ends, and then stops it within the grace period.
func (a *app) serveBroker(ctx context.Context, o *broker.Options, f *brokerFlags, log *slog.Logger) error {
	collector := &brokerCollector{}
	metrics, err := a.serveMetrics(ctx, f.http, collector, collector.problem)
	if err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, f.startTime)
	b, err := startBrokerService(starting, o, collector)
	cancel()
	if err != nil {
		return errors.Join(unlessStopped(ctx, err), metrics.stop(context.WithoutCancel(ctx)))
	}
	if err := a.announce("broker", b.Addr(), metrics.addr); err != nil {
		return errors.Join(err, b.Shutdown(ctx), metrics.stop(ctx))
	}
	var failure error
	select {
	case <-ctx.Done():
		log.Info("asked to stop", "cause", context.Cause(ctx))
	case <-b.Done():
		failure = b.Err()
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), f.grace)
	defer cancel()
	err = b.Shutdown(grace)
	if errors.Is(err, context.DeadlineExceeded) {
		log.Warn("requests aborted after the grace period", "err", err)
		err = nil
	}
	return errors.Join(cmp.Or(failure, err), metrics.stop(context.WithoutCancel(ctx)))
}

// brokerService is a single broker or a member of a replicated one. Done and Err report that it stopped by itself.
type brokerService interface {
	Addr() string
	Done() <-chan struct{}
	Err() error
	Shutdown(ctx context.Context) error
}

// singleBroker is a broker without peers. It never stops by itself.
type singleBroker struct{ *broker.Broker }

func (singleBroker) Done() <-chan struct{} { return nil }

func (singleBroker) Err() error { return nil }

func startBrokerService(ctx context.Context, o *broker.Options, collector *brokerCollector) (brokerService, error) {
	if len(o.Peers) > 0 {
		m, err := broker.StartMember(ctx, o)
		collector.member.Store(m)
		return m, err
	}
	b, err := broker.Start(ctx, o)
	collector.serve(b)
	return singleBroker{b}, err
}
