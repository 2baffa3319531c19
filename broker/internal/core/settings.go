package core

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/peers"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// Settings are the options of a broker that the core applies. The table of settings in package broker has their names.
type Settings struct {
	// The fields of the same names in broker.Options describe these.
	Cluster, Name, AdvertisedIP                        string
	ID, Memory                                         int64
	DefaultTopicQueues                                 int32
	NoAutoTopics, NoAutoGroups, TraceTopic, SyncMaster bool

	Permission int32 // 4 (read), 2 (write) or 6 (both)
	// MaxTopics and MaxGroups say at how many topics and consumer groups clients can create no more. Administrators still can,
	// and each group gets its retry and dead-letter topics. Above these limits, and those of sends and pulls, each other
	// account or address has a small reserve.
	MaxTopics, MaxGroups          int
	NoClusterTopic, NoBrokerTopic bool // disable the topics named after the cluster and the broker
	NoCompaction                  bool
	ReserveTime                   bool // the attribute reserve.time removes messages
	NoTrace                       bool // reported to producers, as is Region
	TraceTopicName, Region        string

	DefaultMode             config.RequestMode
	NoBalancing, PopFromEnd bool
	Priority                jobs.Priority // each group has its own Factor

	RejectTransactions         bool // refuses prepared messages
	NoTimers                   bool // refuses messages with a delivery time; those that wait are still delivered
	NoRecall, RecallNeedsWrite bool
	StoreReplies               bool
	MaxTimerDelay              time.Duration // how far ahead a delivery time may be
	MaxGRPCDelay               time.Duration // 0: see GRPCDelay
	Stalled                    time.Duration // how long the running sends may make no progress before new sends get SYSTEM_BUSY
	MaxMessageSize             int32         // of the store; 0: the dialect's
	ClientTimeout              time.Duration // how long a client may send no heartbeat
	MaxSends                   int64         // in progress; those that arrive in one read count as one

	Light Light

	NoLongPolling    bool // limits the wait of an empty pull to ShortPolling
	NoNotify         bool // turns off the notices that a consumer group has changed
	NoPropertyFilter bool // refuses SQL92 filters
	ShortPolling     time.Duration
	LockTimeout      time.Duration // how long a queue stays locked without a renewal
	// Limits of one pull. The newest part of the log, up to MemoryRatio percent of Memory, counts as in memory. There, 0 means
	// the default of PullLimits.
	CountInMemory, CountOnDisk int
	BytesInMemory, BytesOnDisk int
	MemoryRatio                int
	MaxHeld                    int64 // waiting pulls; a pull with more than 64 tags counts as several
}

// PullLimits returns the most messages and bytes of one answer. Clients rely on RocketMQ's defaults, unless they ask for large pulls.
func (s *Settings) PullLimits(large bool) (count, bytes int) {
	count, bytes = 32, 256<<10
	if large {
		count, bytes = 1024, 1<<20
	}
	return cmp.Or(s.CountInMemory, count), cmp.Or(s.BytesInMemory, bytes)
}

// GRPCDelay returns how far ahead a gRPC client may set a delivery time. Without either setting, it is the one day of RocketMQ's proxy.
func (s *Settings) GRPCDelay() time.Duration {
	if s.MaxGRPCDelay == 0 && s.MaxTimerDelay.Milliseconds() == timer.MaxDelay {
		return 24 * time.Hour
	}
	return min(cmp.Or(s.MaxGRPCDelay, s.MaxTimerDelay), s.MaxTimerDelay)
}

// Host is the broker around the core.
type Host interface {
	// TopicsChanged tells the name servers, and waits a moment until they know.
	TopicsChanged()
	// QueuesOf returns a topic's readable queues in the whole cluster. Without name servers, alone is true.
	QueuesOf(ctx context.Context, topic string) (queues []network.Queue, alone bool, err error)
	// Reconfigure applies and saves the text of some properties, all or none. It returns the new settings, and the part
	// of the text that may have changed them.
	Reconfigure(ctx context.Context, properties string) (_ *Settings, applied string, _ error)
}

// Config holds the parts from which a core is made.
type Config struct {
	Settings  *Settings
	Host      Host
	Address   message.Host // for records and message ids
	Admission *admission.Sends
	Logger    *slog.Logger

	// The rest may be nil.
	ACL    *acl.File
	Hook   Hook
	Pulled func(group, topic string, queueID int32, messages int)
	Now    func() int64 // the store's clock
	Peers  *peers.Link
}

// Storage is the open store, and the broker's role for it.
type Storage struct {
	Store  *rocketstore.Store
	Member Member          // nil unless the store belongs to a member of a group
	Term   Term            // nil unless that member leads
	Tiered map[string]bool // the topics in tiered storage
}

// Member is a [consensus.Member]. As interfaces, Member and Term spare each importer from compiling raft's generic types again.
type Member interface {
	Table(file string) []byte
	Status() consensus.Status
}

// Term is a [consensus.Term].
type Term interface {
	Number() uint64
	Verify() error
	AwaitOffsets() error
}
