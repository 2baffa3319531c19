package broker

import (
	"cmp"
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
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/network"
)

// DefaultPort is the default for Options.Port.
const DefaultPort = 10911

// Options configure a [Broker]. Dir is required. For all other fields, the zero value means the default.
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
	// 0.0.0.0. Java: brokerIP1. AdvertisedHA and HAPort are the address registered for slaves. Default AdvertisedIP and
	// Port+1. Java: brokerIP2, haListenPort.
	AdvertisedIP, AdvertisedHA string
	HAPort                     int
	knownIP                    netip.Addr // what AdvertisedIP resolved to when a member started
	// HA makes Start listen on HAPort, where slaves and live copies read the whole log. If the port is taken, Start logs
	// a warning and continues. With ACL, Hooks.Before or enforced TLS, it opens only if HAProtection or HAAllowed is set.
	// Setting: haEnable, which defaults to true if brokerRole or haListenPort is set.
	HA   bool
	noHA bool // haEnable=false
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
	// GRPCMaxPending limits the bytes of unfinished gRPC calls. Above it, the connection that holds the most is closed.
	// Default 256 MiB. Setting: grpcMaxPendingBytes.
	GRPCMaxPending int64
	// GRPCSignatureLifetime limits how far the date of a gRPC signature may be from the present time in one of
	// GRPCSignatureZones. Default: no limit, and any zone. Settings: grpcSignatureLifetimeSeconds, grpcSignatureZones.
	GRPCSignatureLifetime time.Duration
	GRPCSignatureZones    []*time.Location
	grpcPort              *grpcPort // opened by Start or StartMember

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
	noCompaction bool // enableCompaction=false
	tieredPlugIn bool // messageStorePlugIn asks for uploads
	// Store holds the store's options. The broker sets Queued, Tables, StoreHost and the unset fields of Checks.
	// With LockWait, a broker opens its ports only after the old one has closed the store. A member refuses LockWait.
	Store rocketstore.Options

	// SyncMaster answers sends that wait for replication with SLAVE_NOT_AVAILABLE instead of SEND_OK, because this broker
	// never waits for a slave. Java: brokerRole=SYNC_MASTER.
	SyncMaster bool

	// Permission is 4 (read), 2 (write) or 6 (both, the default). Java: brokerPermission.
	Permission int32
	// DefaultTopicQueues limits the queues of an automatically created topic. Default 8. Java: defaultTopicQueueNums.
	DefaultTopicQueues int32
	// NoAutoTopics and NoAutoGroups turn off automatic creation. Java: autoCreateTopicEnable,
	// autoCreateSubscriptionGroup.
	NoAutoTopics, NoAutoGroups bool
	// MaxTopics and MaxGroups say at how many topics and consumer groups clients can create no more. Administrators still can,
	// and each group gets its retry and dead-letter topics. Default 10 000 each. Settings: maxTopics, maxConsumerGroups.
	//
	// Above these limits, and those of sends, pulls and connections, each other account or address has a small reserve.
	// docs/operate/access.md lists the reserves.
	MaxTopics, MaxGroups int
	// NoClusterTopic and NoBrokerTopic disable the topics named after the cluster and the broker. Java:
	// clusterTopicEnable, brokerTopicEnable.
	NoClusterTopic, NoBrokerTopic bool
	// TraceTopic creates the topic TraceTopicName, default RMQ_SYS_TRACE_TOPIC. Java: traceTopicEnable,
	// msgTraceTopicName.
	TraceTopic     bool
	TraceTopicName string
	// NoTrace and Region are reported to producers. Default region DefaultRegion. Java: traceOn, regionId.
	NoTrace bool
	Region  string
	// NoTransactionChecks turns off transaction checks; [Broker.SetTransactionChecks] changes this at run time.
	// Store.Checks configures the checks. Java: checkTransactionMessageEnable.
	NoTransactionChecks bool
	// RejectTransactions refuses prepared messages. Java: rejectTransactionMessage.
	RejectTransactions bool
	// MultiDispatch lets clients send to light queues and lite topics. It needs config.LMQOffsetsFile as Store.ConsumerOffsetsFile,
	// which lets them read those queues. Java: enableMultiDispatch, enableLmq.
	MultiDispatch bool
	// NoTimers refuses messages with a delivery time; those that wait are still delivered. NoRecall refuses their recall.
	// Java: timerWheelEnable, recallMessageEnable.
	NoTimers, NoRecall bool
	// MaxTimerDelay limits how far ahead a delivery time may be. Default: the store's limit of ten years. Java:
	// timerMaxDelaySec.
	MaxTimerDelay time.Duration

	// RegisterEvery is the time between two registrations, RegisterTimeout how long one may take. Default 30 s and 6 s. Java:
	// registerNameServerPeriod, registerBrokerTimeoutMills.
	RegisterEvery, RegisterTimeout time.Duration
	// CompressRegistration compresses the topic list sent to name servers. Java: compressedRegister.
	CompressRegistration bool
	// SaveOffsetsEvery is how often the consumers' progress is written, first after 10 s. Default 5 s. Java:
	// flushConsumerOffsetInterval.
	SaveOffsetsEvery time.Duration

	// NoPropertyFilter refuses SQL92 filters. Java: enablePropertyFilter, which is off by default there.
	NoPropertyFilter bool
	// NoLongPolling limits the wait of an empty pull to ShortPolling, default 1 s. Java: longPollingEnable,
	// shortPollingTimeMills.
	NoLongPolling bool
	ShortPolling  time.Duration
	// NoNotify turns off the notices that a consumer group has changed. Java: notifyConsumerIdsChangedEnable.
	NoNotify bool
	// Limits of one pull. The newest part of the log, up to MemoryRatio percent of Memory, counts as in memory. Default
	// 32 messages and 256 KiB from memory, 8 and 64 KiB from disk; 40 percent of the machine's memory. For our own consumers,
	// the defaults from memory are 1024 and 1 MiB. A limit that is set holds for all. Java:
	// maxTransfer{Count,Bytes}OnMessageIn{Memory,Disk}, accessMessageInMemoryMaxRatio.
	CountInMemory, CountOnDisk int
	BytesInMemory, BytesOnDisk int
	MemoryRatio                int
	Memory                     int64

	// SendWorkers limits the sends that run at once; further sends wait, up to MaxSends in total. Default: no limit,
	// because a send that waits for the disk holds no thread. Java: sendMessageThreadPoolNums.
	SendWorkers int
	// MaxSends limits the sends in progress; those that arrive in one read count as one. MaxHeld limits the waiting pulls; a
	// pull with more than 64 tags counts as several. MaxPullBytes limits the memory of unsent responses. Requests above
	// a limit get SYSTEM_BUSY. Default 10 000, 100 000, 256 MiB. Java: sendThreadPoolQueueCapacity.
	MaxSends, MaxHeld int64
	MaxPullBytes      int64
	// Stalled is how long the running sends may make no progress before new sends get SYSTEM_BUSY. Default 1 s. Java:
	// osPageCacheBusyTimeOutMills.
	Stalled time.Duration
	// ClientTimeout is how long a client may send no heartbeat. ScanEvery is the interval between checks. Default 120 s
	// and 10 s.
	ClientTimeout, ScanEvery time.Duration
	// LockTimeout is how long a queue stays locked without a renewal. Default 60 s.
	LockTimeout time.Duration

	// Idle closes a connection without traffic. Default 120 s. Java: serverChannelMaxIdleTimeSeconds.
	Idle time.Duration
	// MaxConns limits the connections, MaxFrame a frame in bytes. Default 10 000 and 16 MiB. Java:
	// com.rocketmq.remoting.frameMaxLength.
	MaxConns, MaxFrame int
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
	// Client replaces the connections to name servers in the tests of this module. Other programs cannot make its value, and leave
	// it nil for TCP. For encryption, set [Options].NameServerTLS.
	Client *remoting.ClientOptions
	// Logger receives the broker's events, never a line per message. Default: only errors, to [slog.Default].
	Logger *slog.Logger

	// Only SetProperties sets the rest.
	bindSetting        string // bindAddress
	home, aclBelowHome string // the default of ACLFile
	useTLS             bool   // NameServerTLS defaults to clientFiles
	clientFiles        remoting.CertificateFiles
	verifyCRC          bool
	lightQuota         bool // enableLmqQuota
	maxLight           int  // maxLmqConsumeQueueNum
	keepNamed          bool // keepUnconsumed is set
	defaultMode        config.RequestMode
	popFromEnd         bool
	priority           jobs.Priority
	noBalancing        bool
	recallNeedsWrite   bool
	storeReplies       bool
	maxGRPCDelay       time.Duration
	disk               diskSettings
	logSize, queueSize spellings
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
	if o != nil {
		d = *o
	}
	d.fillIdentity()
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
		d.AdvertisedHA = cmp.Or(d.AdvertisedHA, d.AdvertisedIP)
	}
	return d, errs
}

func (o *Options) fillIdentity() {
	o.Cluster = cmp.Or(o.Cluster, "DefaultCluster")
	if o.Name == "" {
		o.Name, _ = os.Hostname() // check refuses an empty name
	}
	o.BindAddress = cmp.Or(o.BindAddress, "127.0.0.1")
	if o.Port = cmp.Or(o.Port, DefaultPort); o.Port > 0 {
		o.HAPort = cmp.Or(o.HAPort, o.Port+1)
	}
	if o.GRPC != nil {
		o.GRPCPort = cmp.Or(o.GRPCPort, DefaultGRPCPort)
	}
	o.Permission = cmp.Or(o.Permission, config.PermRead|config.PermWrite)
	o.DefaultTopicQueues = cmp.Or(o.DefaultTopicQueues, 8)
	o.TraceTopicName = cmp.Or(o.TraceTopicName, names.TraceTopic)
	o.Region = cmp.Or(o.Region, "DefaultRegion")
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
	for _, v := range []struct {
		field   *time.Duration
		regular time.Duration
	}{
		{&o.RegisterEvery, 30 * time.Second},
		{&o.RegisterTimeout, 6 * time.Second},
		{&o.SaveOffsetsEvery, 5 * time.Second},
		{&o.ShortPolling, time.Second},
		{&o.Stalled, time.Second},
		{&o.ClientTimeout, 120 * time.Second},
		{&o.ScanEvery, 10 * time.Second},
		{&o.LockTimeout, time.Minute},
		{&o.MaxTimerDelay, time.Duration(timer.MaxDelay) * time.Millisecond},
		{&o.Idle, 120 * time.Second},
		{&o.Store.SyncTimeout, 5 * time.Second},
	} {
		*v.field = cmp.Or(*v.field, v.regular)
	}
}

func (o *Options) fillLimits() {
	o.CountOnDisk, o.BytesOnDisk = cmp.Or(o.CountOnDisk, 8), cmp.Or(o.BytesOnDisk, 64<<10)
	o.MemoryRatio = cmp.Or(o.MemoryRatio, 40)
	o.MaxSends, o.MaxHeld = cmp.Or(o.MaxSends, 10_000), cmp.Or(o.MaxHeld, 100_000)
	o.maxLight = cmp.Or(o.maxLight, defaultMaxLight)
	o.MaxTopics, o.MaxGroups = cmp.Or(o.MaxTopics, meta.DefaultQuota), cmp.Or(o.MaxGroups, meta.DefaultQuota)
	o.GRPCMaxPending = cmp.Or(o.GRPCMaxPending, plug.DefaultMaxPending)
	o.MaxPullBytes = cmp.Or(o.MaxPullBytes, 256<<20)
	o.MaxConns, o.MaxFrame = cmp.Or(o.MaxConns, 10_000), cmp.Or(o.MaxFrame, remoting.MaxFrame)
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
	if o.Permission&^(config.PermRead|config.PermWrite) != 0 {
		errs = append(errs, fmt.Errorf("permission %d: want 2, 4 or 6", o.Permission))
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
	for _, v := range []struct {
		name  string
		value int64
	}{
		{"ID", o.ID},
		{"DefaultTopicQueues", int64(o.DefaultTopicQueues)},
		{"RegisterEvery", int64(o.RegisterEvery)},
		{"RegisterTimeout", int64(o.RegisterTimeout)},
		{"SaveOffsetsEvery", int64(o.SaveOffsetsEvery)},
		{"ShortPolling", int64(o.ShortPolling)},
		{"CountInMemory", int64(min(o.CountInMemory, o.CountOnDisk, o.BytesInMemory, o.BytesOnDisk))},
		{"MemoryRatio", int64(o.MemoryRatio)},
		{"SendWorkers", int64(o.SendWorkers)},
		{"MaxSends", min(o.MaxSends, o.MaxHeld, o.MaxPullBytes)},
		{"ClientTimeout", int64(min(o.ClientTimeout, o.ScanEvery))},
		{"MaxTopics", int64(o.MaxTopics)},
		{"MaxGroups", int64(o.MaxGroups)},
		{"GRPCMaxPending", o.GRPCMaxPending},
		{"GRPCSignatureLifetime", int64(o.GRPCSignatureLifetime)},
		{"Stalled", int64(o.Stalled)},
		{"LockTimeout", int64(o.LockTimeout)},
		{"MaxConns", int64(min(o.MaxConns, o.MaxFrame))},
		{"MaxTimerDelay", int64(o.MaxTimerDelay)},
		{"Idle", int64(o.Idle)},
	} {
		if v.value < 0 {
			errs = append(errs, fmt.Errorf("%s %d is negative", v.name, v.value))
		}
	}
	return errs
}

// nameServerClient returns the options for connections to name servers.
func (o *Options) nameServerClient() remoting.ClientOptions {
	c := *cmp.Or(o.Client, &remoting.ClientOptions{})
	c.TLS, c.Logger, c.OnClose = cmp.Or(o.NameServerTLS, c.TLS), o.Logger, nil
	return c
}
