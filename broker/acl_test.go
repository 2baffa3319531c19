package broker_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// accessRules follows the example in RocketMQ's manual.
const accessRules = `# who may do what
globalWhiteRemoteAddresses:
  - 10.10.103.*
  - "192.168.0.{1,2}"   # two machines

accounts:
  - accessKey: RocketMQ
    secretKey: 12345678
    whiteRemoteAddress:
    admin: false
    defaultTopicPerm: DENY
    defaultGroupPerm: SUB
    topicPerms:
      - T=PUB|SUB
      - In=PUB
      - Out=SUB
    groupPerms:
    # of retry topics, too
    - Closed=DENY

  - accessKey: 'admin'
    secretKey: "abc#def"
    admin: true
    topicPerms: []
`

func TestAccessRulesAreRead(t *testing.T) {
	r, err := broker.ParseRules(accessRules)
	require.NoError(t, err)
	require.Equal(t, "PUB|SUB SUB", r.Of("RocketMQ", "T", "G"))
	require.Equal(t, "DENY DENY", r.Of("RocketMQ", "U", "Closed"))
	require.Equal(t, "DENY DENY", r.Of("admin", "T", "G"))
	for text, want := range map[string]string{
		"other: 1":                      "line 1: allowed: globalWhiteRemoteAddresses, accounts, dataVersion",
		"accounts:\n  - accessKey: a\n": "line 2: an account needs accessKey and secretKey",
		"accounts:\n  accessKey: a\n":   "line 2: an account is expected",
		"accounts:\n\t- accessKey: a":   "line 2: found character that cannot start any token (indent with spaces",
		"accounts:\n- accessKey: a\n  secretKey: b\n  admin: perhaps":               `line 4: admin: `,
		"accounts:\n- accessKey: a\n  secretKey: b\n  defaultTopicPerm: ALL":        `line 4: defaultTopicPerm: "ALL": want DENY, PUB, SUB or PUB|SUB`,
		"accounts:\n- accessKey: a\n  secretKey: b\n  topicPerms:\n  - T":           `"T": want NAME=DENY`,
		"accounts:\n- accessKey: a\n  secretKey: b\n  color: red":                   "line 4: color: unknown account field",
		"accounts:\n- accessKey: a\n  secretKey: b\n- accessKey: a\n  secretKey: c": `line 4: access key "a" has two accounts`,
		"accounts:\n- accessKey: 'a":                                                "line 2: found unexpected end of stream",
		"globalWhiteRemoteAddresses:\n- 1.2.3":                                      `line 1: globalWhiteRemoteAddresses: "1.2.3" is not an address`,
	} {
		_, err := broker.ParseRules(text)
		require.ErrorContains(t, err, want, text)
	}
}

// The real broker rewrites the file after mqadmin updateAclConfig (4.9.7).
func TestAccessRulesThatTheRealBrokerWroteAreRead(t *testing.T) {
	r, err := broker.ParseRules(`globalWhiteRemoteAddresses:
- '*'
- 1.2.3.4-9
accounts:
- accessKey: RocketMQ
  secretKey: 12345678
  whiteRemoteAddress: null
  admin: false
  defaultTopicPerm: DENY
  topicPerms:
  - T=PUB|SUB
- accessKey: it''s
  secretKey: 'ab#c: d''12'
  admin: true
dataVersion:
- counter: 2
  timestamp: 1796020352750
`)
	require.NoError(t, err)
	require.Equal(t, "PUB|SUB DENY", r.Of("RocketMQ", "T", "G"))
	require.Equal(t, "DENY DENY", r.Of("it''s", "T", "G"))
	require.Equal(t, "ab#c: d'12", r.Secret("it''s"))
}

func TestAccessRulesMayBeAnyYAML(t *testing.T) {
	const clean = "globalWhiteRemoteAddresses:\n- '*'\naccounts:\n- accessKey: a\n  secretKey: '0012'\n  admin: true\n  topicPerms:\n  - T=PUB\n"
	want, err := broker.ParseRules(clean)
	require.NoError(t, err)
	for name, text := range map[string]string{
		"brackets":    "globalWhiteRemoteAddresses: ['*']\naccounts: [{accessKey: a, secretKey: 0012, admin: Yes, topicPerms: [T=PUB]}]",
		"Notepad":     "\ufeff# rules\r\n---\r\n" + strings.ReplaceAll(clean, "\n", " \r\n\t\r\n") + "---\r\n",
		"UTF-16":      "\xff\xfe" + strings.Join(strings.Split(clean, ""), "\x00") + "\x00",
		"GBK comment": "# \xd5\xcb\xba\xc5\n" + clean,
		"bare star":   strings.ReplaceAll(clean, "'", ""),
		"anchors":     "base: &b {admin: on, secretKey: x, <<: *b}\n" + strings.Replace(clean, "admin: true", "<<: *b", 1),
		"folded":      strings.Replace(clean, "'0012'", ">-\n    0012", 1),
	} {
		got, err := broker.ParseRules(text)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
	_, err = broker.ParseRules(clean + "---\n" + clean)
	require.ErrorContains(t, err, "line 9: a second YAML document")
}

func TestWhiteAddresses(t *testing.T) {
	for list, want := range map[string]map[string]bool{
		"1.2.3.4":              {"1.2.3.4": true, "1.2.3.5": false, "::1": false},
		"1.2.3.4,5.6.7.8":      {"5.6.7.8": true, "1.2.3.5": false},
		"1.2.3.{4,5}, 9.*.*.1": {"1.2.3.5": true, "1.2.3.6": false, "9.8.7.1": true},
		"1.2.3.4-9":            {"1.2.3.9": true, "1.2.3.10": false},
		"*":                    {"1.2.3.4": true, "::1": true},
		"::1":                  {"::1": true, "1.2.3.4": false},
		"":                     {"1.2.3.4": false},
	} {
		for ip, inside := range want {
			has, err := broker.White(list, ip)
			require.NoError(t, err, list)
			require.Equal(t, inside, has, "%s in %s", ip, list)
		}
	}
	for _, list := range []string{"1.2.3", "1.2.3.x", "1.2.3.9-4", "1.2.3.256", "a.b.c.d"} {
		_, err := broker.White(list, "1.2.3.4")
		require.Error(t, err, list)
	}
}

func FuzzParseRules(f *testing.F) {
	f.Add(accessRules)
	f.Add("accounts:\n- \n  - a: {\n")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := broker.ParseRules(text); err != nil {
			require.NotEmpty(t, err.Error())
		}
		_, _ = broker.White(text, "1.2.3.4")
	})
}

// guarded returns the options of a broker with accessRules.
func guarded(t *testing.T) (o broker.Options, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "plain_acl.yml")
	require.NoError(t, os.WriteFile(file, []byte(accessRules), 0o600))
	o = small("4.9")
	o.ACL, o.ACLFile = true, file
	return o, file
}

func TestRequestsNeedTheirRights(t *testing.T) {
	o, _ := guarded(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		user, admin := &remoting.Credentials{AccessKey: "RocketMQ", SecretKey: "12345678"}, &remoting.Credentials{AccessKey: "admin", SecretKey: "abc#def"}
		liar := &remoting.Credentials{AccessKey: "RocketMQ", SecretKey: "87654321"}
		ask := func(k *remoting.Credentials, req *remoting.Command) int32 {
			req.Fields = append(remoting.Fields{}, req.Fields...)
			if k != nil {
				k.Sign(req)
			}
			return p.send(req).Code
		}
		send := func(topic string, code int32) *remoting.Command {
			return outgoing{topic: topic, body: "x"}.request(code)
		}
		for _, topic := range []string{"T", "In", "Out", "No"} {
			require.Equal(t, remoting.Success, ask(admin, send(topic, remoting.SendMessageV2)))
		}
		const no = remoting.SystemError
		batch := outgoing{topic: "No", body: string(batchBody("x", ""))}.request(remoting.SendBatchMessage)
		end := func(offset int) *remoting.Command {
			return remoting.NewRequest(remoting.EndTransaction, remoting.String("producerGroup", "PG"), remoting.Int("commitLogOffset", int64(offset)),
				remoting.Int("tranStateTableOffset", 0), remoting.Int("commitOrRollback", 12))
		}
		prepared := outgoing{topic: "No", body: "x", properties: "TRAN_MSG\x01true\x02PGROUP\x01PG\x02"}.request(remoting.SendMessageV2)
		admin.Sign(prepared)
		id := p.send(prepared).Fields.Get("msgId")
		offset, err := strconv.ParseInt(id[16:], 16, 64)
		require.NoError(t, err)
		beat := func(group, topic string) *remoting.Command {
			req := remoting.NewRequest(remoting.Heartbeat)
			req.Body = heartbeat("c", group, "CLUSTERING", 1, topic, "*")
			return req
		}
		reset := remoting.NewRequest(remoting.InvokeResetOffset, remoting.String("topic", "No"), remoting.String("group", "G"), remoting.Int("timestamp", 0))
		for _, tt := range []struct {
			name string
			key  *remoting.Credentials
			req  *remoting.Command
			want int32
		}{
			{"unsigned", nil, send("T", remoting.SendMessage), no},
			{"wrongly signed", liar, send("T", remoting.SendMessage), no},
			{"signed", user, send("T", remoting.SendMessage), remoting.Success},
			{"V2", user, send("In", remoting.SendMessageV2), remoting.Success},
			{"recall", user, requestToRecall("In", "invalid"), remoting.IllegalOperation},
			{"recall without PUB", user, requestToRecall("Out", "invalid"), no},
			{"no PUB", user, send("Out", remoting.SendMessageV2), no},
			{"nothing", user, send("No", remoting.SendMessage), no},
			{"batch", user, batch, no},
			{"batch, unsigned", nil, batch, no},
			{"reply", user, send("No", remoting.SendReplyMessage), no},
			{"reply V2", nil, send("T", remoting.SendReplyMessageV2), no},
			{"end of a transaction", user, end(int(offset)), no},
			{"end, unsigned", nil, end(int(offset)), no},
			{"end of nothing", user, end(7), no},
			{"end, by the admin", admin, end(int(offset)), remoting.Success},
			{"pull", user, pulling{topic: "T", flags: subscribes}.request(), remoting.Success},
			{"pull, no SUB", user, pulling{topic: "In", flags: subscribes}.request(), no},
			{"pull, group closed", user, pulling{topic: "T", group: "Closed", flags: subscribes}.request(), no},
			{"heartbeat", user, beat("G", "Out"), remoting.Success},
			{"heartbeat, no SUB", user, beat("G", "In"), no},
			{"heartbeat, retry topic", user, beat("G", "%RETRY%Closed"), no},
			{"reset", user, reset, no},
			{"admin code", user, remoting.NewRequest(remoting.CreateTopic, topicFields("New", 1, 1, 6)...), no},
			{"admin code of the admin", admin, remoting.NewRequest(remoting.CreateTopic, topicFields("New", 1, 1, 6)...), remoting.Success},
			{"anything else, signed", user, remoting.NewRequest(remoting.GetMaxOffset, queueFields("No", 0)...), remoting.Success},
			{"anything else, unsigned", nil, remoting.NewRequest(remoting.GetMaxOffset, queueFields("No", 0)...), no},
		} {
			require.Equal(t, tt.want, ask(tt.key, tt.req), tt.name)
		}
		require.Equal(t, int64(19), w.broker.Stats().Denied)

		resp := ask(user, remoting.NewRequest(remoting.QueryConsumerOffset, queueFields("In", 0)...))
		require.Equal(t, no, resp)
	})
}

func TestAccessRulesFollowTheirFile(t *testing.T) {
	o, file := guarded(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		p := w.peer()
		unsigned := func() int32 { return p.ask(remoting.GetMaxOffset, queueFields("T", 0)...).Code }
		require.Equal(t, remoting.SystemError, unsigned())
		rewrite := func(text string) {
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
			time.Sleep(2 * time.Second)
			synctest.Wait()
		}
		rewrite("nonsense\n") // the previous rules stay in force
		require.Equal(t, remoting.SystemError, unsigned())
		rewrite("globalWhiteRemoteAddresses:\n- '*'\n")
		require.Equal(t, remoting.Success, unsigned())
	})
	require.NoError(t, os.WriteFile(file, []byte("nonsense\n"), 0o600))
	_, err := broker.New(t.Context(), &o)
	require.ErrorIs(t, err, broker.ErrOptions)
	require.ErrorContains(t, err, "plain_acl.yml: line 1: ")
	o.ACLFile = ""
	_, err = broker.New(t.Context(), &o)
	require.ErrorContains(t, err, "aclFile")
}
