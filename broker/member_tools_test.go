package broker_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/network"
)

// clusterTool sends what mqadmin sends with -c: the same request to one member after the other.
type clusterTool struct {
	*guardedSet
	order []string
	keys  network.Credentials
}

// newClusterTool starts a group in which only signatures give rights.
func newClusterTool(t *testing.T) *clusterTool {
	g := startGuardedSet(t)
	return &clusterTool{g, slices.Sorted(maps.Keys(g.members)), network.Credentials{AccessKey: "admin", SecretKey: "abc#def"}}
}

// lead makes a member the leader, and waits until all members serve.
func (c *clusterTool) lead(place int) {
	control, err := consensus.NewClient(c.options[c.order[0]].HAProtection)
	require.NoError(c.t, err)
	c.await(func() bool {
		return c.members[c.order[place]].Broker() != nil || control.Transfer(c.t.Context(), c.order, c.order[place]) == nil
	})
	for i, addr := range c.order {
		c.await(func() bool {
			resp, err := c.ask(addr, c.keys, with(remoting.GetBrokerConfig))
			return err == nil && resp.Code == remoting.Success && remoting.FromFollower(resp) == (i != place)
		})
	}
}

func (c *clusterTool) ask(addr string, keys network.Credentials, req *remoting.Command) (*remoting.Command, error) {
	signed := withText(remoting.NewRequest(req.Code, slices.Clone(req.Fields)...), string(req.Body))
	remoting.Sign(signed, &keys)
	return c.call(addr, signed)
}

// run returns the first refusal, at which mqadmin stops.
func (c *clusterTool) run(req *remoting.Command) error {
	for _, addr := range c.order {
		resp, err := c.ask(addr, c.keys, req)
		if err != nil {
			return err
		}
		if resp.Code != remoting.Success {
			return fmt.Errorf("request %d to %s: %s", req.Code, addr, resp.Remark)
		}
	}
	return nil
}

// changes runs a command, and checks that it has brought a text into the answers of all members, or removed it.
func (c *clusterTool) changes(req *remoting.Command, look int32, text string, there bool) {
	c.t.Helper()
	shown := func() (n int) {
		for _, addr := range c.order {
			resp, err := c.ask(addr, c.keys, with(look))
			require.NoError(c.t, err)
			require.Equal(c.t, remoting.Success, resp.Code, resp.Remark)
			n += min(1, bytes.Count(resp.Body, []byte(text)))
		}
		return n
	}
	want := map[bool]int{true: len(c.order)}
	require.Equal(c.t, want[!there], shown(), "%s before request %d", text, req.Code)
	require.NoError(c.t, c.run(req))
	require.Equal(c.t, want[there], shown(), "%s after request %d", text, req.Code)
}

// requireValid checks whether each member accepts a user's signature.
func (c *clusterTool) requireValid(user, password string, valid bool) {
	c.t.Helper()
	for _, addr := range c.order {
		resp, err := c.ask(addr, network.Credentials{AccessKey: user, SecretKey: password}, with(remoting.GetAllTopicConfig))
		require.NoError(c.t, err)
		require.Equal(c.t, valid, resp.Code == remoting.Success, "%s on %s: %s", user, addr, resp.Remark)
	}
}

func userChange(code int32, name, password, kind string) *remoting.Command {
	return withText(with(code, "username", name), fmt.Sprintf(`{"username":%q,"password":%q,"userType":%q}`, name, password, kind))
}

func policyChange(code int32, resource string) *remoting.Command {
	const body = `{"subject":"User:app","policies":[{"entries":[{"resource":%q,"actions":["Pub"],"decision":"Allow"}]}]}`
	return withText(with(code, "subject", "User:app"), fmt.Sprintf(body, resource))
}

func TestEachChangeOfMqadminPassesAllMembersWhicheverLeads(t *testing.T) {
	longtest.Only(t)
	c := newClusterTool(t)
	for place := range c.order {
		c.lead(place)
		c.changeUsers()
		c.changeAccounts(place)
		setting := fmt.Sprint("maxMessageSize=", 5000+place)
		c.changes(withBody(remoting.UpdateBrokerConfig, setting), remoting.GetBrokerConfig, setting, true)
		for _, code := range []int32{remoting.CleanExpiredQueues, remoting.CleanUnusedTopic, remoting.DeleteExpiredLog} {
			require.NoError(t, c.run(with(code)))
		}
		c.deleteTopic(c.order[place])
	}
}

// changeUsers runs the commands of mqadmin 5. Each round repeats the requests of the one before.
func (c *clusterTool) changeUsers() {
	c.changes(userChange(remoting.CreateUser, "app", "first-secret", "Normal"), remoting.ListUsers, "first-secret", true)
	require.ErrorContains(c.t, c.run(userChange(remoting.CreateUser, "app", "other-secret", "Normal")), "already exists")
	c.changes(userChange(remoting.UpdateUser, "app", "second-secret", ""), remoting.ListUsers, "second-secret", true)
	c.changes(policyChange(remoting.CreateACL, "Topic:shop*"), remoting.ListACLs, "Topic:shop*", true)
	c.changes(policyChange(remoting.UpdateACL, "Topic:pay*"), remoting.ListACLs, "Topic:pay*", true)
	c.changes(with(remoting.DeleteACL, "subject", "User:app", "resource", "Topic:shop*"), remoting.ListACLs, "Topic:shop*", false)
	c.requireValid("app", "second-secret", true)
	require.NoError(c.t, c.run(with(remoting.DeleteUser, "username", "app")))
	c.requireValid("app", "second-secret", false)
}

// changeAccounts runs the commands of mqadmin 4.9.
func (c *clusterTool) changeAccounts(round int) {
	c.changes(with(remoting.UpdateACLConfig, "accessKey", "old-app", "secretKey", "third-secret"), remoting.GetACLConfig, "third-secret", true)
	c.changes(with(remoting.DeleteACLConfig, "accessKey", "old-app"), remoting.GetACLConfig, "third-secret", false)
	white := fmt.Sprint("192.0.2.", round)
	c.changes(with(remoting.UpdateWhiteAddresses, "globalWhiteAddrs", white), remoting.GetACLConfig, white, true)
}

// deleteTopic acts like deleteTopic of the Java library, which unlike the command also asks the slaves.
func (c *clusterTool) deleteTopic(leader string) {
	has := func() bool {
		resp, err := c.ask(leader, c.keys, with(remoting.GetTopicConfig, "topic", "Gone"))
		return err == nil && resp.Code == remoting.Success
	}
	_, err := c.ask(leader, c.keys, creation("Gone", ""))
	require.NoError(c.t, err)
	require.True(c.t, has())
	require.NoError(c.t, c.run(with(remoting.DeleteTopicInBroker, "topic", "Gone")))
	require.False(c.t, has())
}

func TestChangesOfRulesThroughAFollower(t *testing.T) {
	c := newClusterTool(t)
	c.lead(2)
	admin, follower := c.keys, c.order[0]
	through := func(keys network.Credentials, req *remoting.Command) error {
		resp, err := c.ask(follower, keys, req)
		if err == nil && resp.Code != remoting.Success {
			return errors.New(resp.Remark)
		}
		return err
	}
	deletion := with(remoting.DeleteUser, "username", "RocketMQ")

	// They need their rights, and a mistyped name is refused.
	require.ErrorContains(t, through(network.Credentials{AccessKey: "RocketMQ", SecretKey: "12345678"}, deletion), "not permitted")
	require.ErrorContains(t, through(admin, with(remoting.DeleteUser, "username", "RocketMq")), "does not exist")

	// One request is enough. Its receipt does not serve another signature.
	before, err := os.ReadFile(c.options[c.order[2]].ACLFile)
	require.NoError(t, err)
	require.NoError(t, through(admin, deletion))
	c.requireValid("RocketMQ", "12345678", false)
	require.ErrorContains(t, through(network.Credentials{AccessKey: "admin", SecretKey: "guessed"}, deletion), "signature refused")

	// The receipt ends when the user returns by an edit of the files.
	for _, o := range c.options {
		require.NoError(t, os.WriteFile(o.ACLFile, before, 0o600))
	}
	require.NoError(t, through(admin, deletion))
	for _, o := range c.options {
		rules, err := os.ReadFile(o.ACLFile)
		require.NoError(t, err)
		require.NotContains(t, string(rules), "12345678")
	}

	// Administrators change their own password, and delete themselves.
	require.NoError(t, c.run(userChange(remoting.UpdateUser, "admin", "next-secret", "")))
	require.ErrorContains(t, c.run(userChange(remoting.UpdateUser, "admin", "stolen", "")), "signature refused")
	c.keys.SecretKey = "next-secret"
	require.NoError(t, c.run(with(remoting.DeleteUser, "username", "admin")))
	c.requireValid("admin", "next-secret", false)
}
