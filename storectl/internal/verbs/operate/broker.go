package operate

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/internal/wire/settings"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/metrics"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

type brokerFlags struct {
	serverFlags
	grpc                grpcFlag
	trust               flags.Trust
	port                int
	dir                 string
	logDirs             []string
	tiered              string
	backupURL           string
	upload              buckets.Upload
	peers               flags.Peers
	protection          network.Protection
	election, startTime time.Duration
}

// settingFlag is a short form of --set.
type settingFlag struct{ flag, letter, setting, help string }

func settingFlags() []settingFlag {
	return []settingFlag{
		{"dialect", "", "dialect", "3.1, 4.9 or 5.3 (default: the store's dialect, or 4.9 for a new store)"},
		{"delay-levels", "", "messageDelayLevel", "the delays of new delayed messages (messageDelayLevel; default: the store's current levels)"},
		{"name", "", "brokerName", "the broker's name (default: the host name)"},
		{"namesrv", "n", "namesrvAddr", "register with these name servers, HOST:PORT;…"},
		{"advertise", "", "brokerIP1", "the IP address or host name that clients connect to (default: --bind)"},
		{"self", "", "memberSelf", "this broker's entry in --peers (default: found by address and port)"},
	}
}

func brokerVerb(a *cli.App) *cobra.Command {
	var f brokerFlags
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "Run a broker on a store directory",
		Long: `Run a broker for RocketMQ clients on a store directory.

Settings use RocketMQ's property names. Later sources override earlier ones: the defaults,
NAMESRV_ADDR, ROCKETMQ_HOME, -D options in JAVA_OPT and JAVA_OPT_EXT, --config, --tls-config,
--set, the other flags. A setting that promises what this broker does not do stops the start.
So does a near miss of a setting for safety.

The default address is 127.0.0.1:10911. Beyond loopback, the broker needs access rules
(--set aclFile=FILE), or --set aclEnable=false to serve everybody.
With --bind 0.0.0.0, also give the address that clients connect to (--advertise, brokerIP1).
--set haEnable=true opens the HA port, for "storectl follow" and RocketMQ's slaves.
Old messages are deleted only if a rule such as fileReservedTime (hours) is set.

--grpc opens a port for the gRPC clients of RocketMQ 5, for TLS and plain connections. Alone, it
means port 8081 on the address of --bind. Their topics must exist, as with RocketMQ's proxy.

With --peers, three or five brokers of one name keep the same log and elect a leader, which alone
accepts writes. A send succeeds once most of them have it on disk. Give each the same --name and
--peers. They talk to each other on their port plus 3. See also "storectl help members".
--ha-secret-file (haSecretFile) or --ha-tls-dir (haTLSDir) protects that port and the HA port.
A member needs one of them beyond loopback, and with access rules or enforced TLS.

--backup copies the store to object storage while the broker runs. Sends never wait for the bucket,
but retention does. Give all members of a group the same URL. See "storectl help backup".
If the URL holds messages and the store is empty, the broker does not start: choose
--restore-if-empty, which also waits for the bucket, or --new-history, which starts empty.

On SIGTERM, SIGINT or SIGHUP the broker unregisters, finishes pending requests, closes the store and
exits with status 0. --http serves /metrics (Prometheus), /healthz and /readyz. /readyz fails
until recovery is complete, while no name server accepts the broker, and for a member that lags,
is stuck, or lacks a leader or voters.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runBroker(a, cmd, &f) },
	}
	f.flags(cmd)
	f.grpc.addTo(cmd, "also serve gRPC clients, on port 8081 or this PORT or HOST:PORT (grpcServerPort)")
	set := cmd.Flags()
	set.Var(&f.trust, "tls-trust", "use TLS with the name servers, and trust this PEM file")
	set.StringVar(&f.dir, "store", "", "the store directory (storePathRootDir)")
	flags.AddLogDirs(cmd, &f.logDirs)
	set.StringVar(&f.tiered, "tiered", "", "also serve the tiered storage in this folder (tieredStoreFilePath)")
	set.StringVar(&f.backupURL, "backup", "", "keep a backup at this URL: s3://BUCKET/PREFIX or file:///PATH")
	f.upload.AddTo(cmd)
	set.BoolVar(&f.upload.RestoreIfEmpty, "restore-if-empty", false, "if the store has no record, first restore it from the URL of --backup")
	for _, s := range settingFlags() {
		set.StringP(s.flag, s.letter, "", s.help)
	}
	set.IntVar(&f.port, "port", 0, "listen on this port, 0: any (default 10911)")
	set.Var(&f.peers, "peers", "replicate among these brokers, including this one: HOST:PORT,…")
	set.DurationVar(&f.election, "election-timeout", 0, "with --peers: replace a leader that is silent for this long (default 750ms)")
	flags.AddProtection(cmd, &f.protection)
	set.DurationVar(&f.startTime, "start-time", time.Hour, "time limit for recovering the store; with --peers, for its own DNS name to appear")
	return cmd
}

func runBroker(a *cli.App, cmd *cobra.Command, f *brokerFlags) error {
	o, log, err := loadServerOptions(a, cmd, &f.serverFlags, f.options)
	if err != nil || f.print {
		return err
	}
	if o.Dir == "" {
		return errors.New("no store directory is named: want --store DIR, or storePathRootDir in the file of --config")
	}
	if err := input.Admit(a, o.Dir, input.Serve, o.Store.LogDirs); err != nil {
		return err
	}
	if err := f.addBackup(cmd, o); err != nil {
		return err
	}
	checkStore := stores.CheckUnused
	if len(o.Peers) > 0 {
		checkStore = stores.CheckNoWriter
	}
	if err := checkStore(a, o.Dir, &o.Store); err != nil {
		return err
	}
	o.Logger = log
	room := headroom(os.Getenv)
	defer runtime.KeepAlive(room)
	ctx, stop := cli.UntilSignal(cmd.Context())
	defer stop()
	return serveBroker(ctx, a, o, f, log)
}

// addBackup applies --backup. An empty URL is an error, so that an unset shell variable does not turn the backup off.
func (f *brokerFlags) addBackup(cmd *cobra.Command, o *broker.Options) (err error) {
	if !cmd.Flags().Changed("backup") {
		if f.upload.RestoreIfEmpty {
			return errors.New("--restore-if-empty goes with --backup URL")
		}
		return f.upload.CheckUnused()
	}
	f.upload.LogDirs = o.Store.LogDirs
	o.Store.Backup, err = f.upload.Target(f.backupURL, o.Dir)
	return err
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
	var pairs []string
	for _, s := range settingFlags() {
		if value := cmd.Flag(s.flag).Value.String(); value != "" {
			pairs = append(pairs, s.setting+"="+value)
		}
	}
	if f.trust.File != "" {
		pairs = append(pairs, "useTLS=true", "tls.client.trustCertPath="+f.trust.File)
	}
	o := &broker.Options{ConfigFile: f.config, VIP: true}
	if err := settings.Broker().Applying(o).Load(f.sources(pairs...), o.SetProperties, log); err != nil {
		return nil, err
	}
	if len(f.peers) > 0 {
		o.Peers = f.peers
	}
	o.ElectionTimeout = cmp.Or(f.election, o.ElectionTimeout)
	if len(o.Peers) == 0 && (o.Self != "" || o.ElectionTimeout != 0) {
		return nil, errors.New("--self and --election-timeout go with --peers")
	}
	o.HAProtection = cmp.Or(f.protection, o.HAProtection)
	o.Dir = cmp.Or(f.dir, o.Dir)
	if len(f.logDirs) > 0 {
		o.Store.LogDirs = f.logDirs
	}
	o.Store.TieredDir = cmp.Or(f.tiered, o.Store.TieredDir)
	o.BindAddress = cmp.Or(f.bind, o.BindAddress)
	if cmd.Flags().Changed("port") {
		o.Port = cmp.Or(f.port, -1)
	}
	f.grpc.apply(o)
	if o.GRPC == nil && (o.GRPCBindAddress+o.GRPCEndpoint != "" || o.GRPCAutoTopics) {
		log.Warn("the gRPC settings have no effect: open the port with --grpc or grpcServerPort")
	}
	return o, nil
}

// serveBroker runs the broker until ctx ends, and then stops it within the grace period.
func serveBroker(ctx context.Context, a *cli.App, o *broker.Options, f *brokerFlags, log *slog.Logger) error {
	collector := &metrics.Broker{}
	if b, ok := o.Store.Backup.(*backups.Backup); ok {
		collector.Backup = b.Status
	}
	probes, err := metrics.Serve(ctx, f.http, collector, a.DroppedLines)
	if err != nil {
		return err
	}
	b, err := startBrokerService(ctx, o, f.startTime, collector)
	if err != nil {
		return errors.Join(unlessStopped(ctx, err), probes.Stop(context.WithoutCancel(ctx)))
	}
	addrs := map[string]string{"broker": b.Addr(), "http": probes.Addr}
	if b.GRPCAddr() != "" {
		addrs["grpc"] = b.GRPCAddr()
	}
	if err := cli.Announce(a, addrs); err != nil {
		return errors.Join(err, b.Shutdown(ctx), probes.Stop(ctx))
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
	return errors.Join(cmp.Or(failure, err), probes.Stop(context.WithoutCancel(ctx)))
}

// brokerService is a single broker or a member of a replicated one. Done and Err report that it stopped by itself.
type brokerService interface {
	Addr() string
	GRPCAddr() string
	Done() <-chan struct{}
	Err() error
	Shutdown(ctx context.Context) error
}

// singleBroker is a broker without peers. It never stops by itself.
type singleBroker struct{ *broker.Broker }

func (singleBroker) Done() <-chan struct{} { return nil }

func (singleBroker) Err() error { return nil }

func startBrokerService(ctx context.Context, o *broker.Options, limit time.Duration, collector *metrics.Broker) (brokerService, error) {
	if err := restoreIfEmpty(ctx, o, collector); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	o.Store.Wiring.Guest = true
	if len(o.Peers) > 0 {
		m, err := broker.StartMember(ctx, o)
		collector.SetMember(m)
		return m, err
	}
	b, err := broker.Start(ctx, o)
	collector.SetBroker(b)
	return singleBroker{b}, err
}

// restoreIfEmpty does what the start of a single broker would do first. Here --start-time does not limit it, /readyz can follow it,
// and the ports stay closed meanwhile. A member restores in the background.
func restoreIfEmpty(ctx context.Context, o *broker.Options, collector *metrics.Broker) error {
	place := storedir.Place{Dir: o.Dir, LogDirs: o.Store.LogDirs, ReadOnlyLogDirs: o.Store.ReadOnlyLogDirs}
	start := offsite.Start{Backup: o.Store.Backup, Place: place, Wait: o.Store.LockWait, Logger: o.Logger, Report: collector.SetWaiting}
	if !start.Restores() || len(o.Peers) > 0 {
		return nil
	}
	checked := *o
	if o.ACL {
		checked.ACLFile = cmp.Or(o.ACLFile, layout.AccessRules) // the backup may bring the rules
	}
	if _, err := checked.Properties(); err != nil { // a wrong setting must not show only after hours
		return err
	}
	return start.Fill(ctx)
}
