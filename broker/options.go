package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/network"
)

// Options configure a [Broker]. Dir is required. For all other fields, the zero value means the default.
//
// RocketMQ's settings for tuning, such as maxTopics or enablePropertyFilter, have no field. Set them with [Options.SetProperties].
type Options struct {
	// Cluster, Name and ID identify the broker; ID 0 is a master. Default DefaultCluster, the host name, 0. Java:
	// brokerClusterName, brokerName, brokerId.
	Cluster, Name string
	ID            int64
	// BindAddress and Port say where to listen. Default 127.0.0.1 and 10911; a negative port means any. Java: bindAddress,
	// listenPort.
	BindAddress string
	Port        int
	// VIP makes Start also listen on Port-2, which clients 4.0 to 4.4 use. It needs a fixed Port. If Port-2 is
	// taken, Start logs a warning and continues.
	VIP bool
	// AdvertisedIP is the IP address or host name that clients connect to. Default BindAddress, which then must not be
	// 0.0.0.0. Java: brokerIP1.
	AdvertisedIP string
	knownIP      netip.Addr // what AdvertisedIP resolved to when a member started
	// HA makes Start listen on HAPort, where slaves and live copies read the whole log. If the port is taken, Start logs
	// a warning and continues. With ACL, Hooks.Before or enforced TLS, it opens only if HAProtection or HAAllowed is set.
	// Outside a group, each of those two also asks for the port. Setting: haEnable, which defaults to true if brokerRole or
	// haListenPort is set.
	HA   bool
	noHA bool // haEnable=false, or the port could not be opened
	// HAPort is the port for slaves. Default Port+1. Java: haListenPort.
	HAPort int
	// HAAllowed lists the networks that may connect to the HA port. Default: all. Setting: haAllowedAddresses.
	HAAllowed []netip.Prefix
	// HAProtection makes the HA port and the port of a group encrypt, and require credentials. RocketMQ's slaves cannot
	// use such a port. A member needs it beyond loopback, and with ACL, Hooks.Before or enforced TLS. Settings: haSecretFile,
	// haTLSDir.
	HAProtection network.Protection
	haKeys       *protect.Keys // loaded from HAProtection
	// NameServers are the host:port of all name servers to register with. Java: namesrvAddr.
	NameServers []string

	// GRPC, set to grpcfront.New(), opens a port for the gRPC clients of RocketMQ 5.
	GRPC GRPCFront
	// GRPCBindAddress and GRPCPort say where. Default BindAddress and 8081; a negative port means any. Settings:
	// grpcBindAddress, grpcServerPort.
	GRPCBindAddress string
	GRPCPort        int
	// GRPCEndpoint is the host:port that all routes give for this broker. Default: the address that the client has used, and
	// in the answers of other brokers AdvertisedIP and GRPCPort. Setting: grpcEndpoint.
	GRPCEndpoint string
	// GRPCAutoTopics creates a topic for all message types when a gRPC client asks for one that no broker has, unless
	// NoAutoTopics is set. Setting: grpcAutoCreateTopicEnable.
	GRPCAutoTopics bool
	grpcPort       *grpcPort // opened by Start or StartMember

	// Peers lists the host:port of all brokers of a group, for [StartMember]. Self is this broker's entry; by default it is
	// found by address and port. BindAddress, AdvertisedIP and Port default to that entry. Members talk on Port+3, to which
	// HAAllowed also applies.
	Peers []string
	Self  string
	// ElectionTimeout is how long the leader of a group may be silent. Default 750 ms.
	ElectionTimeout time.Duration
	memberParts     *memberParts // set by StartMember

	// ConfigFile is the .properties file that receives changes made by tools at run time. Its previous content goes
	// to FILE.bak. Default: none, and changes last until the broker stops.
	ConfigFile string

	// Dir is the store directory. Java: storePathRootDir.
	Dir          string
	dirNamed     bool // Dir came from storePathRootDir, not from the log's path
	tieredPlugIn bool // messageStorePlugIn asks for uploads
	// Store holds the store's options. The broker sets Queued, Tables, StoreHost and the unset fields of Checks.
	// With LockWait, a broker opens its ports only after the old one has closed the store. A member refuses LockWait.
	Store rocketstore.Options

	// SyncMaster answers sends that wait for replication with SLAVE_NOT_AVAILABLE instead of SEND_OK, because this broker
	// never waits for a slave. Java: brokerRole=SYNC_MASTER.
	SyncMaster bool

	// DefaultTopicQueues limits the queues of an automatically created topic. Default 8. Java: defaultTopicQueueNums.
	DefaultTopicQueues int32
	// NoAutoTopics and NoAutoGroups turn off automatic creation. Java: autoCreateTopicEnable,
	// autoCreateSubscriptionGroup.
	NoAutoTopics, NoAutoGroups bool
	// TraceTopic creates the topic RMQ_SYS_TRACE_TOPIC, or the one that msgTraceTopicName names. Java: traceTopicEnable.
	TraceTopic bool
	// NoTransactionChecks turns off transaction checks; [Broker.SetTransactionChecks] changes this at run time.
	// Store.Checks configures the checks. Java: checkTransactionMessageEnable.
	NoTransactionChecks bool
	// MultiDispatch lets clients send to light queues and lite topics. It needs config.LMQOffsetsFile as Store.ConsumerOffsetsFile,
	// which lets them read those queues. Java: enableMultiDispatch, enableLmq.
	MultiDispatch bool
	// Memory is the size of the machine's memory in bytes. The newest part of the log, up to accessMessageInMemoryMaxRatio percent
	// of it, counts as in memory. Default: what the system reports.
	Memory int64
	// MaxPullBytes limits the memory of unsent responses. Pulls above it get SYSTEM_BUSY. Default 256 MiB.
	MaxPullBytes int64
	// MaxConns limits the connections. Default 10 000. Setting: maxConnections.
	//
	// Above these limits, each other account or address has a small reserve. docs/operate/access.md lists the reserves.
	MaxConns int

	// TLS configures encrypted connections. The zero value refuses them, except on the gRPC port.
	TLS network.TLS
	// NameServerTLS, if not nil, encrypts the connections to name servers.
	NameServerTLS *tls.Config
	// ACLFile turns on access control by a plain_acl.yml. The file is reloaded when it changes. ACL alone does so with the
	// store's config/rocketstoreAcl.yml, which is made from its users of ACL 2.0. Settings: aclFile, aclEnable=true.
	ACL     bool
	ACLFile string
	// NoACL lets everybody who can connect do everything. Without it or access control, a broker refuses to listen beyond
	// loopback. Setting: aclEnable=false.
	NoACL bool
	// Hooks observe requests and may refuse them.
	Hooks Hooks
	// Dial makes a connection to a name server. Default: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Logger receives the broker's events, never a line per message. Default: only errors, to [slog.Default].
	Logger *slog.Logger

	// Only SetProperties sets the rest.
	tuning                         core.Settings // without the fields that forCore copies
	grpcLimits                     plug.Limits
	advertisedHA                   string        // the host that is registered for slaves; default AdvertisedIP
	registerEvery, registerTimeout time.Duration // between two registrations, and for one
	compressRegistration           bool          // compresses the topic list for name servers
	saveOffsetsEvery               time.Duration // the consumers' progress is first written after 10 s
	sendWorkers                    int           // limits the sends that run at once; 0 is no limit, because a send that waits for the disk holds no thread
	idle                           time.Duration // closes a connection without traffic
	maxFrame                       int           // bytes
	bindSetting                    string        // bindAddress
	home, aclBelowHome             string        // the default of ACLFile
	useTLS                         bool          // NameServerTLS defaults to clientFiles
	clientFiles                    remoting.CertificateFiles
	verifyCRC                      bool
	keepNamed                      bool // keepUnconsumed is set
	disk                           diskSettings
	topics                         topicSettings
	logSize, queueSize             spellings
}

// ErrOptions matches all errors about invalid options.
var ErrOptions = errors.New("broker options")

// withDefaults returns a validated copy with the defaults filled in.
func (o *Options) withDefaults() (Options, error) {
	d, errs := o.filled()
	if d.Dir == "" && d.Store.FS == nil {
		errs = append(errs, errors.New("no store directory is named (storePathRootDir)"))
	}
	return d, optionsError(errs)
}

// optionsError joins errs under ErrOptions. It returns nil for no errors.
func optionsError(errs []error) error {
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return nil
}

// filled is like withDefaults, but does not require a store directory.
func (o *Options) filled() (d Options, errs []error) {
	d = *cmp.Or(o, &Options{})
	d.fillIdentity()
	d.fillHA()
	d.fillTimes()
	d.fillLimits()
	d.Store.ConsumerOffsetsFile = cmp.Or(d.Store.ConsumerOffsetsFile, config.ConsumerOffsetsFile)
	d.Logger = badnews.Or(d.Logger)
	d.Store.Logger = cmp.Or(d.Store.Logger, d.Logger)
	d.Logger = words.ShortLogger(d.Logger)
	if err := d.fillAccess(); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, d.check()...)
	errs = append(errs, d.checkAccess()...)
	errs = append(errs, d.checkGRPC()...)
	if host, err := d.advertised(); err != nil {
		errs = append(errs, err)
	} else {
		d.AdvertisedIP = host
		d.advertisedHA = cmp.Or(d.advertisedHA, d.AdvertisedIP)
	}
	return d, errs
}

func (o *Options) fillIdentity() {
	o.Cluster = cmp.Or(o.Cluster, "DefaultCluster")
	if o.Name == "" {
		o.Name, _ = os.Hostname() // check refuses an empty name
	}
	o.BindAddress = cmp.Or(o.BindAddress, "127.0.0.1")
	if o.Port = cmp.Or(o.Port, 10911); o.Port > 0 {
		o.HAPort = cmp.Or(o.HAPort, o.Port+1)
	}
	if o.GRPC != nil {
		o.GRPCPort = cmp.Or(o.GRPCPort, DefaultGRPCPort)
	}
	o.tuning.Permission = cmp.Or(o.tuning.Permission, config.PermRead|config.PermWrite)
	o.DefaultTopicQueues = cmp.Or(o.DefaultTopicQueues, 8)
	o.tuning.TraceTopicName = cmp.Or(o.tuning.TraceTopicName, names.TraceTopic)
	o.tuning.Region = cmp.Or(o.tuning.Region, "DefaultRegion")
}

// fillAccess derives ACLFile and NameServerTLS from RocketMQ's settings.
func (o *Options) fillAccess() (err error) {
	o.ACL = o.wantsRules()
	if o.ACL && o.ACLFile+o.aclBelowHome == "" { // the home may have only the sample accounts
		o.ACLFile = o.storedRules()
	}
	if o.ACL && o.ACLFile == "" && o.home+o.aclBelowHome != "" {
		o.ACLFile = filepath.Join(o.home, cmp.Or(o.aclBelowHome, "conf/plain_acl.yml"))
	}
	if !o.useTLS || o.NameServerTLS != nil {
		o.useTLS = o.NameServerTLS != nil
		return nil
	}
	if o.clientFiles.TrustFile == "" {
		return errors.New("useTLS (tls.enable) needs the name servers' certificates: set tls.client.trustCertPath or --tls-trust")
	}
	if o.NameServerTLS, err = o.clientFiles.ClientConfig(); err != nil {
		return fmt.Errorf("useTLS with the files of tls.client.*: %w", err)
	}
	return nil
}

// warnUnreplicated logs the settings that suggest a replication that does not happen.
func (o *Options) warnUnreplicated() {
	if o.SyncMaster {
		o.Logger.Warn("the broker will not become ready: " + syncMasterProblem)
	}
	if o.ID != 0 {
		o.Logger.Warn(`the broker registers as a slave, but copies nothing: use --peers or "storectl follow"`, "brokerId", o.ID)
	}
}

func (o *Options) fillTimes() {
	o.registerEvery = cmp.Or(o.registerEvery, 30*time.Second)
	o.registerTimeout = cmp.Or(o.registerTimeout, 6*time.Second)
	o.saveOffsetsEvery = cmp.Or(o.saveOffsetsEvery, 5*time.Second)
	o.tuning.ShortPolling = cmp.Or(o.tuning.ShortPolling, time.Second)
	o.tuning.Stalled = cmp.Or(o.tuning.Stalled, time.Second)
	o.tuning.ClientTimeout = cmp.Or(o.tuning.ClientTimeout, 120*time.Second)
	o.tuning.LockTimeout = cmp.Or(o.tuning.LockTimeout, time.Minute)
	o.tuning.MaxTimerDelay = cmp.Or(o.tuning.MaxTimerDelay, time.Duration(timer.MaxDelay)*time.Millisecond)
	o.idle = cmp.Or(o.idle, 120*time.Second)
	o.Store.SyncTimeout = cmp.Or(o.Store.SyncTimeout, 5*time.Second)
}

func (o *Options) fillLimits() {
	o.tuning.CountOnDisk, o.tuning.BytesOnDisk = cmp.Or(o.tuning.CountOnDisk, 8), cmp.Or(o.tuning.BytesOnDisk, 64<<10)
	o.tuning.MemoryRatio = cmp.Or(o.tuning.MemoryRatio, 40)
	o.tuning.MaxSends, o.tuning.MaxHeld = cmp.Or(o.tuning.MaxSends, 10_000), cmp.Or(o.tuning.MaxHeld, 100_000)
	o.tuning.Light.MaxQueues = cmp.Or(o.tuning.Light.MaxQueues, defaultMaxLight)
	o.tuning.MaxTopics, o.tuning.MaxGroups = cmp.Or(o.tuning.MaxTopics, meta.DefaultQuota), cmp.Or(o.tuning.MaxGroups, meta.DefaultQuota)
	o.grpcLimits.MaxPending = cmp.Or(o.grpcLimits.MaxPending, plug.DefaultMaxPending)
	o.MaxPullBytes = cmp.Or(o.MaxPullBytes, 256<<20)
	o.MaxConns, o.maxFrame = cmp.Or(o.MaxConns, 10_000), cmp.Or(o.maxFrame, remoting.MaxFrame)
	if o.Memory == 0 {
		o.Memory = machineMemory()
	}
}

// brokerName matches the name of a broker or cluster, such as a full host name or room@broker.
var brokerName = regexp.MustCompile(`^[\pL\w%|@-]+(\.[\pL\w%|@-]+)*$`)

func (o *Options) check() (errs []error) {
	for _, name := range []string{o.Cluster, o.Name} {
		if !brokerName.MatchString(name) || len(name) > 127 { // both are also topic names
			errs = append(errs, fmt.Errorf("cluster or broker name %q: want 1 to 127 letters, digits and %%, |, -, _, @ or inner dots", name))
		}
	}
	if o.Port > 65535 {
		errs = append(errs, fmt.Errorf("port %d is above 65535", o.Port))
	}
	if o.tuning.Permission&^(config.PermRead|config.PermWrite) != 0 {
		errs = append(errs, fmt.Errorf("permission %d: want 2, 4 or 6", o.tuning.Permission))
	}
	if o.MultiDispatch && o.Store.ConsumerOffsetsFile != config.LMQOffsetsFile {
		errs = append(errs, errors.New("enableMultiDispatch needs enableLmq=true (Store.ConsumerOffsetsFile), because only light queues take further units"))
	}
	if o.verifyCRC && !o.Store.RecordCRC {
		errs = append(errs, errors.New("forceVerifyPropCRC needs enabledAppendPropCRC=true, which writes and verifies the checksums"))
	}
	for _, addr := range o.NameServers {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			errs = append(errs, fmt.Errorf("name server (namesrvAddr, NAMESRV_ADDR): %w", err))
		}
	}
	errs = append(errs,
		remedy.NotNegative("ID", o.ID),
		remedy.NotNegative("DefaultTopicQueues", o.DefaultTopicQueues),
		remedy.NotNegative("MaxPullBytes", o.MaxPullBytes),
		remedy.NotNegative("MaxConns", o.MaxConns),
	)
	return errs
}

// nameServerClient returns the options for connections to name servers.
func (o *Options) nameServerClient() remoting.ClientOptions {
	return remoting.ClientOptions{Dial: o.Dial, TLS: o.NameServerTLS, Logger: o.Logger}
}
