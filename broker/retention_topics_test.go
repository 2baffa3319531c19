package broker_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

func TestSettingsGiveTopicsTheirOwnAges(t *testing.T) {
	inAgingWorld(t, "4.9", "fileReservedTime=24\ntopicReservedTime=Audit:-1,Click*:1,ClicksOfBots:100", func(p *peer) {
		w, left := p.w, map[string]int{"Audit": 1, "ClicksOfBots": 1, "Clicks": 0, "Other": 0}
		for topic := range left {
			p.puts(topic, "old")
		}
		w.skip(2 * time.Hour)
		require.Empty(w.t, w.bodiesAfter(0, "Clicks"))
		require.Len(w.t, w.bodiesAfter(0, "Other"), 1)
		w.stop()
		w.skip(72 * time.Hour)
		w.start()
		w.skip(0)
		for topic, n := range left {
			require.Len(w.t, w.bodiesAfter(0, topic), n, topic)
		}
	})
}

func TestSettingsLimitATopicAndDropWhatIsFinished(t *testing.T) {
	inAgingWorld(t, "4.9", "refuseWhenFull=true", func(p *peer) {
		w, body := p.w, strings.Repeat("x", 800)
		p.set("topicMaxBytes=Tenant*:3000\ntopicDropFinished=*:true,TenantB:false")
		require.Equal(w.t, rocketstore.TopicRules{MaxBytes: 3000}, w.broker.Store().Retention().Topic("TenantB"))
		p.puts("TenantA", body, body, body)
		w.broker.Store().SetConsumerOffset("TenantA", "slow", 0, 0)
		require.Regexp(w.t, "topic TenantA .*slow", p.expect(remoting.ServiceNotAvailable, sendOf("TenantA", body)))
		p.puts("Other", body)
		w.broker.Store().SetConsumerOffset("TenantA", "slow", 0, 3)
		w.skip(0)
		require.Empty(w.t, w.bodiesAfter(0, "TenantA"))
		p.set("topicMaxBytes=\ntopicDropFinished=")
		require.Nil(w.t, w.broker.Store().Retention().Topic)
	})
}

func TestAnInvalidRuleOfATopicIsRefused(t *testing.T) {
	inAgingWorld(t, "4.9", "", func(p *peer) {
		for _, text := range []string{
			"topicReservedTime=T", "topicReservedTime=T:0", "topicReservedTime=T:1d", "topicReservedTime=T:1,T:2", "topicReservedTime=:1",
			"topicMaxBytes=T:-1", "topicMaxBytes=T:1GB", "topicMaxBytes=*T:1", "topicDropFinished=T", "topicDropFinished=T:maybe",
		} {
			require.Contains(p.w.t, p.admin(remoting.SystemError, remoting.UpdateBrokerConfig, text).Remark, "allowed: a list of TOPIC:", text)
		}
	})
}
