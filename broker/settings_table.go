package broker

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/network"
)

type setting = properties.Setting[Options]

const (
	maxInt32 = math.MaxInt32
	maxInt64 = math.MaxInt64
)

// supportedSettings returns the one table of the settings that a broker applies, under RocketMQ's names where it has one.
// It serves files, flags, getBrokerConfig and updateBrokerConfig. A live setting must reach forCore or changeStore.
func supportedSettings() []setting {
	encryption := remoting.TLSProperties(func(o *Options) *network.TLS { return &o.TLS })
	return slices.Concat(identitySettings(), encryption, serviceSettings(), assignmentSettings(), timerSettings(), storeSettings(), memberSettings(), grpcSettings(), tieredSettings(), homeSettings())
}

// memberSettings returns the settings of replication.
func memberSettings() []setting {
	return []setting{
		properties.Private(addresses("memberPeers", ",", func(o *Options) *[]string { return &o.Peers })),
		properties.Private(properties.Text("haSecretFile", func(o *Options) *string { return &o.HAProtection.SecretFile })),
		properties.Private(properties.Text("haTLSDir", func(o *Options) *string { return &o.HAProtection.TLSDir })),
		properties.Private(properties.Text("memberSelf", func(o *Options) *string { return &o.Self })),
		properties.Private(properties.Time("memberElectionTimeoutMillis", time.Millisecond, func(o *Options) *time.Duration { return &o.ElectionTimeout })),
	}
}

// homeSettings returns the settings from which RocketMQ derives its default paths.
func homeSettings() []setting {
	unprinted := func(name string, set func(*Options, string)) setting {
		return setting{Name: name, Set: func(o *Options, v string) error {
			if v != "" {
				set(o, v)
			}
			return nil
		}}
	}
	return []setting{
		unprinted("rocketmqHome", func(o *Options, v string) { o.home = v }),
		unprinted("rocketmq.acl.plain.file", func(o *Options, v string) { o.aclBelowHome = v }),
		unprinted("user.home", func(o *Options, v string) { o.Dir = cmp.Or(o.Dir, filepath.Join(v, "store")) }),
	}
}

func identitySettings() []setting {
	text := properties.Text[Options]
	return []setting{
		text("brokerClusterName", func(o *Options) *string { return &o.Cluster }),
		text("brokerName", func(o *Options) *string { return &o.Name }),
		properties.Number("brokerId", 0, maxInt64, func(o *Options) *int64 { return &o.ID }),
		asksForHA(either("brokerRole", [2]string{"ASYNC_MASTER", "SYNC_MASTER"}, false, true,
			`; instead of a slave, use --peers for failover or "storectl follow" for a copy`, func(o *Options) *bool { return &o.SyncMaster })),
		text("brokerIP1", func(o *Options) *string { return &o.AdvertisedIP }),
		text("brokerIP2", func(o *Options) *string { return &o.advertisedHA }),
		then(text("bindAddress", func(o *Options) *string { return &o.BindAddress }), func(o *Options) { o.bindSetting = o.BindAddress }),
		properties.Port("listenPort", func(o *Options) *int { return &o.Port }),
		properties.Bool("vipChannelEnable", false, func(o *Options) *bool { return &o.VIP }),
		decision("haEnable", func(o *Options) *bool { return &o.HA }, func(o *Options) *bool { return &o.noHA }),
		list("haAllowedAddresses", ",", netip.Prefix.String, parseNetwork, func(o *Options) *[]netip.Prefix { return &o.HAAllowed }),
		asksForHA(properties.Number("haListenPort", 0, 65535, func(o *Options) *int { return &o.HAPort })),
		addresses("namesrvAddr", ";", func(o *Options) *[]string { return &o.NameServers }),
		properties.Live(properties.Number("brokerPermission", 2, 6, func(o *Options) *int32 { return &o.tuning.Permission })),
		text("regionId", func(o *Options) *string { return &o.tuning.Region }),
		aclSetting(),
		text("aclFile", func(o *Options) *string { return &o.ACLFile }),
		properties.Bool("useTLS", false, func(o *Options) *bool { return &o.useTLS }),
		text("tls.client.trustCertPath", func(o *Options) *string { return &o.clientFiles.TrustFile }),
		text("tls.client.certPath", func(o *Options) *string { return &o.clientFiles.CertFile }),
		text("tls.client.keyPath", func(o *Options) *string { return &o.clientFiles.KeyFile }),
	}
}

// decision returns a switch that remembers an explicit false, which overrides the settings that would turn it on, in any order.
func decision(name string, on, off func(*Options) *bool) setting {
	return then(properties.Bool(name, false, on), func(o *Options) { *off(o) = !*on(o) })
}

// then makes a setting call after once it has accepted a value.
func then(s setting, after func(*Options)) setting {
	set := s.Set
	s.Set = func(o *Options, v string) error {
		err := set(o, v)
		if err == nil {
			after(o)
		}
		return err
	}
	return s
}

// printedAs makes a setting print a fixed text whenever its value is unset.
func printedAs(text string, unset func(*Options) bool, s setting) setting {
	get := s.Get
	s.Get = func(o *Options) string {
		if unset(o) {
			return text
		}
		return get(o)
	}
	return s
}

// list returns a setting with several items. It prints them with a separator, and reads any that [properties.SplitList] knows.
func list[T any](name, separator string, format func(T) string, parse func(string) (T, error), field func(*Options) *[]T) setting {
	return setting{Name: name, Get: func(o *Options) string {
		var words []string
		for _, item := range *field(o) {
			words = append(words, format(item))
		}
		return strings.Join(words, separator)
	}, Set: func(o *Options, v string) error {
		var items []T
		for _, word := range properties.SplitList(v) {
			item, err := parse(word)
			if err != nil {
				return err
			}
			items = append(items, item)
		}
		*field(o) = items
		return nil
	}}
}

// addresses returns a list of texts, which [Options.check] or the member examines.
func addresses(name, separator string, field func(*Options) *[]string) setting {
	return list(name, separator, strings.Clone, func(word string) (string, error) { return word, nil }, field)
}

// either returns a setting with two words, of which the second means that the field has the value on. A refusal ends with advice.
func either[T comparable](name string, words [2]string, off, on T, advice string, field func(*Options) *T) setting {
	return setting{Name: name, Get: func(o *Options) string {
		if *field(o) == on {
			return words[1]
		}
		return words[0]
	}, Set: func(o *Options, v string) error {
		switch strings.ToUpper(v) {
		case words[0]:
			*field(o) = off
		case words[1]:
			*field(o) = on
		default:
			return fmt.Errorf("allowed: %s, %s%s", words[0], words[1], advice)
		}
		return nil
	}}
}

func serviceSettings() []setting {
	yes := func(name string, field func(*Options) *bool) setting { return properties.Bool(name, false, field) }
	unless := func(name string, field func(*Options) *bool) setting { return properties.Bool(name, true, field) }
	millis := func(name string, field func(*Options) *time.Duration) setting {
		return properties.Time(name, time.Millisecond, field)
	}
	return []setting{
		properties.Number("defaultTopicQueueNums", 1, 1<<16, func(o *Options) *int32 { return &o.DefaultTopicQueues }),
		properties.Live(unless("autoCreateTopicEnable", func(o *Options) *bool { return &o.NoAutoTopics })),
		properties.Live(unless("autoCreateSubscriptionGroup", func(o *Options) *bool { return &o.NoAutoGroups })),
		unless("clusterTopicEnable", func(o *Options) *bool { return &o.tuning.NoClusterTopic }),
		unless("brokerTopicEnable", func(o *Options) *bool { return &o.tuning.NoBrokerTopic }),
		yes("traceTopicEnable", func(o *Options) *bool { return &o.TraceTopic }),
		properties.Text("msgTraceTopicName", func(o *Options) *string { return &o.tuning.TraceTopicName }),
		unless("checkTransactionMessageEnable", func(o *Options) *bool { return &o.NoTransactionChecks }),
		properties.Live(unless("traceOn", func(o *Options) *bool { return &o.tuning.NoTrace })),
		yes("storeReplyMessageEnable", func(o *Options) *bool { return &o.tuning.StoreReplies }),
		properties.Live(yes("rejectTransactionMessage", func(o *Options) *bool { return &o.tuning.RejectTransactions })),
		millis("registerNameServerPeriod", func(o *Options) *time.Duration { return &o.registerEvery }),
		millis("registerBrokerTimeoutMills", func(o *Options) *time.Duration { return &o.registerTimeout }),
		yes("compressedRegister", func(o *Options) *bool { return &o.compressRegistration }),
		properties.Ignored[Options]("forceRegister", "true", "false"), // the broker always registers all topics
		millis("flushConsumerOffsetInterval", func(o *Options) *time.Duration { return &o.saveOffsetsEvery }),
		properties.Live(unless("enablePropertyFilter", func(o *Options) *bool { return &o.tuning.NoPropertyFilter })),
		properties.Live(unless("longPollingEnable", func(o *Options) *bool { return &o.tuning.NoLongPolling })),
		properties.Live(millis("shortPollingTimeMills", func(o *Options) *time.Duration { return &o.tuning.ShortPolling })),
		properties.Live(unless("notifyConsumerIdsChangedEnable", func(o *Options) *bool { return &o.tuning.NoNotify })),
		properties.Number("sendMessageThreadPoolNums", 0, 1<<16, func(o *Options) *int { return &o.sendWorkers }),
		properties.Live(properties.Number("sendThreadPoolQueueCapacity", 1, maxInt32, func(o *Options) *int64 { return &o.tuning.MaxSends })),
		properties.Live(millis("osPageCacheBusyTimeOutMills", func(o *Options) *time.Duration { return &o.tuning.Stalled })),
		properties.Live(properties.Number("accessMessageInMemoryMaxRatio", 1, 100, func(o *Options) *int { return &o.tuning.MemoryRatio })),
		properties.Live(properties.Number("maxTransferBytesOnMessageInMemory", 1, maxInt32, func(o *Options) *int { return &o.tuning.BytesInMemory })),
		properties.Live(properties.Number("maxTransferCountOnMessageInMemory", 1, maxInt32, func(o *Options) *int { return &o.tuning.CountInMemory })),
		properties.Live(properties.Number("maxTransferBytesOnMessageInDisk", 1, maxInt32, func(o *Options) *int { return &o.tuning.BytesOnDisk })),
		properties.Live(properties.Number("maxTransferCountOnMessageInDisk", 1, maxInt32, func(o *Options) *int { return &o.tuning.CountOnDisk })),
		millis("channelExpiredTimeout", func(o *Options) *time.Duration { return &o.tuning.ClientTimeout }),
		millis("rocketmq.broker.rebalance.lockMaxLiveTime", func(o *Options) *time.Duration { return &o.tuning.LockTimeout }),
		properties.Time("serverChannelMaxIdleTimeSeconds", time.Second, func(o *Options) *time.Duration { return &o.idle }),
		properties.Number("com.rocketmq.remoting.frameMaxLength", 1, maxInt32, func(o *Options) *int { return &o.maxFrame }),
		properties.Number("maxConnections", 1, maxInt32, func(o *Options) *int { return &o.MaxConns }),
		properties.Live(properties.Number("maxTopics", 1, maxInt32, func(o *Options) *int { return &o.tuning.MaxTopics })),
		properties.Live(properties.Number("maxConsumerGroups", 1, maxInt32, func(o *Options) *int { return &o.tuning.MaxGroups })),
		properties.Number("maxHeldPulls", 1, maxInt32, func(o *Options) *int64 { return &o.tuning.MaxHeld }),
	}
}

func storeSettings() []setting {
	own := []setting{
		then(properties.Text("storePathRootDir", func(o *Options) *string { return &o.Dir }), func(o *Options) { o.dirNamed = true }),
		directories("storePathCommitLog", func(o *Options) *[]string { return &o.Store.LogDirs }, defaultLogDir),
		directories("readOnlyCommitLogStorePaths", func(o *Options) *[]string { return &o.Store.ReadOnlyLogDirs },
			func(*Options) string { return "" }),
		lmqSetting(),
		properties.Bool("enableMultiDispatch", false, func(o *Options) *bool { return &o.MultiDispatch }),
		properties.Bool("enableLmqQuota", false, func(o *Options) *bool { return &o.tuning.Light.Limited }),
		properties.Number("maxLmqConsumeQueueNum", 1, maxInt32, func(o *Options) *int { return &o.tuning.Light.MaxQueues }),
		properties.Text("dialect", func(o *Options) *string { return &o.Store.Dialect }),
		properties.Number("maxHashSlotNum", 1, maxInt32, func(o *Options) *int32 { return &o.Store.IndexSlots }),
		properties.Number("maxIndexNum", 1, maxInt32, func(o *Options) *int32 { return &o.Store.IndexEntries }),
		properties.Bool("messageIndexEnable", true, func(o *Options) *bool { return &o.Store.NoIndex }),
		either("flushDiskType", [2]string{"ASYNC_FLUSH", "SYNC_FLUSH"}, rocketstore.SyncInterval, rocketstore.SyncGroup, "",
			func(o *Options) *rocketstore.SyncPolicy { return &o.Store.Sync }),
		properties.Time("flushIntervalCommitLog", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.FlushEvery }),
		properties.Time("syncFlushTimeout", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.SyncTimeout }),
		properties.Live(properties.Number("maxMessageSize", 1, maxInt32, func(o *Options) *int32 { return &o.Store.MaxMessageSize })),
		properties.Bool("noSeal", false, func(o *Options) *bool { return &o.Store.NoSeal }),
		properties.Bool("enabledAppendPropCRC", false, func(o *Options) *bool { return &o.Store.RecordCRC }),
		properties.Bool("forceVerifyPropCRC", false, func(o *Options) *bool { return &o.verifyCRC }),
		properties.Text("messageDelayLevel", func(o *Options) *string { return &o.Store.DelayLevels }),
		maxAgeSetting(),
		hoursSetting(),
		properties.Live(percent("diskMaxUsedSpaceRatio", func(o *Options) *float64 { return &o.Store.Retention.DiskRatio })),
		percent("diskSpaceCleanForciblyRatio", func(o *Options) *float64 { return &o.disk.force }),
		percent("diskSpaceWarningLevelRatio", func(o *Options) *float64 { return &o.disk.refuse }),
		forceSetting(),
		properties.Bool("reserveTimeEnable", false, func(o *Options) *bool { return &o.tuning.ReserveTime }),
		properties.Time("deleteCommitLogFilesInterval", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.Retention.Interval }),
		properties.Time("cleanResourceInterval", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.Retention.Every }),
		topicSetting("topicReservedTime", "TOPIC:HOURS, with -1 for no limit", parseTopicAge, func(o *Options) *string { return &o.topics.ages }),
		topicSetting("topicMaxBytes", "TOPIC:BYTES", parseTopicBytes, func(o *Options) *string { return &o.topics.sizes }),
		topicSetting("topicDropFinished", "TOPIC:true or TOPIC:false", properties.ParseSwitch, func(o *Options) *string { return &o.topics.drops }),
		keepUnconsumedSetting(),
		properties.Bool("refuseWhenFull", false, func(o *Options) *bool { return &o.Store.Retention.RefuseWhenFull }),
		properties.Bool("noKeptFiles", false, func(o *Options) *bool { return &o.Store.Retention.NoKeptFiles }),
		properties.Number("maxDisk", 1, maxInt64, func(o *Options) *int64 { return &o.Store.Retention.MaxDisk }),
		properties.Number("deleteFileBatchMax", 1, maxInt32, func(o *Options) *int { return &o.Store.Retention.FilesPerRound }),
	}
	return slices.Concat(own, transactionSettings(), compactionSettings(),
		sizeSettings("FileSizeCommitLog", 4096, func(o *Options) (*int64, *spellings) { return &o.Store.SegmentSize, &o.logSize }),
		sizeSettings("FileSizeConsumeQueue", 20, func(o *Options) (*int64, *spellings) { return &o.Store.QueueSegmentSize, &o.queueSize }))
}

func transactionSettings() []setting {
	every := properties.Time("transactionCheckInterval", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.Checks.Every })
	minAge := properties.Time("transactionTimeOut", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.Checks.MinAge })
	in31 := func(name string, s setting) setting {
		s.Name, s.YieldsTo = name, s.Name
		return s
	}
	return []setting{
		every, minAge, in31("checkTransactionMessageTimerInterval", every), in31("checkTransactionMessageAtleastInterval", minAge),
		properties.Live(properties.Number("transactionCheckMax", 1, maxInt32, func(o *Options) *int { return &o.Store.Checks.Max })),
		properties.Number("tranStateTableMapedFileSize", 24, 1<<40, func(o *Options) *int64 { return &o.Store.StateSegmentSize }),
		properties.Number("tranRedoLogMapedFileSize", 20, 1<<40, func(o *Options) *int64 { return &o.Store.RedoSegmentSize }),
	}
}

func timerSettings() []setting {
	unless := func(name string, field func(*Options) *bool) setting {
		return properties.Live(properties.Bool(name, true, field))
	}
	return []setting{
		unless("timerWheelEnable", func(o *Options) *bool { return &o.tuning.NoTimers }),
		unless("recallMessageEnable", func(o *Options) *bool { return &o.tuning.NoRecall }),
		unless("allowRecallWhenBrokerNotWriteable", func(o *Options) *bool { return &o.tuning.RecallNeedsWrite }),
		properties.Live(properties.Time("timerMaxDelaySec", time.Second, func(o *Options) *time.Duration { return &o.tuning.MaxTimerDelay })),
		properties.Live(properties.Time("maxDelayTimeMills", time.Millisecond, func(o *Options) *time.Duration { return &o.tuning.MaxGRPCDelay })),
	}
}

// assignmentSettings returns the settings for consumers that pop, or ask the broker for their queues.
func assignmentSettings() []setting {
	return []setting{
		properties.Live(either("defaultMessageRequestMode", [2]string{"PULL", "POP"}, false, true, "", func(o *Options) *bool { return &o.tuning.DefaultMode.Pop })),
		properties.Live(properties.Number("defaultPopShareQueueNum", -1, maxInt32, func(o *Options) *int32 { return &o.tuning.DefaultMode.Share })),
		properties.Live(properties.Bool("initPopOffsetByCheckMsgInMem", true, func(o *Options) *bool { return &o.tuning.PopFromEnd })),
		properties.Live(properties.Bool("priorityOrderAsc", true, func(o *Options) *bool { return &o.tuning.Priority.ZeroFirst })),
		properties.Live(properties.Number("popFromRetryProbabilityForPriority", 0, 100, func(o *Options) *int32 { return &o.tuning.Priority.RetriesFirst })),
		properties.Live(properties.Bool("serverLoadBalancerEnable", true, func(o *Options) *bool { return &o.tuning.NoBalancing })),
	}
}

func compactionSettings() []setting {
	return []setting{
		properties.Bool("enableCompaction", true, func(o *Options) *bool { return &o.tuning.NoCompaction }),
		properties.Time("compactionScheduleInternal", time.Millisecond, func(o *Options) *time.Duration { return &o.Store.Compaction.Every }),
		properties.Number("compactionMappedFileSize", 1, 1<<30, func(o *Options) *int64 { return &o.Store.Compaction.SegmentSize }),
		properties.Number("compactionCqMappedFileSize", 2*compactlog.UnitSize, 1<<28, func(o *Options) *int64 { return &o.Store.Compaction.QueueSegmentSize }),
	}
}

// defaultMaxLight is RocketMQ's default for maxLmqConsumeQueueNum.
const defaultMaxLight = 20_000

// lmqSetting returns enableLmq, which serves light queues and selects the file that holds the progress of all groups.
func lmqSetting() setting {
	return setting{Name: "enableLmq", Get: func(o *Options) string {
		return strconv.FormatBool(o.Store.ConsumerOffsetsFile == config.LMQOffsetsFile)
	}, Set: func(o *Options, v string) error {
		on, err := properties.ParseSwitch(v)
		o.Store.ConsumerOffsetsFile = config.ConsumerOffsetsFile
		if on {
			o.Store.ConsumerOffsetsFile = config.LMQOffsetsFile
		}
		return err
	}}
}

func defaultLogDir(o *Options) string {
	if o.Dir == "" {
		return ""
	}
	return filepath.Join(o.Dir, derive.CommitLogDir)
}

// directories returns a setting of comma-separated paths. unset supplies the value to print for an empty list.
func directories(name string, field func(*Options) *[]string, unset func(*Options) string) setting {
	return setting{Name: name, Get: func(o *Options) string {
		if dirs := *field(o); len(dirs) > 0 {
			return strings.Join(dirs, ",")
		}
		return unset(o)
	}, Set: func(o *Options, v string) error {
		var dirs []string
		for dir := range strings.SplitSeq(v, ",") {
			if dir = strings.TrimSpace(dir); dir != "" {
				dirs = append(dirs, filepath.Clean(dir))
			}
		}
		*field(o) = dirs
		return nil
	}}
}

// percent returns a setting for a ratio, written as 1 to 100 or, as in Java's -D options, as a fraction such as 0.85.
// The value 0 means not set.
func percent(name string, field func(*Options) *float64) setting {
	return setting{Name: name, Get: func(o *Options) string { return strconv.Itoa(int(math.Round(100 * *field(o)))) }, Set: func(o *Options, v string) error {
		n, err := strconv.Atoi(v)
		if f, fractionErr := strconv.ParseFloat(v, 64); err != nil && fractionErr == nil && f >= 0.01 && f <= 1 {
			n, err = int(math.Round(100*f)), nil
		}
		if err != nil || n < 0 || n > 100 {
			return errors.New("allowed: 0 (not set) to 100")
		}
		*field(o) = float64(n) / 100
		return nil
	}}
}

// hoursSetting returns deleteWhen, a list of hours of the day. An empty list means every hour.
func hoursSetting() setting {
	format := func(hour int) string { return fmt.Sprintf("%02d", hour) }
	hours := list("deleteWhen", ";", format, parseHour, func(o *Options) *[]int { return &o.Store.Retention.Hours })
	return properties.Live(hours)
}

func parseHour(word string) (int, error) {
	n, err := strconv.Atoi(word)
	if err != nil || n < 0 || n > 23 {
		return 0, errors.New("allowed: hours from 00 to 23, separated by ;")
	}
	return n, nil
}
