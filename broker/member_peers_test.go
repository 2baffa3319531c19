package broker_test

import (
	"bytes"
	"crypto/rand"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/network"
)

// guardedSet is a group whose members each have a file of access rules and one of settings.
type guardedSet struct {
	*memberSet
	options map[string]*broker.Options
}

func newSecret(t *testing.T) network.Protection {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(rand.Text()+rand.Text()), 0o600))
	return network.Protection{SecretFile: file}
}

func startGuardedSet(t *testing.T) *guardedSet {
	g := &guardedSet{&memberSet{t: t, members: map[string]*broker.Member{}, client: newClient(t)}, map[string]*broker.Options{}}
	secret, peers := newSecret(t), []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	for _, self := range peers {
		o, _ := guarded(t)
		o.Dir, o.Store.FS, o.Peers, o.Self, o.ConfigFile = t.TempDir(), nil, peers, self, filepath.Join(t.TempDir(), "broker.conf")
		o.HAProtection, o.ElectionTimeout = secret, 300*time.Millisecond
		o.Tuning().ReserveTime = true
		g.options[self] = &o
		g.start(self)
	}
	for _, addr := range peers {
		g.await(func() bool { _, err := g.call(addr, remoting.NewRequest(remoting.GetBrokerConfig)); return err == nil })
	}
	return g
}

func (g *guardedSet) start(addr string) {
	m, err := broker.StartMember(g.t.Context(), g.options[addr])
	require.NoError(g.t, err)
	g.t.Cleanup(func() { require.NoError(g.t, m.Shutdown(g.t.Context())) })
	g.members[addr] = m
}

// administer repeats a request until a leader accepts it with a remark that matches.
func (g *guardedSet) administer(req *remoting.Command, remark string) (leader string) {
	remoting.Sign(req, &network.Credentials{AccessKey: "admin", SecretKey: "abc#def"})
	g.await(func() bool {
		for leader = range g.members {
			if resp, err := g.call(leader, req); err == nil && resp.Code == remoting.Success {
				return regexp.MustCompile(remark).MatchString(resp.Remark)
			}
		}
		return false
	})
	return leader
}

const changedKey = "a-changed-key"

func changeOfKey() *remoting.Command {
	return with(remoting.UpdateACLConfig, "accessKey", "RocketMQ", "secretKey", changedKey)
}

func TestRulesAndSettingsHoldOnTheNextLeader(t *testing.T) {
	g := startGuardedSet(t)
	g.administer(withBody(remoting.UpdateBrokerConfig, "fileReservedTime=500\nmaxMessageSize=1000"), "^$")
	g.administer(creation("T", "+reserve.time=24"), "")
	first := g.administer(changeOfKey(), "^$")
	g.kill(first)
	g.administer(with(remoting.UpdateACLConfig, "accessKey", "late", "secretKey", "12345678"), "not yet saved on "+first)

	send := func(addr, secret string, size int) int32 {
		req := sendOf("T", strings.Repeat("x", size))
		remoting.Sign(req, &network.Credentials{AccessKey: "RocketMQ", SecretKey: secret})
		if resp, err := g.call(addr, req); err == nil {
			return resp.Code
		}
		return -1
	}
	g.await(func() bool {
		for addr, m := range g.members {
			if send(addr, "12345678", 1) == remoting.Success {
				t.Error("the old key works on", addr)
			}
			if b := m.Broker(); b != nil && send(addr, changedKey, 1) == remoting.Success && send(addr, changedKey, 1001) == remoting.MessageIllegal {
				return b.Store().Retention().MaxAge == 500*time.Hour && b.Store().Retention().TopicAge("T") == 24*time.Hour
			}
		}
		return false
	})

	g.start(first) // without reading its file of settings
	g.await(func() bool {
		rules, err := os.ReadFile(g.options[first].ACLFile) // Windows refuses while the member replaces the file
		return err == nil && bytes.Contains(rules, []byte("accessKey: late"))
	})
	g.await(func() bool {
		return strings.Contains(g.members[first].Status().Differs, "its fileReservedTime differs")
	})
	for addr, o := range g.options {
		g.kill(addr)
		require.NotEmpty(t, filesWith(t, o.ConfigFile, "fileReservedTime=500"))
		require.Empty(t, filesWith(t, o.Dir, changedKey))
	}
}

func TestAMemberThatWasDownNeverServesADeletedAccount(t *testing.T) {
	g := startGuardedSet(t)
	absent := slices.Collect(maps.Keys(g.members))[0]
	g.kill(absent)
	g.administer(with(remoting.DeleteUser, "username", "RocketMQ"), "not yet saved on "+absent)
	g.start(absent)
	req := with(remoting.GetAllTopicConfig)
	remoting.Sign(req, &network.Credentials{AccessKey: "RocketMQ", SecretKey: "12345678"})
	g.await(func() bool {
		resp, err := g.call(absent, req)
		if err == nil && resp.Code == remoting.Success {
			t.Error("the deleted account is served")
		}
		return err == nil
	})
}

// filesWith returns the files at or below a path that contain a text.
func filesWith(t *testing.T, root, text string) (found []string) {
	require.NoError(t, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, []byte(text)) {
			found = append(found, path)
		}
		return err
	}))
	return found
}
