//go:build interop

package interop_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/network"
)

// userCommands are run by mqadmin. Each user has the password "password".
const userCommands = `createUser -u root -p password -t Super
createUser -u gone -p password -t Super
updateUser -u gone -s disable
createUser -u nobody -p password -t Normal
createUser -u shop -p password -t Normal
createAcl -s User:shop -r Topic:shop*,Group:shop* -a Pub,Sub -d Allow
updateAcl -s User:shop -r Topic:shop-pay* -a Pub -d Deny
createUser -u near -p password -t Normal
createAcl -s User:near -r Topic:*,Group:* -a All -d Allow -i 127.0.0.0/8
updateAcl -s User:near -r Topic:shop-pay -a All -d Deny -i 127.0.0.1
updateAcl -s User:near -r Topic:other -a All -d Deny -i 192.0.2.0/24
createUser -u ops -p password -t Normal
createAcl -s User:ops -r * -a Get,List -d Allow
updateAcl -s User:ops -r Topic:shop*,Group:shop -a Create,Update -d Allow
updateAcl -s User:ops -r Topic:other -a Delete -d Allow`

// The real 5.5.0 stores users and enforces their rules. Ours must decide alike: after a conversion, and after the same commands.
func TestRulesOfACL2HaveTheSameEffect(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	const realAddr, ourAddr, providers = "127.0.0.1:10911", "127.0.0.1:10921", "org.apache.rocketmq.auth."
	ns, dir, converted := startOurs(t, namesrv.Options{}), t.TempDir(), filepath.Join(t.TempDir(), "new")
	tool := &mqadmin{t, wire55().startJava(t, t.TempDir(), true, "rocketstore.interop.ToolDriver", ns.addr), ns.addr}
	createUsers := func(addr string) {
		for command := range strings.Lines(userCommands) {
			tool.shows("success", append(strings.Fields(command), "-b", addr)...)
		}
	}
	withReal := func(dir, enforced string, use func()) {
		p := wire55().startBroker(t, ns.addr, map[string]string{
			"storePathRootDir": dir, "storePathCommitLog": filepath.Join(dir, "commitlog"), "waitTimeMillsInSendQueue": "60000",
			"authenticationEnabled": enforced, "authenticationMetadataProvider": providers + "authentication.provider.LocalAuthenticationMetadataProvider",
			"authorizationEnabled": enforced, "authorizationMetadataProvider": providers + "authorization.provider.LocalAuthorizationMetadataProvider",
		})
		eventually(t, 2*patience, p, "the start", func() bool { return strings.Contains(p.log.String(), "boot success") })
		use()
		require.NoError(t, p.cmd.Process.Kill())
		<-p.gone
	}
	withReal(dir, "false", func() {
		createUsers(realAddr)
		createTypedTopic(t, realAddr, "shop", "NORMAL")
		require.Equal(t, remoting.Success, askAs(t, realAddr, "root", remoting.SendMessage, "shop").Code)
	})
	source, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	report, err := convert.Store(t.Context(), source, converted, nil)
	require.NoError(t, err)
	require.Empty(t, report.Lost)

	var want []string
	withReal(converted, "true", func() { want = deniedRequests(t, realAddr) })
	require.Contains(t, want, "shop: request 10 on shop-pay")
	require.NotContains(t, want, "shop: request 10 on shop")
	for _, topic := range []string{"shop", "shop-pay", "other"} { // we refuse more: the group reads a topic that is denied to the user
		want = append(want, fmt.Sprintf("near: request %d on %s", remoting.DeleteSubscriptionGroup, topic))
	}
	b := startOurBroker(t, broker.Options{Port: 10921, Dir: t.TempDir(), ACL: true, ACLFile: filepath.Join(converted, "config", "rocketstoreAcl.yml")})
	require.ElementsMatch(t, want, deniedRequests(t, ourAddr))
	b.stop(t)

	startOurBroker(t, broker.Options{Port: 10921, Dir: t.TempDir(), ACL: true, ACLFile: loopbackACL(t)})
	createUsers(ourAddr)
	tool.shows(`Topic:other.*All.*192.0.2.0/24.*Deny`, "getAcl", "-b", ourAddr, "-s", "User:near")
	require.Equal(t, remoting.Success, ask(t, patience, ourAddr, remoting.NewRequest(remoting.UpdateWhiteAddresses)).Code)
	require.ElementsMatch(t, want, deniedRequests(t, ourAddr))
}

// askAs sends a request with the fields of all codes.
func askAs(t *testing.T, addr, user string, code int32, topic string) *remoting.Command {
	req := remoting.NewRequest(code, remoting.String("topic", topic))
	for field := range strings.FieldsSeq(`consumerGroup=shop group=shop groupName=shop producerGroup=P defaultTopic=TBW102 defaultTopicQueueNums=1
		queueId=0 sysFlag=0 bornTimestamp=1 flag=0 queueOffset=0 maxMsgNums=1 commitOffset=0 suspendTimeoutMillis=0 subVersion=0 key=k maxNum=1
		beginTimestamp=0 endTimestamp=1 readQueueNums=1 writeQueueNums=1 perm=6 topicFilterType=SINGLE_TAG order=false timestamp=0 isForce=true`) {
		name, value, _ := strings.Cut(field, "=")
		req.Fields.Set(name, value)
	}
	req.Body = []byte("x")
	remoting.Sign(req, &network.Credentials{AccessKey: user, SecretKey: "password"})
	return ask(t, patience, addr, req)
}

func deniedRequests(t *testing.T, addr string) (list []string) {
	denial := regexp.MustCompile("not permitted|has no permission|is disabled")
	for _, code := range []int32{
		remoting.CreateTopic, remoting.SendMessage, remoting.PullMessage, remoting.QueryMessage, remoting.UpdateConsumerOffset,
		remoting.QueryConsumerOffset, remoting.InvokeResetOffset, remoting.GetTopicStats, remoting.GetConsumeStats, remoting.GetSubscriptionGroup,
		remoting.GetConsumerListByGroup, remoting.ListUsers, remoting.DeleteSubscriptionGroup, remoting.DeleteTopicInBroker,
	} {
		for _, user := range []string{"root", "gone", "nobody", "shop", "near", "ops"} {
			for _, topic := range []string{"shop", "shop-pay", "other"} {
				if denial.MatchString(askAs(t, addr, user, code, topic).Remark) {
					list = append(list, fmt.Sprintf("%s: request %d on %s", user, code, topic))
				}
			}
		}
	}
	return list
}
