package broker_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// subscriber returns the heartbeat of a member of CG that wants one tag of T.
type subscriber func(client string, version int64, tag string) []byte

// withEachFilter runs f with subscriptions by tag and by SQL92.
func withEachFilter(t *testing.T, f func(t *testing.T, w *world, wants subscriber)) {
	t.Helper()
	for name, wants := range map[string]subscriber{
		"tag": func(client string, version int64, tag string) []byte {
			return heartbeat(client, "CG", "CLUSTERING", version, "T", tag)
		},
		"SQL92": func(client string, version int64, tag string) []byte {
			body := heartbeat(client, "CG", "CLUSTERING", version, "T", "TAGS = '"+tag+"'")
			return bytes.Replace(body, []byte(`"TAG"`), []byte(`"SQL92"`), 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, small("4.9"), func(t *testing.T, w *world) { f(t, w, wants) })
		})
	}
}

// putTags sends one message to T for each tag, which is also its body.
func (p *peer) putTags(tags ...string) {
	for _, tag := range tags {
		p.put(outgoing{topic: "T", body: tag, properties: message.Properties("TAGS\x01" + tag + "\x02")})
	}
}

// The new member's clock is behind, so its version is lower. The pulls come through a connection without heartbeats, as from a proxy.
func TestASubscriptionEndsWithItsLastMember(t *testing.T) {
	for name, leave := range map[string]func(old *peer){
		"lost":         func(old *peer) { old.lose() },
		"unregistered": func(old *peer) { old.send(with(remoting.UnregisterClient, "clientID", "old", "consumerGroup", "CG")) },
		"silent":       func(*peer) { time.Sleep(90 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withEachFilter(t, func(t *testing.T, w *world, wants subscriber) {
				old, next := w.peer(), w.peer()
				old.putTags("paid", "sent")
				pull := pulling{topic: "T", flags: mayWait, version: 100}
				old.beat(wants("old", 200, "paid"))
				time.Sleep(time.Minute)
				next.beat(wants("next", 100, "sent"))
				require.Equal(t, []string{"paid"}, bodies(t, w.peer().pull(pull)), "the highest version holds")
				leave(old)
				time.Sleep(time.Second)
				require.Equal(t, []string{"sent"}, bodies(t, w.peer().pull(pull)))
			})
		})
	}
}

// The old member may be dead, and the broker does not know it yet.
func TestAMemberPullsWithItsOwnSubscription(t *testing.T) {
	withEachFilter(t, func(t *testing.T, w *world, wants subscriber) {
		old, next := w.peer(), w.peer()
		old.putTags("paid", "sent", "lost")
		pull := pulling{topic: "T", flags: mayWait, version: 50}
		old.beat(wants("old", 200, "paid"))
		next.beat(wants("next", 100, "sent"))
		require.Equal(t, []string{"paid"}, bodies(t, old.pull(pull)))
		require.Equal(t, []string{"sent"}, bodies(t, next.pull(pull)))
		next.beat(wants("next", 50, "lost")) // its clock was set back
		require.Equal(t, []string{"lost"}, bodies(t, next.pull(pull)))
		next.beat(wants("next", 50, "paid"))
		old.beat(wants("old", 201, "sent"))
		require.Equal(t, []string{"paid"}, bodies(t, next.pull(pull)))
		require.Equal(t, []string{"sent"}, bodies(t, old.pull(pull)))
	})
}

func TestAWaitingPullFollowsAChangeOfItsSubscription(t *testing.T) {
	withEachFilter(t, func(t *testing.T, w *world, wants subscriber) {
		p := w.peer()
		p.putTags("first")
		p.beat(wants("c", 1, "paid"))
		held := p.later(pulling{topic: "T", offset: 1, flags: mayWait, version: 1, wait: 15 * time.Second})
		time.Sleep(time.Second)
		p.beat(wants("c", 2, "sent"))
		p.putTags("sent")
		require.Equal(t, []string{"sent"}, bodies(t, <-held))
	})
}
