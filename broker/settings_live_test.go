package broker_test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// effect is what a value of a live setting does to a broker whose topic T has three messages.
type effect struct {
	value  string
	start  string           // other settings, separated by spaces
	occurs func(*peer) bool // false without the value
}

func refuses(req *remoting.Command) func(*peer) bool {
	return func(p *peer) bool { return p.send(req).Code != remoting.Success }
}

func pullsOne(p *peer) bool { return len(bodies(p.w.t, p.pull(pulling{topic: "T"}))) == 1 }

// deletesWithin fills a segment. The clock begins at midnight.
func deletesWithin(d time.Duration) func(*peer) bool {
	return func(p *peer) bool {
		p.puts("U", strings.Repeat("x", 40_000), strings.Repeat("x", 40_000))
		p.w.skip(d)
		start, _ := p.w.broker.Store().Bounds()
		return start > 0
	}
}

// trimsWithin lets a group finish all messages, and reports whether some go.
func trimsWithin(d time.Duration) func(*peer) bool {
	return func(p *peer) bool {
		p.w.broker.Store().SetConsumerOffset("T", "CG", 0, 3)
		p.w.skip(d)
		return len(p.w.bodiesAfter(0, "T")) < 3
	}
}

func emptyPullTakes(d time.Duration) func(*peer) bool {
	return func(p *peer) bool {
		began := time.Now() // of the bubble
		p.pull(pulling{topic: "T", offset: 3, flags: 6, wait: 20 * time.Second})
		return time.Since(began).Round(time.Second) == d
	}
}

func refusesRecall(p *peer) bool {
	return refuses(requestToRecall("T", p.putTimed("T", "x", inAMinute)))(p)
}

func refusesBesideASlowSend(p *peer) bool {
	p.w.broker.Occupy(1, 0)
	defer p.w.broker.Occupy(-1, 0)
	time.Sleep(time.Second / 2)
	return refuses(sendOf("T", "x"))(p)
}

func sendingEffects() map[string]effect {
	timed := refuses(sendOf("T", "x", "TIMER_DELAY_SEC", "60"))
	return map[string]effect{
		"autoCreateTopicEnable":             {"false", "", refuses(sendOf("New", "x"))},
		"maxTopics":                         {"1", "", refuses(sendOf("New", "x"))},
		"maxMessageSize":                    {"1000", "", refuses(sendOf("T", strings.Repeat("x", 1001)))},
		"rejectTransactionMessage":          {"true", "", refuses(sendOf("T", "x", "TRAN_MSG", "true", "PGROUP", "PG"))},
		"sendThreadPoolQueueCapacity":       {"1", "", refusesBesideASlowSend},
		"osPageCacheBusyTimeOutMills":       {"100", "", refusesBesideASlowSend},
		"timerWheelEnable":                  {"false", "", timed},
		"timerMaxDelaySec":                  {"59", "", timed},
		"recallMessageEnable":               {"false", "", refusesRecall},
		"allowRecallWhenBrokerNotWriteable": {"false", "brokerPermission=4", refusesRecall},
		"fileReservedTime":                  {"3", "", deletesWithin(4 * time.Hour)},
		"deleteWhen":                        {"02;07", "fileReservedTime=1 deleteWhen=04", deletesWithin(2 * time.Hour)},
		"diskMaxUsedSpaceRatio":             {"40", "fileReservedTime=1 deleteWhen=04", deletesWithin(2 * time.Hour)},
		"topicReservedTime":                 {"T:1", "", trimsWithin(2 * time.Hour)},
		"topicMaxBytes":                     {"T:200", "", trimsWithin(0)},
		"topicDropFinished":                 {"T:true", "", trimsWithin(0)},

		"maxDelayTimeMills": {"172800000", "", func(p *peer) bool { return p.w.broker.GRPCDelay() == 48*time.Hour }},
		"traceOn":           {"false", "", func(p *peer) bool { return p.send(sendOf("T", "x")).Fields.Get("TRACE_ON") == "false" }},
		"transactionCheckMax": {"2", "transactionCheckInterval=10000", func(p *peer) bool {
			p.beat(producerBeat("p", "PG"))
			p.prepare("open", "")
			time.Sleep(time.Minute)
			return len(p.asked()) == 2
		}},
	}
}

func consumingEffects() map[string]effect {
	const onDisk, popping = "accessMessageInMemoryMaxRatio=1", "defaultMessageRequestMode=POP"
	newGroup := refuses(pulling{topic: "T", group: "New", flags: 4}.request())
	popsSingleQueues := func(p *peer) bool {
		for _, client := range []string{"c", "d", "e", "f"} {
			p.w.peer().beat(heartbeat(client, "CG", "CLUSTERING", 1, "T", "*"))
		}
		return strings.Count(p.assigned("T", "CG"), "POP") > 1
	}
	return map[string]effect{
		"brokerPermission":                  {"2", "", refuses(pulling{topic: "T", flags: 4}.request())},
		"autoCreateSubscriptionGroup":       {"false", "", newGroup},
		"maxConsumerGroups":                 {"1", "", newGroup},
		"enablePropertyFilter":              {"false", "", refuses(pulling{topic: "T", flags: 4, sql: "a IS NULL"}.request())},
		"longPollingEnable":                 {"false", "", emptyPullTakes(time.Second)},
		"shortPollingTimeMills":             {"3000", "longPollingEnable=false", emptyPullTakes(3 * time.Second)},
		"accessMessageInMemoryMaxRatio":     {"1", "maxTransferCountOnMessageInDisk=1", pullsOne},
		"maxTransferBytesOnMessageInMemory": {"1", "", pullsOne},
		"maxTransferCountOnMessageInMemory": {"1", "", pullsOne},
		"maxTransferBytesOnMessageInDisk":   {"1", onDisk, pullsOne},
		"maxTransferCountOnMessageInDisk":   {"1", onDisk, pullsOne},
		"defaultPopShareQueueNum":           {"1", popping, popsSingleQueues},
		"serverLoadBalancerEnable":          {"false", popping, popsSingleQueues},

		"initPopOffsetByCheckMsgInMem": {"false", "", func(p *peer) bool { return len(p.pop("initMode=1", "consumerGroup=New")) == 1 }},
		"priorityOrderAsc":             {"false", "", func(p *peer) bool { return p.urgent("0", "1").popBodies() == "0 1" }},
		"popFromRetryProbabilityForPriority": {"100", "", func(p *peer) bool {
			p.urgent("0").popBodies()
			time.Sleep(11 * time.Second)
			return p.urgent("1").popBodies() == "0 1"
		}},
		"defaultMessageRequestMode": {"POP", "", func(p *peer) bool {
			p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
			return strings.Contains(p.assigned("T", "CG"), "POP")
		}},
		"notifyConsumerIdsChangedEnable": {"false", "", func(p *peer) bool {
			p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
			p.w.peer().beat(heartbeat("d", "CG", "CLUSTERING", 1, "T", "*"))
			return len(p.told()) == 0
		}},
	}
}

// inAgingWorld is inWorld with small segments, a disk that is half full, and a clock for skip.
func inAgingWorld(t *testing.T, dialect, settings string, f func(p *peer)) {
	t.Helper()
	o, ahead := withSettings(t, small(dialect), settings), new(atomic.Int64)
	o.Memory, o.Store.SegmentSize, o.Store.Retention.Location = 10_000, 1<<16, time.UTC
	o.Store.Now = func() int64 { return time.Now().UnixMilli() + ahead.Load() }
	o.Store.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: 50, Total: 100}, nil }
	inWorld(t, o, func(_ *testing.T, w *world) {
		w.ahead = ahead
		f(w.peer())
	})
}

// skip sets the store's clock ahead, and waits for a round of retention.
func (w *world) skip(d time.Duration) {
	w.ahead.Add(d.Milliseconds())
	time.Sleep(75 * time.Second)
}

func (p *peer) set(text string) {
	p.w.t.Helper()
	p.admin(remoting.Success, remoting.UpdateBrokerConfig, text)
}

func (p *peer) shows(settings string) {
	p.w.t.Helper()
	require.Subset(p.w.t, strings.Split(p.body(remoting.GetBrokerConfig), "\n"), strings.Fields(settings))
}

func TestEachLiveSettingIsShownAndTakesEffect(t *testing.T) {
	effects := sendingEffects()
	maps.Copy(effects, consumingEffects())
	require.ElementsMatch(t, broker.LiveSettingNames(), slices.Collect(maps.Keys(effects)))
	for name, e := range effects {
		t.Run(name, func(t *testing.T) {
			for _, changes := range []bool{false, true} {
				inAgingWorld(t, "5.3", e.start, func(p *peer) {
					p.puts("T", "a", "b", "c")
					p.pull(pulling{topic: "T"})
					if changes {
						p.set(name + "=" + e.value)
						p.shows(name + "=" + e.value)
					}
					require.Equal(p.w.t, changes, e.occurs(p))
				})
			}
		})
	}
}

func TestTheManualListsTheLiveSettings(t *testing.T) {
	page, err := os.ReadFile("../docs/operate/servers.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "| Live settings |")
	section, _, _ = strings.Cut(section, "\n\n")
	var listed []string
	for _, found := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(section, -1) {
		listed = append(listed, found[1])
	}
	require.ElementsMatch(t, broker.LiveSettingNames(), listed)
}

func TestTheConfigurationShowsTheValuesInForce(t *testing.T) {
	for dialect, want := range map[string]string{
		"3.1": "transactionCheckInterval=60000 transactionTimeOut=60000 transactionCheckMax=2147483647",
		"5.3": "transactionCheckInterval=30000 transactionTimeOut=6000 transactionCheckMax=15 flushIntervalCommitLog=500",
	} {
		inAgingWorld(t, dialect, "haTLSDir= memberElectionTimeoutMillis=900", func(p *peer) {
			p.shows(want + " cleanResourceInterval=10000 deleteFileBatchMax=10 deleteCommitLogFilesInterval=100 fileReservedTime=")
			p.shows("maxDelayTimeMills=86400000")
			p.set("timerMaxDelaySec=2592000\ndiskMaxUsedSpaceRatio=88")
			p.shows("maxDelayTimeMills=2592000000 cleanFileForciblyEnable=false diskSpaceCleanForciblyRatio=0 diskSpaceWarningLevelRatio=90")
			all := p.body(remoting.GetBrokerConfig)
			require.NotRegexp(p.w.t, "haTLSDir|memberElection", all)
			p.set(all)
			require.Equal(p.w.t, all, p.body(remoting.GetBrokerConfig))
			p.set("diskMaxUsedSpaceRatio=0")
			p.shows("diskSpaceCleanForciblyRatio=0 diskSpaceWarningLevelRatio=0")
			p.admin(remoting.NoPermission, remoting.UpdateBrokerConfig, "fileReservedTime=1\nmemberSelf=a:1")
			p.admin(remoting.SystemError, remoting.UpdateBrokerConfig, "fileReservedTime=1\ndeleteWhen=24")
			p.shows("fileReservedTime=")

			require.NoError(p.w.t, p.w.broker.Store().SetRetention(p.w.t.Context(), rocketstore.Retention{MaxAge: 5 * time.Hour, DiskRatio: 0.7}))
			p.set("deleteWhen=06")
			require.Contains(p.w.t, p.admin(remoting.SystemError, remoting.UpdateBrokerConfig, "fileReservedTime=\ndiskMaxUsedSpaceRatio=10").Remark, "any age")
			p.shows("fileReservedTime=5 diskMaxUsedSpaceRatio=70")
		})
	}
}

func TestALowerLimitSparesWhatWasAccepted(t *testing.T) {
	large := strings.Repeat("x", 5000)
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inAgingWorld(t, dialect, "transactionCheckInterval=10000 transactionTimeOut=1000", func(p *peer) {
			t := p.w.t
			p.beat(heartbeat("c", "CG", "CLUSTERING", 1, "T", "*"))
			p.puts("T", large)
			p.prepare(large, "UNIQ_KEY\x01old\x02")
			p.putTimed("Timed", large, inAMinute)
			p.putTimed("Timed", "recalled by a send", inAMinute+"UNIQ_KEY\x01K")
			handle := p.putTimed("Timed", "recalled", inAMinute)
			p.set("maxMessageSize=1000\ntimerMaxDelaySec=1\ntimerWheelEnable=false\ntransactionCheckMax=1")

			p.expect(remoting.Success, requestToRecall("Timed", handle))
			p.putTimed("Timed", "x", inAMinute+"TIMER_DEL_UNIQKEY\x01K")
			p.expect(remoting.Success, back(p.offsetOf("T"), "CG", 1))
			p.prepare("new", "UNIQ_KEY\x01new\x02")
			require.Len(t, p.pop("consumerGroup=Popping"), 1)
			require.Equal(t, []string{large}, p.w.bodiesAfter(65*time.Second, "Timed"))
			require.Equal(t, large, string(p.newest("%RETRY%CG").Body))
			require.Len(t, p.pop("consumerGroup=Popping"), 1)
			questions := p.asked()
			require.Len(t, questions, 6+1)
			f := questions[6].Fields.Reader()
			p.expect(remoting.Success, endOf(f.Int64("tranStateTableOffset"), f.Int64("commitLogOffset"), 8))
			require.Equal(t, []string{large}, bodies(t, p.pull(pulling{topic: "T", queue: 1})))
		})
	}
}
