package broker_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

func TestAdministratorsEditAccountsAndPolicies(t *testing.T) {
	o, file := guarded(t)
	inWorld(t, o, func(t *testing.T, w *world) {
		const ok, no = remoting.Success, remoting.SystemError
		p := w.peer()
		admin := func(want, code int32, body string, pairs ...string) string {
			t.Helper()
			req := with(code, pairs...)
			req.Body = []byte(body)
			require.Contains(t, signing(p, "RocketMQ")(req).Remark, "not permitted")
			remoting.Sign(req, &network.Credentials{AccessKey: "admin", SecretKey: "abc#def"})
			resp := p.send(req)
			require.Equal(t, want, resp.Code, resp.Remark)
			return string(resp.Body) + resp.Fields.Get("version")
		}
		send := func(topic string) int32 {
			return signing(p, "app")(outgoing{topic: topic, body: "x"}.request(remoting.SendMessageV2)).Code
		}
		admin(no, remoting.UpdateACLConfig, "", "accessKey", "app")
		admin(ok, remoting.UpdateACLConfig, "", "accessKey", "app", "secretKey", "12345678", "topicPerms", "T=PUB,U=SUB")
		admin(ok, remoting.UpdateWhiteAddresses, "", "globalWhiteAddrs", "192.0.2.{1,2}")
		require.Equal(t, []int32{ok, no}, []int32{send("T"), send("U")})
		require.Regexp(t, `\["192.0.2.\{1,2}"].*\["T=PUB","U=SUB"]`, admin(ok, remoting.GetACLConfig, ""))
		require.Contains(t, admin(ok, remoting.GetACLVersion, ""), `"counter":3`)
		admin(ok, remoting.DeleteACLConfig, "", "accessKey", "app")
		require.Equal(t, no, send("T"))

		admin(ok, remoting.CreateUser, `{"password":"12345678"}`, "username", "app")
		admin(no, remoting.CreateUser, `{"password":"other"}`, "username", "app")
		admin(no, remoting.UpdateUser, `{"userStatus":"asleep"}`, "username", "app")
		require.JSONEq(t, `[{"username":"app","password":"12345678","userType":"Normal","userStatus":"enable"}]`, admin(ok, remoting.ListUsers, "", "filter", "pp"))
		require.Contains(t, admin(ok, remoting.GetUser, "", "username", "app"), `"password":"12345678"`)
		policy := func(resource, decision, more string) string {
			return fmt.Sprintf(`{"subject":"User:app","policies":[{"entries":[{"resource":%q,"actions":["Pub"],"decision":%q%s}]}]}`, resource, decision, more)
		}
		admin(no, remoting.CreateACL, policy("Topic:*T", "Allow", ""))
		admin(no, remoting.CreateACL, policy("Topic:T", "Allow", `,"sourceIps":["192.0.2"]`))
		require.Empty(t, admin(ok, remoting.GetACL, "", "subject", "User:app"))
		admin(ok, remoting.CreateACL, policy("Topic:*", "Allow", ""))
		admin(ok, remoting.UpdateACL, policy("Topic:U", "Deny", ""))
		require.Equal(t, []int32{ok, no}, []int32{send("T"), send("U")})
		require.Regexp(t, `Topic:\*.*Allow.*Topic:U.*Deny`, admin(ok, remoting.ListACLs, "", "subjectFilter", "app"))
		admin(ok, remoting.DeleteACL, "", "subject", "User:app", "resource", "Topic:U")
		require.Equal(t, ok, send("U"))
		admin(ok, remoting.UpdateUser, `{"userStatus":"disable"}`, "username", "app")
		require.Equal(t, no, send("U"))
		require.Contains(t, admin(ok, remoting.GetUser, "", "username", "app"), `"disable"`)
		admin(ok, remoting.UpdateUser, `{"userStatus":"enable"}`, "username", "app")
		admin(ok, remoting.UpdateACL, policy("Topic:U*", "Deny", `,"sourceIps":["0.0.0.0/0"]`))
		require.Equal(t, []int32{ok, no}, []int32{send("T"), send("U2")})
		require.Contains(t, admin(ok, remoting.GetACL, "", "subject", "User:app"), `"sourceIps":["0.0.0.0/0"]`)
		admin(ok, remoting.DeleteUser, "", "username", "app")
		require.Equal(t, no, send("U"))

		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Regexp(t, `(?s)# who may do what.*# of retry topics`, string(text))
	})
	inWorld(t, small("4.9"), func(t *testing.T, w *world) {
		require.Contains(t, w.peer().ask(remoting.ListUsers).Remark, "aclEnable=true")
	})
}
