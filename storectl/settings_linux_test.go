package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// pinnedFile returns a file that cannot be replaced: a mount point, or without root a file in a read-only directory.
func pinnedFile(t *testing.T, text string, writable bool) string {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	if os.Geteuid() != 0 {
		if !writable {
			require.NoError(t, os.Chmod(file, 0o400))
		}
		require.NoError(t, os.Chmod(dir, 0o500))
		t.Cleanup(func() { require.NoError(t, os.Chmod(dir, 0o700)) })
		return file
	}
	if err := syscall.Mount(file, file, "", syscall.MS_BIND, ""); err != nil {
		t.Skipf("root ignores permissions, and may not mount here: %v", err)
	}
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(file, syscall.MNT_DETACH)) })
	if !writable {
		require.NoError(t, syscall.Mount("", file, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	}
	return file
}

func TestServersChangeFilesThatCannotBeReplaced(t *testing.T) {
	t.Parallel()
	for name, writable := range map[string]bool{"writable": true, "read-only": false} {
		t.Run(name, func(t *testing.T) {
			conf, acl := pinnedFile(t, "brokerPermission = 6\n", writable), pinnedFile(t, "globalWhiteRemoteAddresses: [127.0.0.1]\n", writable)
			stored, kv := pinnedFile(t, "", writable), pinnedFile(t, `{"configTable":{}}`, writable)
			log := &guarded{}
			mq, err := rocketstoretest.Open(t.Context(), &rocketstoretest.Options{
				Broker: broker.Options{ConfigFile: conf, ACL: true, ACLFile: acl, Logger: slog.New(slog.NewTextHandler(log, nil))},
			})
			require.NoError(t, err)
			defer func() { require.NoError(t, mq.Close(t.Context())) }()
			n := startNamesrv(t, "--set", "configStorePath="+stored, "--set", "kvConfigPath="+kv)
			c, err := remoting.NewClient(nil)
			require.NoError(t, err)
			defer c.Close()
			ask := func(addr string, req *remoting.Command, body string) *remoting.Command {
				req.Body = []byte(body)
				resp, err := c.Call(t.Context(), addr, req)
				require.NoError(t, err)
				return resp
			}
			request, field := remoting.NewRequest, remoting.String

			require.Equal(t, remoting.Success, ask(mq.BrokerAddr(), request(remoting.UpdateBrokerConfig), "brokerPermission=4").Code)
			require.Contains(t, string(ask(mq.BrokerAddr(), request(remoting.GetBrokerConfig), "").Body), "brokerPermission=4")
			require.Equal(t, remoting.Success, ask(n.namesrv, request(remoting.UpdateNameServerConfig), "orderMessageEnable=true").Code)
			require.Contains(t, string(ask(n.namesrv, request(remoting.GetNameServerConfig), "").Body), "orderMessageEnable=true")
			const updateACL = 50
			account := ask(mq.BrokerAddr(), request(updateACL, field("accessKey", "shop-app"), field("secretKey", "an-example")), "")
			value := ask(n.namesrv, request(remoting.PutKVConfig, field("namespace", "ns"), field("key", "k"), field("value", "v")), "")
			if !writable {
				require.Contains(t, log.String(), "lasts until the broker stops")
				require.Contains(t, account.Remark, "make the file writable")
				require.Contains(t, value.Remark, "kvConfigPath")
				return
			}
			for file, want := range map[string]string{conf: "^brokerPermission=4\n$", acl: "shop-app", stored: "orderMessageEnable=true", kv: `"ns"`} {
				text, err := os.ReadFile(file)
				require.NoError(t, err)
				require.Regexp(t, want, string(text))
				require.NoFileExists(t, file+".tmp")
			}
		})
	}
}
