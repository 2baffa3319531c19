package broker_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// readers may read all topics but Secret. The administrator "bound" lists rights, the other one does not.
const readers = `accounts:
- accessKey: reader
  secretKey: 12345678
  defaultTopicPerm: PUB|SUB
  defaultGroupPerm: SUB
  topicPerms: []
- accessKey: limited
  secretKey: 12345678
  defaultTopicPerm: PUB|SUB
  defaultGroupPerm: SUB
  topicPerms:
  - Secret=DENY
- accessKey: bound
  secretKey: 12345678
  admin: true
  defaultTopicPerm: PUB|SUB
  topicPerms:
  - Secret=DENY
- accessKey: admin
  secretKey: 12345678
  admin: true
`

// signing returns a function that signs a copy of a request and sends it.
func signing(p *peer, accessKey string) func(req *remoting.Command) *remoting.Command {
	return func(req *remoting.Command) *remoting.Command {
		req.Fields = append(remoting.Fields{}, req.Fields...)
		remoting.Sign(req, &network.Credentials{AccessKey: accessKey, SecretKey: "12345678"})
		return p.send(req)
	}
}

func inGuardedWorld(t *testing.T, dialect string, f func(t *testing.T, w *world)) {
	o := small(dialect)
	o.ACL, o.ACLFile = true, filepath.Join(t.TempDir(), "plain_acl.yml")
	require.NoError(t, os.WriteFile(o.ACLFile, []byte(readers), 0o600))
	inWorld(t, o, f)
}

func TestMessagesNeedTheRightToTheirTopic(t *testing.T) {
	inGuardedWorld(t, "4.9", func(t *testing.T, w *world) {
		p := w.peer()
		admin, limited, bound := signing(p, "admin"), signing(p, "limited"), signing(p, "bound")
		secret := admin(outgoing{topic: "Secret", body: "s", properties: "KEYS\x01k\x02"}.request(remoting.SendMessageV2)).Fields.Get("msgId")
		open := admin(outgoing{topic: "Open", body: "o", properties: "KEYS\x01k\x02"}.request(remoting.SendMessageV2)).Fields.Get("msgId")
		beat := remoting.NewRequest(remoting.Heartbeat)
		beat.Body = heartbeat("c", "CG", "CLUSTERING", 1, "Open", "*")
		require.Equal(t, remoting.Success, limited(beat).Code)
		offset := func(id string) int64 {
			_, at, err := message.ParseOffsetID(id)
			require.NoError(t, err)
			return at
		}
		view := func(id string) *remoting.Command {
			return remoting.NewRequest(remoting.ViewMessageByID, remoting.Int("offset", offset(id)))
		}
		back := func(id string) *remoting.Command {
			return remoting.NewRequest(remoting.ConsumerSendMessageBack, remoting.Int("offset", offset(id)), remoting.String("group", "CG"), remoting.Int("delayLevel", 1))
		}
		direct := func(id string) *remoting.Command {
			return remoting.NewRequest(remoting.ConsumeMessageDirectly, remoting.String("consumerGroup", "CG"), remoting.String("clientId", "none"), remoting.String("msgId", id))
		}
		for _, req := range []*remoting.Command{view(secret), back(secret), direct(secret)} {
			for _, ask := range []func(*remoting.Command) *remoting.Command{limited, bound} {
				resp := ask(req)
				require.Equal(t, remoting.SystemError, resp.Code)
				require.Contains(t, resp.Remark, "not permitted", "code %d", req.Code)
			}
		}
		require.Equal(t, []string{"o"}, bodies(t, limited(view(open))))
		require.Equal(t, remoting.Success, limited(back(open)).Code)
		require.Contains(t, limited(direct(open)).Remark, "not online")
		require.Equal(t, remoting.Success, admin(back(secret)).Code)
		require.Equal(t, remoting.Success, bound(remoting.NewRequest(remoting.CreateTopic, topicFields("New", 1, 1, 6)...)).Code)

		// Of the two retries only one was sent to a topic that the account may read.
		time.Sleep(time.Minute)
		retries := pulling{topic: "%RETRY%CG", flags: subscribes}
		require.Equal(t, []string{"o"}, bodies(t, limited(retries.request())))
		require.Equal(t, []string{"o"}, bodies(t, limited(pulling{topic: "%RETRY%CG", flags: subscribes, sql: "TRUE"}.request())))
		retries.offset = 1
		resp := limited(retries.request())
		require.Equal(t, remoting.SystemError, resp.Code)
		require.Contains(t, resp.Remark, `on topic "Secret", the origin of offset 1 in %RETRY%CG`)
		for _, req := range []*remoting.Command{
			pulling{topic: "%RETRY%CG", offset: 2, commit: 2, flags: subscribes | 1}.request(),
			with(remoting.UpdateConsumerOffset, "topic", "%RETRY%CG", "consumerGroup", "CG", "queueId", "0", "commitOffset", "2"),
			with(remoting.InvokeResetOffset, "topic", "%RETRY%CG", "group", "CG", "timestamp", "0", "queueId", "0", "offset", "2"),
		} {
			require.Contains(t, limited(req).Remark, "not permitted", req.Code)
		}
		require.Empty(t, (*assembly.Store)(w.broker.Store()).GroupOffsets("%RETRY%CG", "CG"))
		require.Equal(t, remoting.PullNotFound, limited(pulling{topic: "%RETRY%CG", offset: 2, commit: 1, flags: subscribes | 1}.request()).Code)
		require.Equal(t, []string{"s"}, bodies(t, admin(retries.request())))
		require.Equal(t, []string{"o"}, bodies(t, limited(remoting.NewRequest(remoting.QueryMessage, keyFields("%RETRY%CG", "k", 64, 0, 1<<62)...))))
	})
}

func TestOnlyProducersWithTheRightToATopicAreAskedAboutItsTransactions(t *testing.T) {
	for _, dialect := range []string{"3.1", "4.9"} {
		inGuardedWorld(t, dialect, func(t *testing.T, w *world) {
			stranger, owner := w.peer(), w.peer()
			beat := remoting.NewRequest(remoting.Heartbeat)
			beat.Body = heartbeat("c", "CG", "CLUSTERING", 1, "Open", "*")
			require.Equal(t, remoting.Success, signing(stranger, "limited")(beat).Code)
			prepared := outgoing{topic: "Secret", body: "s", sysFlag: message.FlagPrepared, properties: "TRAN_MSG\x01true\x02PGROUP\x01PG\x02"}
			require.Equal(t, remoting.Success, signing(owner, "admin")(prepared.request(remoting.SendMessageV2)).Code)
			alive := remoting.NewRequest(remoting.GetMaxOffset, queueFields("Open", 0)...)
			questions := func(p *peer) int {
				for range 5 {
					time.Sleep(30 * time.Second)
					signing(stranger, "limited")(alive)
					signing(owner, "admin")(alive)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				return len(p.questions)
			}
			require.Zero(t, questions(stranger))
			beat.Body = heartbeat("d", "CG", "CLUSTERING", 1, "Open", "*")
			require.Equal(t, remoting.Success, signing(owner, "admin")(beat).Code)
			require.Positive(t, questions(owner))
			require.Zero(t, questions(stranger))
		})
	}
}

// The Java client signs a field that the real server leaves out of the signature.
func TestAQueryByKeySignedByTheJavaClientFindsMessages(t *testing.T) {
	inGuardedWorld(t, "4.9", func(t *testing.T, w *world) {
		p := w.peer()
		signing(p, "reader")(outgoing{topic: "T", body: "x", properties: "KEYS\x01k\x02"}.request(remoting.SendMessageV2))
		req := remoting.NewRequest(remoting.QueryMessage,
			remoting.String("topic", "T"), remoting.String("key", "k"), remoting.Int("maxNum", 32), remoting.Int("beginTimestamp", 1),
			remoting.Int("endTimestamp", 9_999_999_999_999), remoting.String("_UNIQUE_KEY_QUERY", "false"), remoting.String("AccessKey", "reader"),
			remoting.String("Signature", "aQcUaBxXrkBy0xi+VPD8CwbdAjo=")) // by AclClientRPCHook of 4.9.7
		require.Equal(t, []string{"x"}, bodies(t, p.send(req)))
	})
}

func TestATimedMessageNeedsTheRightToItsRealTopic(t *testing.T) {
	o, _ := guarded(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		for topic, want := range map[message.Properties]int32{"Out": remoting.Success, "In": remoting.SystemError} {
			put, err := w.broker.Store().Put(t.Context(), &message.Message{Topic: names.TimerTopic, Body: []byte("x"), Properties: "REAL_TOPIC\x01" + topic})
			require.NoError(t, err)
			view := remoting.NewRequest(remoting.ViewMessageByID, remoting.Int("offset", put.PhysicalOffset))
			require.Equal(t, want, signing(w.peer(), "RocketMQ")(view).Code, topic)
		}
	})
}

func TestAWaitingPullKeepsItsRightToRetries(t *testing.T) {
	inGuardedWorld(t, "4.9", func(t *testing.T, w *world) {
		reader := signing(w.peer(), "reader")
		require.Equal(t, remoting.Success, reader(outgoing{topic: "T", body: "again"}.request(remoting.SendMessageV2)).Code)
		require.Equal(t, []string{"again"}, bodies(t, reader(pulling{topic: "T", flags: subscribes}.request())))
		back := remoting.NewRequest(remoting.ConsumerSendMessageBack, remoting.Int("offset", 0), remoting.String("group", "CG"), remoting.Int("delayLevel", 1))
		require.Equal(t, remoting.Success, reader(back).Code)
		resp := reader(pulling{topic: "%RETRY%CG", flags: subscribes | mayWait, wait: 15 * time.Second}.request())
		require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		require.Equal(t, []string{"again"}, bodies(t, resp))

		// A pull whose account goes meanwhile must not move the group past the retry.
		require.Equal(t, remoting.Success, reader(back).Code)
		time.AfterFunc(time.Millisecond, func() { _ = os.WriteFile(w.opts.ACLFile, []byte("accounts: []"), 0o600) })
		resp = reader(pulling{topic: "%RETRY%CG", offset: 1, flags: subscribes | mayWait, wait: 15 * time.Second}.request())
		require.Equal(t, remoting.SystemError, resp.Code)
		require.Contains(t, resp.Remark, "not permitted")
	})
}
