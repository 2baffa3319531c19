package broker_test

import (
	"bytes"
	_ "embed"
	"log/slog"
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
	"github.com/rocketstore/rocketstore/network"
)

// accessRules follows the example in RocketMQ's manual.
//
//go:embed internal/acl/testdata/plain_acl.yml
var accessRules string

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
		user, admin := &network.Credentials{AccessKey: "RocketMQ", SecretKey: "12345678"}, &network.Credentials{AccessKey: "admin", SecretKey: "abc#def"}
		liar := &network.Credentials{AccessKey: "RocketMQ", SecretKey: "87654321"}
		ask := func(k *network.Credentials, req *remoting.Command) int32 {
			req.Fields = append(remoting.Fields{}, req.Fields...)
			if k != nil {
				remoting.Sign(req, k)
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
		remoting.Sign(prepared, admin)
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
			key  *network.Credentials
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
	var log bytes.Buffer
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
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
		require.Equal(t, 1, strings.Count(log.String(), "cannot reload the access rules"), "once, and without a request")
		require.Equal(t, remoting.SystemError, unsigned())
		rewrite("globalWhiteRemoteAddresses:\n- '*'\n")
		require.Equal(t, 1, strings.Count(log.String(), "access rules loaded"))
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
