package core

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/admission"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/peers"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replicated"
)

// Settings are the options of a broker that the core applies. The fields of the same names in broker.Options describe them.
type Settings struct {
	Cluster, Name, Region, AdvertisedIP string
	ID                                  int64
	Permission                          int32

	DefaultTopicQueues            int32
	MaxTopics, MaxGroups          int
	NoAutoTopics, NoAutoGroups    bool
	NoClusterTopic, NoBrokerTopic bool
	NoCompaction                  bool
	TraceTopic, NoTrace           bool
	TraceTopicName                string

	DefaultMode             config.RequestMode
	NoBalancing, PopFromEnd bool
	Priority                jobs.Priority // each group has its own Factor

	SyncMaster, RejectTransactions bool
	NoTimers, NoRecall             bool
	RecallNeedsWrite               bool
	StoreReplies                   bool
	MaxTimerDelay, Stalled         time.Duration
	MaxGRPCDelay                   time.Duration // 0: see GRPCDelay
	MaxMessageSize                 int32         // of the store; 0: the dialect's
	ClientTimeout                  time.Duration
	MaxSends                       int64

	Light Light

	NoLongPolling, NoNotify    bool
	NoPropertyFilter           bool
	ShortPolling, LockTimeout  time.Duration
	CountInMemory, CountOnDisk int // for memory, 0 means the default of PullLimits
	BytesInMemory, BytesOnDisk int
	MemoryRatio                int
	Memory, MaxHeld            int64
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
	QueuesOf(ctx context.Context, topic string) (queues []meta.BrokerQueue, alone bool, err error)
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

// Member is a [replicated.Member]. As interfaces, Member and Term spare each importer from compiling raft's generic types again.
type Member interface {
	Table(file string) []byte
	Status() replicated.Status
}

// Term is a [replicated.Term].
type Term interface {
	Number() uint64
	Verify() error
	AwaitOffsets() error
}
