package broker_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/network"
)

const alicePassword = "made-up-password"

func TestUsersOfACL2SurviveWithAndWithoutAConversion(t *testing.T) {
	original, converted := golden.UnpackNewest(t, "users-snapshot"), filepath.Join(golden.TempDir(t), "new")
	source, err := read.Open(os.DirFS(original))
	require.NoError(t, err)
	report, err := convert.Store(t.Context(), source, converted, nil)
	require.NoError(t, err)
	require.NotRegexp(t, "config/(users|acls)", fmt.Sprint(report.Lost))
	require.NotContains(t, fmt.Sprint(report), alicePassword)
	require.FileExists(t, filepath.Join(converted, layout.AccessRules))
	for _, dir := range []string{original, converted} {
		o := broker.Options{Name: "broker-a", Dir: dir}
		require.Contains(t, openingLog(t, o), "ACL 2.0 are not in force")
		_, err = o.SetProperties("aclEnable=true\nrocketmqHome=elsewhere")
		require.NoError(t, err)
		require.NotRegexp(t, "not in force|"+alicePassword, openingLog(t, o))
		b, client := onLoopback(t, o), newClient(t)
		send := func(topic, password string) bool {
			req := sendOf(topic, "x")
			remoting.Sign(req, &network.Credentials{AccessKey: "alice", SecretKey: password})
			resp, err := client.Call(t.Context(), b.Addr(), req)
			require.NoError(t, err)
			return resp.Code == remoting.Success
		}
		require.Equal(t, []bool{true, false, false}, []bool{send("Orders", alicePassword), send("Pay", alicePassword), send("Orders", "wrong")})
		require.NoError(t, b.Shutdown(t.Context()))

		require.NoError(t, os.RemoveAll(filepath.Join(dir, layout.RulesDatabase))) // as if RocketMQ had taken the right away
		_, err = broker.New(t.Context(), &o)
		require.ErrorContains(t, err, "has changed since")
		_, o.ACLFile = guarded(t)
		require.Contains(t, openingLog(t, o), "ACL 2.0 are not in force")
	}
}

func TestPoliciesAllowSingleTasksOfAnAdministrator(t *testing.T) {
	o, file := guarded(t)
	require.NoError(t, os.WriteFile(file, []byte(`accounts:
- {accessKey: root, secretKey: hush, admin: true}
- {accessKey: nobody, secretKey: 12345678, policies: []}
- accessKey: team
  secretKey: 12345678
  policies:
  - {resource: "Topic:team*", actions: [Create, Get], decision: Allow}
  - {resource: "Group:*", actions: [All], decision: Allow}
  - {resource: "Cluster:DefaultCluster", actions: [Get, Update], decision: Allow}
`), 0o600))
	inWorld(t, o, func(t *testing.T, w *world) {
		team, nobody := signing(w.peer(), "team"), signing(w.peer(), "nobody")
		user := func(code int32, name, body string) *remoting.Command {
			return withText(with(code, "username", name), body)
		}
		for i, req := range []*remoting.Command{
			creation("team-a", ""), with(remoting.GetTopicStats, "topic", "team-a"), withBody(remoting.CreateSubscriptionGroup, `{"groupName":"G"}`),
			user(remoting.CreateUser, "new", `{"password":"p"}`), with(remoting.ListUsers), with(remoting.GetACLConfig),
		} {
			require.Contains(t, nobody(new(*req)).Remark, "not permitted", i)
			resp := team(req)
			require.Equal(t, remoting.Success, resp.Code, "%d: %s", i, resp.Remark)
			require.NotContains(t, string(resp.Body), "hush")
		}
		for i, req := range []*remoting.Command{
			creation("other", ""), sendOf("team-a", "x"), with(remoting.DeleteTopicInBroker, "topic", "team-a"),
			with(remoting.DeleteSubscriptionGroup, "groupName", "CID_RMQ_SYS_TRANS"), with(remoting.UpdateWhiteAddresses, "globalWhiteAddrs", "*"),
			user(remoting.UpdateUser, "team", `{"userType":"Super"}`), user(remoting.UpdateUser, "root", `{"password":"p"}`),
		} {
			require.Contains(t, team(req).Remark, "not permitted", i)
		}
	})
}
