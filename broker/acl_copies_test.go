package broker_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// tenants has the owner of the topic Wages, and accounts with fewer rights.
const tenants = `accounts:
- {accessKey: admin, secretKey: 12345678, admin: true}
- {accessKey: owner, secretKey: 12345678, topicPerms: [Wages=PUB|SUB, Replies=PUB|SUB, "%DLQ%Clerks=SUB"], groupPerms: [Clerks=SUB, pay_roll=SUB]}
- {accessKey: reader, secretKey: 12345678, defaultGroupPerm: SUB, topicPerms: [Wages=SUB]}
- {accessKey: sender, secretKey: 12345678, defaultGroupPerm: SUB, topicPerms: [Wages=PUB], groupPerms: [Clerks=DENY]}
- {accessKey: member, secretKey: 12345678, defaultTopicPerm: PUB|SUB, defaultGroupPerm: SUB, topicPerms: [Wages=DENY]}
- {accessKey: stranger, secretKey: 12345678, defaultTopicPerm: PUB|SUB, defaultGroupPerm: SUB, topicPerms: [Wages=DENY],
   groupPerms: [Clerks=DENY, pay_roll=DENY]}
`

// tenant is a connection with an account.
type tenant struct {
	*peer
	try func(*remoting.Command) *remoting.Command
}

func (w *world) tenant(key string) tenant {
	p := w.peer()
	return tenant{p, signing(p, key)}
}

func withTenants(t *testing.T, line string, f func(t *testing.T, w *world)) {
	o := small(line)
	o.ACL, o.ACLFile, o.Store.SegmentSize = true, filepath.Join(t.TempDir(), "plain_acl.yml"), 1<<20
	require.NoError(t, os.WriteFile(o.ACLFile, []byte(tenants), 0o600))
	inWorld(t, o, func(t *testing.T, w *world) {
		admin := w.tenant("admin")
		for _, topic := range []string{"Wages", "Orders", "roll"} {
			admin.must(remoting.NewRequest(remoting.CreateTopic, topicFields(topic, 1, 1, 6)...))
		}
		f(t, w)
	})
}

func (u tenant) must(req *remoting.Command) *remoting.Command {
	u.w.t.Helper()
	resp := u.try(req)
	require.Contains(u.w.t, []int32{remoting.Success, remoting.PollingTimeout, remoting.PullNotFound, remoting.PullRetryImmediately}, resp.Code, resp.Remark)
	return resp
}

func (u tenant) mayNot(req *remoting.Command) {
	u.w.t.Helper()
	require.Contains(u.w.t, u.try(req).Remark, "not permitted")
}

func sendOf(topic, body string, pairs ...string) *remoting.Command {
	p, _ := message.NewProperties(pairs...)
	return outgoing{topic: topic, body: body, properties: p, most: 16}.request(remoting.SendMessageV2)
}

// placeOf returns the queue offset and the physical offset of a stored send.
func placeOf(resp *remoting.Command) (number, offset int64) {
	_, offset, _ = message.ParseOffsetID(resp.Fields.Get("msgId"))
	number, _ = strconv.ParseInt(resp.Fields.Get("queueOffset"), 10, 64)
	return number, offset
}

func popWages(fields ...string) *remoting.Command {
	return setFields(popRequest(remoting.PopMessage, "consumerGroup=Clerks", "topic=Wages"), fields...)
}

func pullAs(group, topic string, offset int64) *remoting.Command {
	return pulling{group: group, topic: topic, offset: offset, flags: subscribes}.request()
}

func TestEverySendObeysTheTableOfReservedNames(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		u := w.tenant("stranger")
		u.must(pullAs("CG", "Orders", 0))
		for _, row := range reserved.Table {
			for _, f := range row.Flags {
				resp := u.try(outgoing{topic: "Orders", body: "x", sysFlag: f}.request(remoting.SendMessageV2))
				require.Equal(t, row.Setter == reserved.Client, resp.Code == remoting.Success, f)
			}
			for _, name := range row.Names {
				switch {
				case row.Setter == reserved.Client:
				case row.Kind == reserved.Topic:
					require.Equal(t, remoting.NoPermission, u.try(sendOf(strings.ReplaceAll(name, "*", "c"), "x")).Code, name)
				case row.Kind == reserved.Group:
					u.mayNot(pullAs(name, "Orders", 0))
				default:
					p := name + "\x01forged"
					u.must(outgoing{topic: "Orders", properties: message.Properties(p), body: string(batchBody("x", p))}.request(remoting.SendBatchMessage))
					u.must(sendOf("Orders", "x", name, "forged", "DELAY", "1"))
					u.must(sendOf("Orders", "x", name, "forged", "TIMER_DELAY_MS", "1"))
					_, offset := placeOf(u.must(sendOf("Orders", "x", name, "forged")))
					u.must(back(offset, "CG", 1))
					number, offset := placeOf(u.must(sendOf("Orders", "x", name, "forged", "TRAN_MSG", "true", "PGROUP", "PG")))
					u.must(endOf(number, offset, 8))
				}
			}
		}
		time.Sleep(2 * time.Second)
		for r, err := range (*assembly.Store)(w.broker.Store()).Records(0) {
			require.NoError(t, err)
			require.NotContains(t, string(r.Properties), "forged")
		}
	})
}

func TestASendToTheRetriesOfPOPNeedsTheTopicAndTheGroup(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		const retries = "%RETRY%Clerks_Wages"
		owner, reader := w.tenant("owner"), w.tenant("reader")
		owner.must(popWages())
		w.tenant("stranger").must(pullAs("Clerks_Wages", "Orders", 0)) // creates that group
		for _, p := range [][]string{nil, {"POP_OWNER", "Clerks 0"}, {"1ST_POP_TIME", "1"}, {"RETRY_TOPIC", "Wages"}} {
			for _, key := range []string{"reader", "sender", "member", "stranger"} {
				w.tenant(key).mayNot(sendOf(retries, "foreign", p...))
			}
			owner.must(sendOf(retries, "again", p...))
			require.Equal(t, []string{"again"}, bodies(t, owner.must(popWages())), p)
		}
		// A group that pulls may have the same retry topic. Each gets only its own.
		reader.must(withText(remoting.NewRequest(remoting.Heartbeat), string(heartbeat("c", "Clerks_Wages", "CLUSTERING", 1, "Wages", "*"))))
		reader.must(sendOf(retries, "pulled", "RETRY_TOPIC", "Wages"))
		require.Empty(t, owner.must(popWages()).Body)
		require.Equal(t, "4", reader.must(pullAs("Clerks_Wages", retries, 0)).Fields.Get("nextBeginOffset"))
		require.Equal(t, []string{"pulled"}, bodies(t, reader.must(pullAs("Clerks_Wages", retries, 4))))

		member := w.tenant("member")
		member.mayNot(pullAs("Other", retries, 0))
		member.mayNot(with(remoting.UpdateConsumerOffset, "topic", retries, "consumerGroup", "Clerks", "queueId", "0", "commitOffset", "0"))
		member.mayNot(sendOf("%RETRY%Clerks", "foreign", "RETRY_TOPIC", "Wages"))
		member.mayNot(sendOf("%DLQ%Clerks", "foreign", "RETRY_TOPIC", "Wages"))
	})
}

func TestCopiesThatOthersHaveStoredKeepTheirRights(t *testing.T) {
	withTenants(t, "5.3", func(t *testing.T, w *world) {
		u := w.tenant("member")
		w.tenant("owner").must(popWages())
		for _, m := range []*message.Message{
			{Topic: "%RETRY%a_b_Wages", Properties: "1ST_POP_TIME\x011"},
			{Topic: "%DLQ%Clerks"},
			{Topic: "Wages", Properties: "INNER_MULTI_DISPATCH\x01%LMQ%a\x02INNER_MULTI_QUEUE_OFFSET\x010"},
		} {
			res, err := w.broker.Store().Put(t.Context(), m)
			require.NoError(t, err)
			view := with(remoting.ViewMessageByID, "offset", strconv.FormatInt(res.PhysicalOffset, 10))
			u.mayNot(view)
			u.mayNot(back(res.PhysicalOffset, "a", 1))
			w.tenant("owner").must(with(remoting.ViewMessageByID, "offset", strconv.FormatInt(res.PhysicalOffset, 10)))
		}
		full, err := w.broker.Store().Put(t.Context(), &message.Message{Topic: "%DLQ%gone", Properties: message.Properties(strings.Repeat("x", 32760))})
		require.NoError(t, err)
		u.mayNot(back(full.PhysicalOffset, "a", 1))
		for _, topic := range []string{"b_Wages", "%DLQ%Clerks", "%LMQ%a"} {
			admin := w.tenant("admin")
			admin.must(remoting.NewRequest(remoting.CreateTopic, topicFields(topic, 1, 1, 6)...))
			u.mayNot(popWages("consumerGroup=a", "topic="+topic, "exp=other"))
			require.Len(t, records(t, admin.must(popWages("consumerGroup=a", "topic="+topic))), 1, "the group has not moved")
		}
		u.mayNot(pullAs("a", "%LMQ%a", 0))
		u.mayNot(popRequest(remoting.AckMessage, "consumerGroup=a", "topic=%DLQ%Clerks", "queueId=0", "offset=0", "extraInfo=0 1 1 0 0 broker-a 0 0"))
	})
}

func TestRightsAreCheckedAgainAfterAWait(t *testing.T) {
	for _, req := range []*remoting.Command{
		popWages("pollTime=20000"), popWages("pollTime=20000", "exp=other"),
		pulling{group: "Clerks", topic: "Wages", flags: subscribes | mayWait, wait: 20 * time.Second}.request(),
	} {
		withTenants(t, "5.3", func(t *testing.T, w *world) {
			owner := w.tenant("owner")
			// The save of the new group makes the request check its rights, so the change comes after that.
			time.AfterFunc(1500*time.Millisecond, func() { _ = os.WriteFile(w.opts.ACLFile, []byte(strings.Replace(tenants, "Wages=SUB", "", 1)), 0o600) })
			time.AfterFunc(4*time.Second, func() { owner.try(sendOf("Wages", "late")) })
			w.tenant("reader").mayNot(req)
			require.Equal(t, []string{"late"}, bodies(t, owner.must(popWages())))
		})
	}
}

// plant sends a body that looks like a record with more bytes of properties than it has, and returns the body's physical offset.
func (u tenant) plant(m *message.Message, number int64, more int) int64 {
	const bodyAt = 88
	_, end := u.w.broker.Store().Bounds()
	m.Properties += message.Properties(strings.Repeat("x", more))
	b, err := commitlog.AppendMessage(nil, m, dialect.V49(), 1<<20)
	require.NoError(u.w.t, err)
	b, _ = commitlog.AppendPlaced(nil, b, end+bodyAt, 1<<20, 1, number)
	u.must(sendOf("Orders", string(b[:len(b)-more])))
	return end + bodyAt
}

func TestALookAlikeWithinABodyReachesNoOtherMessage(t *testing.T) {
	withTenants(t, "4.9", func(t *testing.T, w *world) {
		u, owner := w.tenant("stranger"), w.tenant("owner")
		window := u.plant(&message.Message{Topic: "Orders"}, 0, 200)
		number, offset := placeOf(owner.must(sendOf("Wages", "secret", "TRAN_MSG", "true", "PGROUP", "PG")))
		half := u.plant(&message.Message{Topic: names.HalfTopic, Properties: "REAL_TOPIC\x01Orders\x02PGROUP\x01PG\x02UNIQ_KEY\x01k"}, number, 0)
		u.must(sendOf("Orders", "x", "TRAN_MSG", "true", "PGROUP", "PG", "UNIQ_KEY", "k"))
		u.try(endOf(number, half, 12))
		owner.must(endOf(number, offset, 8))
		got := bodies(t, owner.must(popWages()))
		leaked := u.try(with(remoting.ViewMessageByID, "offset", strconv.FormatInt(window, 10))).Body
		require.Equal(t, []string{"secret", ""}, append(got, string(leaked)))
	})
}
