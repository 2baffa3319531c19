package broker_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestATopicKeepsItsMessagesForItsReserveTime(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		for _, restarts := range []bool{false, true} {
			inAgingWorld(t, dialect, "fileReservedTime=72 reserveTimeEnable=true", func(p *peer) {
				w := p.w
				for topic, later := range map[string]string{"Short": "", "Removed": "-reserve.time", "Unset": "+reserve.time=-1", "Longer": "+reserve.time=72"} {
					p.expect(remoting.Success, creation(topic, "+reserve.time=24"))
					p.expect(remoting.Success, creation(topic, later))
					p.puts(topic, "old")
				}
				if restarts {
					w.stop()
					w.start()
				}
				w.skip(23 * time.Hour)
				w.peer().puts("Short", "young")
				require.Len(w.t, w.bodiesAfter(0, "Short"), 2)
				w.skip(time.Hour)
				require.Empty(w.t, w.bodiesAfter(0, "Short"), dialect)
				require.Equal(w.t, []string{"young"}, bodies(w.t, w.peer().pull(pulling{topic: "Short", offset: 1})))
				for _, topic := range []string{"Removed", "Unset", "Longer"} {
					require.Len(w.t, w.bodiesAfter(0, topic), 1, topic)
				}
			})
		}
	}
}

func TestReserveTimeRemovesNothingUnlessASettingAsks(t *testing.T) {
	inAgingWorld(t, "5.3", "fileReservedTime=72", func(p *peer) {
		w := p.w
		p.expect(remoting.Success, creation("Short", "+reserve.time=1"))
		p.expect(remoting.Success, creation("Long", "+reserve.time=100"))
		p.set("fileReservedTime=48")
		p.puts("Short", "old")
		w.skip(2 * time.Hour)
		w.stop()
		w.start()
		w.skip(time.Hour)
		require.Len(w.t, w.bodiesAfter(0, "Short"), 1)
	})
}

func TestAnAttributeOfATopicThatCannotHoldIsRefused(t *testing.T) {
	inAgingWorld(t, "5.3", "fileReservedTime=48 reserveTimeEnable=true", func(p *peer) {
		for attributes, want := range map[string]string{
			"+reserve.time=49":                           "fileReservedTime=48",
			"+reserve.time=0":                            "want 1 to",
			"+reserve.time=1d":                           "want 1 to",
			"+reserve.time=9223372036854775807":          "want 1 to",
			"+reserve.time=1,+cleanup.policy=COMPACTION": "compacted",
			"+lite.topic.expiration=5":                   "lite.topic.expiration=5: this broker has no lite consumers",
			"+queue.type=BatchCQ":                        "SimpleCQ",
		} {
			require.Contains(p.w.t, p.expect(remoting.SystemError, creation("T", attributes)), want)
		}
		p.expect(remoting.Success, creation("T", "+reserve.time=24"))
		require.Contains(p.w.t, p.admin(remoting.SystemError, remoting.UpdateBrokerConfig, "fileReservedTime=23").Remark, "topic T for reserve.time=24")
		p.set("fileReservedTime=24")
		p.set("fileReservedTime=")
	})
}

func TestAnAttributeOfAGroupIsRemovedOrRefusedByName(t *testing.T) {
	o := small("5.3")
	const inherited = `{"subscriptionGroupTable":{"G":{"groupName":"G","attributes":{"priority.factor":"7"}}}}`
	require.NoError(t, o.Store.FS.(*memfs.FS).WriteFile(new(config.SubscriptionGroups).File(), []byte(inherited)))
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		update := func(want int32, group, attributes string) string {
			return p.admin(want, remoting.CreateSubscriptionGroup, `{"groupName":"`+group+`","attributes":{`+attributes+`}}`).Remark
		}
		for _, name := range []string{"+lite.bind.topic", "+color"} {
			require.Regexp(t, "^group G: unsupported attribute "+regexp.QuoteMeta(name), update(remoting.SystemError, "G", `"`+name+`":"50"`))
		}
		update(remoting.Success, "G", `"priority.factor":"7"`)
		require.Contains(t, p.body(remoting.GetAllSubscriptionGroups), "priority.factor")
		update(remoting.Success, "G", `"-priority.factor":""`)
		update(remoting.Success, "New", `"-priority.factor":""`)
		require.NotContains(t, p.body(remoting.GetAllSubscriptionGroups), "priority.factor")
	})
}
