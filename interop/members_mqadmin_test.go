//go:build interop

package interop_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/network"
)

// clusterCommands are the commands of mqadmin that take -c and change something, by the first digit of the release. After "~" stands
// a request, with a text that each member's answer must then have, or lack after "!". ROUND makes names and values new.
const clusterCommands = `5 createUser -u app -p first-secret -t Normal ~ users first-secret
5 updateUser -u app -p second-secret ~ users second-secret
5 updateUser -u app -s disable ~ users disable
5 createAcl -s User:app -r Topic:shop* -a Pub,Sub -d Allow ~ policies Topic:shop*
5 updateAcl -s User:app -r Topic:pay* -a Pub -d Deny ~ policies Topic:pay*
5 deleteAcl -s User:app -r Topic:shop* ~ policies !Topic:shop*
5 deleteUser -u app ~ users !second-secret
4 updateAclConfig -a old-app -s third-secret -i PUB ~ users third-secret
4 deleteAclConfig -a old-app ~ users !third-secret
4 updateGlobalWhiteAddr -g 127.0.0.1,192.0.2.ROUND ~ rules 192.0.2.ROUND
* updateBrokerConfig -k maxMessageSize -v 500ROUND ~ settings maxMessageSize=500ROUND
5 updateBrokerConfig -a true -k maxMessageSize -v 600ROUND ~ settings maxMessageSize=600ROUND
* updateTopic -t Orders ~ topics "Orders"
* updateTopicPerm -t Orders -p 2 ~ topics "perm":2
* updateSubGroup -g Shop ~ groups "Shop"
5 setConsumeMode -t Orders -g Shop -m POP -q 1ROUND ~ modes "popShareQueueNum":1ROUND
* deleteSubGroup -g Shop ~ groups !"Shop"
* deleteTopic -t Orders ~ topics !"Orders"
* cleanExpiredCQ
* cleanUnusedTopic
* deleteExpiredCommitLog`

// With -c, the real mqadmin sends some changes to every member, and stops at the first refusal.
func TestMqadminChangesABrokerGroupWhicheverMemberLeads(t *testing.T) {
	for _, l := range []wireLine{wireLines()[1], wire55()} {
		t.Run(l.version, func(t *testing.T) {
			if !inNamespace(t) {
				return
			}
			ns, peers := startOurs(t, namesrv.Options{}), strings.Split(trioPeers, ",")
			members, control := startProtectedMembers(t, ns.addr, peers)
			tool := &mqadmin{t, l.startJava(t, t.TempDir(), true, toolDriver, ns.addr), ns.addr}
			for round, leader := range peers {
				eventually(t, patience, tool.process, "the lead of "+leader, func() bool {
					return control.Transfer(t.Context(), peers, leader) == nil && members[round].Broker() != nil
				})
				tool.lists(tool.process, `shop +0 +`+leader+` +V\d_(?s)(.*shop +\d +127\.0\.0\.1:109\d1 +V\d_){2}`)
				for line := range strings.SplitSeq(strings.ReplaceAll(clusterCommands, "ROUND", strconv.Itoa(round)), "\n") {
					if line[0] == '*' || line[0] == l.version[0] {
						tool.changesCluster(line[2:], peers)
					}
				}
			}
		})
	}
}

func startProtectedMembers(t *testing.T, nameServer string, peers []string) (members []*broker.Member, control *consensus.Client) {
	protection := network.Protection{SecretFile: filepath.Join(t.TempDir(), "secret")}
	require.NoError(t, os.WriteFile(protection.SecretFile, []byte(rand.Text()+rand.Text()), 0o600))
	for _, self := range peers {
		o := &broker.Options{
			Name: "shop", Dir: t.TempDir(), Peers: peers, Self: self, NameServers: []string{nameServer},
			ACL: true, ACLFile: loopbackACL(t), HAProtection: protection, ElectionTimeout: 2 * time.Second,
		}
		_, err := o.SetProperties(strings.Join(smallMemberFiles(), "\n"))
		require.NoError(t, err)
		m, err := broker.StartMember(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		members = append(members, m)
	}
	control, err := consensus.NewClient(protection)
	require.NoError(t, err)
	return members, control
}

// changesCluster runs a line of clusterCommands.
func (a *mqadmin) changesCluster(line string, members []string) {
	command, check, checked := strings.Cut(line, " ~ ")
	out := a.shows("success", append(strings.Fields(command), "-c", "DefaultCluster")...)
	require.NotRegexp(a.t, "Exception|false$", out, command)
	if !checked {
		return
	}
	subject, text, _ := strings.Cut(check, " ")
	text, gone := strings.CutPrefix(text, "!")
	code := map[string]int32{
		"users": remoting.ListUsers, "policies": remoting.ListACLs, "rules": remoting.GetACLConfig, "settings": remoting.GetBrokerConfig,
		"topics": remoting.GetAllTopicConfig, "groups": remoting.GetAllSubscriptionGroups, "modes": remoting.GetAllRequestModes,
	}[subject]
	for _, addr := range members {
		eventually(a.t, patience, a.process, line+" on "+addr, func() bool {
			resp := ask(a.t, patience, addr, remoting.NewRequest(code))
			return resp.Code == remoting.Success && strings.Contains(string(resp.Body), text) != gone
		})
	}
}
