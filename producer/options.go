package producer

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/trace"
)

// ClientOptions say how a client connects.
type ClientOptions = network.ClientOptions

// Credentials are the account in [ClientOptions].
type Credentials = network.Credentials

// Queue names one queue of a topic on one broker.
type Queue = network.Queue

// Compression selects the algorithm that compresses bodies.
type Compression int

// ZLIB is the default. LZ4 and ZSTD need consumers of RocketMQ 4.9.4 or later.
const (
	ZLIB Compression = iota
	LZ4
	ZSTD
)

// Options configure a [Producer]. Group and one of NameServers, ClientOptions or Client are required. Other zero fields
// select their defaults.
type Options struct {
	// Group is the producer group. Java: producerGroup.
	Group string
	// NameServers lists the host:port of each name server. It overrides ClientOptions.NameServers.
	NameServers []string
	// ClientOptions configure the producer's own client instance.
	ClientOptions ClientOptions
	// Client is a shared instance. If it is set, ClientOptions and NameServers are ignored.
	Client *Client

	// SendTimeout is the time budget of one send with all its tries. Default 3 s. Java: sendMsgTimeout.
	SendTimeout time.Duration
	// TryTimeout limits one try. Default: half of the remaining budget while an untried broker exists, otherwise all of it.
	// Java 5.x: sendMsgMaxTimeoutPerRequest.
	TryTimeout time.Duration
	// Retries and AsyncRetries limit the retries of synchronous and asynchronous sends. Negative values disable retries.
	// Default 2 each. Java: retryTimesWhenSendFailed, retryTimesWhenSendAsyncFailed.
	Retries, AsyncRetries int
	// RetryCodes lists the response codes after which a synchronous send is retried.
	// Default: TOPIC_NOT_EXIST (17), SERVICE_NOT_AVAILABLE (14),
	// SYSTEM_ERROR (1), NO_PERMISSION (16), NO_BUYER_ID (204) and NOT_IN_CURRENT_UNIT (205). Dialect 5.3 adds
	// SYSTEM_BUSY (2) and GO_AWAY (1500).
	RetryCodes []int32
	// RetryNotStored also retries a synchronous send after [ErrUnconfirmed], which stores the message again.
	// Java: retryAnotherBrokerWhenNotStoreOK.
	RetryNotStored bool
	// RetrySameQueue retries sends to a chosen queue, on the same queue. By default they are tried once.
	RetrySameQueue bool
	// AvoidSlow temporarily skips brokers that responded slowly or not at all. Java: sendLatencyFaultEnable.
	AvoidSlow bool

	// MaxMessageSize limits a body or a whole batch, in bytes. Default 4 MiB, or 128 KiB in dialect 3.1. Java:
	// maxMessageSize.
	MaxMessageSize int
	// CompressFrom is the smallest body size to compress, in bytes. A negative value disables compression. Default 4096;
	// 8192 saves CPU under high load. Java: compressMsgBodyOverHowmuch.
	CompressFrom int
	// CompressLevel is zlib's level, 1 to 9. Default 5; -1 is level 0. Java: rocketmq.message.compressLevel.
	CompressLevel int
	// Compression is the algorithm. Default ZLIB. Java: compressType.
	Compression Compression
	// KeepLarger sends a body uncompressed if compression does not shrink it. The Java client always compresses.
	KeepLarger bool

	// MaxPending and MaxPendingBytes limit the count and body size of unfinished asynchronous sends. Default 65,535 (128 in
	// dialect 3.1) and 256 MiB. At the limit, Async waits up to PendingWait and then returns [ErrTooManyRequests].
	MaxPending      int
	MaxPendingBytes int64
	PendingWait     time.Duration
	// CallbackWorkers is how many callbacks run at once. Default: the number of processors. Java: clientCallbackExecutorThreads.
	CallbackWorkers int

	// NoGathering gives each send a request of its own. By default, sends that wait for the same queue travel as one batch.
	NoGathering bool

	// DefaultTopic marks the brokers that may create unknown topics. DefaultTopicQueues is the number of queues in a new
	// topic. A broker grants at most its own defaultTopicQueueNums, 8 by default, and logs a warning if that is less.
	// Default TBW102 and 4. Java: createTopicKey, defaultTopicQueueNums.
	DefaultTopic       string
	DefaultTopicQueues int32

	// KeepBorn preserves a non-zero BornTimestamp, for example in imported messages. By default the send time is used.
	KeepBorn bool

	// Listener runs the local transactions of [Producer.SendInTransaction] and answers the broker's checks.
	Listener TransactionListener
	// CheckWorkers and CheckQueue limit the running and waiting transaction checks. Further checks are dropped, and the
	// broker repeats them. Default 1 and 2000. Java: checkThreadPoolMinSize, checkRequestHoldMax.
	CheckWorkers, CheckQueue int

	// Hooks are called in order for every send. Java: SendMessageHook.
	Hooks []SendHook
	// Trace sends a record of each send to the trace topic. Java: enableMsgTrace.
	Trace bool
	// TraceTopic receives the trace records. Topics with this prefix are not traced. Default RMQ_SYS_TRACE_TOPIC. Java:
	// customizedTraceTopic.
	TraceTopic string
	// TraceErrors also traces failed sends.
	TraceErrors bool
	// Dispatcher receives the trace records instead of the trace topic.
	Dispatcher trace.Dispatcher

	// Dialect selects the RocketMQ version whose client defaults apply. Default 4.9. A 3.1 broker ignores newer request
	// formats, so the first send to a broker waits for a heartbeat that reveals its version. Dialect 3.1 always uses the old
	// format and skips that wait.
	Dialect *dialect.Dialect
	// Logger receives errors and, at debug level, each send's result. Default: only errors, to [slog.Default].
	Logger *slog.Logger
}

func (o *Options) withDefaults() (Options, error) {
	d := *cmp.Or(o, &Options{})
	d.Dialect = cmp.Or(d.Dialect, dialect.V49())
	err := errors.Join(client.CheckGroup(d.Group, "DEFAULT_PRODUCER"), d.checkValues())
	d.Retries = max(cmp.Or(d.Retries, 2), 0)
	d.AsyncRetries = max(cmp.Or(d.AsyncRetries, d.Dialect.ClientAsyncRetries), 0)
	if d.RetryCodes = slices.Clone(d.RetryCodes); d.RetryCodes == nil {
		d.RetryCodes = []int32{
			remoting.TopicNotExist, remoting.ServiceNotAvailable, remoting.SystemError, remoting.NoPermission, remoting.NoBuyerID,
			remoting.NotInCurrentUnit,
		}
		if d.Dialect.ClientRetriesBusy {
			d.RetryCodes = append(d.RetryCodes, remoting.SystemBusy, remoting.GoAway)
		}
	}
	d.CompressFrom = cmp.Or(d.CompressFrom, 4096)
	d.CompressLevel = cmp.Or(d.CompressLevel, 5)
	d.DefaultTopic = cmp.Or(d.DefaultTopic, names.AutoCreateTopic)
	d.TraceTopic = cmp.Or(strings.TrimSpace(d.TraceTopic), trace.Topic)
	d.Hooks = slices.Clone(d.Hooks)
	d.Logger = badnews.Or(d.Logger)
	if d.NameServers != nil {
		d.ClientOptions.NameServers = d.NameServers
	}
	d.ClientOptions.MaxAsync = cmp.Or(d.ClientOptions.MaxAsync, d.Dialect.ClientMaxAsync)
	d.ClientOptions.MaxOneway = cmp.Or(d.ClientOptions.MaxOneway, d.Dialect.ClientMaxOneway)
	if err != nil {
		return d, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return d, nil
}

// checkValues rejects invalid values, and fills in the limits that are not set.
func (o *Options) checkValues() error {
	errs := []error{
		remedy.Default("SendTimeout", &o.SendTimeout, 3*time.Second),
		remedy.NotNegative("TryTimeout", o.TryTimeout),
		remedy.Default("MaxMessageSize", &o.MaxMessageSize, o.Dialect.ClientMaxBody),
		remedy.Default("MaxPending", &o.MaxPending, o.Dialect.ClientMaxAsync),
		remedy.Default("MaxPendingBytes", &o.MaxPendingBytes, 256<<20),
		remedy.NotNegative("PendingWait", o.PendingWait),
		remedy.Default("CallbackWorkers", &o.CallbackWorkers, runtime.NumCPU()),
		remedy.Default("DefaultTopicQueues", &o.DefaultTopicQueues, 4),
		remedy.Default("CheckWorkers", &o.CheckWorkers, 1),
		remedy.Default("CheckQueue", &o.CheckQueue, 2000),
	}
	if o.CompressLevel < -1 || o.CompressLevel > 9 {
		errs = append(errs, remedy.Errorf("%v %d must be between -1 and 9", remedy.Option("CompressLevel"), o.CompressLevel))
	}
	if o.Compression < ZLIB || o.Compression > ZSTD {
		errs = append(errs, fmt.Errorf("unknown Compression %d", o.Compression))
	}
	if slices.Contains(o.Hooks, nil) {
		errs = append(errs, errors.New("a hook is nil"))
	}
	if topic := strings.TrimSpace(o.TraceTopic); topic != "" && !message.ValidTopic(topic) {
		errs = append(errs, fmt.Errorf("TraceTopic %q is not a valid topic name", o.TraceTopic))
	}
	return errors.Join(errs...)
}
