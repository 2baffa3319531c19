package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestAHugeFileIsRefusedWithItsNameAndLimit(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	cert, key := loopbackCertificate(t)
	const tls = "namesrv --port 0 --set tls.server.mode=enforcing --set tls.server.certPath="
	for _, tt := range []struct{ command, file, limit string }{
		{"broker --store STORE --port 0 --set aclEnable=true --set aclFile=FILE", "plain_acl.yml", "16"},
		{"broker --print -c FILE", "broker.conf", "4"},
		{"broker --print --tls-trust FILE", "trust.pem", "4"},
		{tls + "FILE --set tls.server.keyPath=KEY", "cert.pem", "4"},
		{tls + "CERT --set tls.server.keyPath=FILE", "key.pem", "4"},
		{"namesrv --port 0 --set kvConfigPath=FILE", "kvConfig.json", "256"},
		{"cat STORE --cursor FILE", "place", "256"},
		{"check STORE --cursor FILE", "place", "256"},
		{"check STORE", "config/topics.json", "256"},
		{"check STORE", "epochFileCheckpoint", "64"},
		{"repair STORE --list", "lost+found/repair.1/journal.json", "256"},
		{"send -t T --file FILE -n " + startBroker(t), "bodies", "4"},
	} {
		t.Run(tt.file, func(t *testing.T) {
			dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
			file := filepath.Join(dir, tt.file)
			require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o750))
			require.NoError(t, os.WriteFile(file, bytes.Repeat([]byte("x"), 5<<20), 0o600)) // a stream would be refused for its first zero
			require.NoError(t, os.Truncate(file, 257<<20))
			args := strings.Fields(tt.command)
			for i := range args {
				args[i] = strings.NewReplacer("STORE", dir, "FILE", file, "CERT", cert, "KEY", key).Replace(args[i])
			}
			status, out, errOut := call(t, args...)
			require.NotEqual(t, cli.StatusFine, status)
			require.Regexp(t, filepath.Base(file)+".* the limit of "+tt.limit+" MiB", out+errOut)
		})
	}
}

func TestAnErrorShortensAHugeArgument(t *testing.T) {
	t.Parallel()
	dir, huge := reporttest.BadDayStore(t), strings.Repeat("ü", 50_000)
	for _, args := range [][]string{{"get", dir, "-t", huge, "--key", "k"}, {"get", dir, "--key", huge}, {"check", huge}, {"check", huge, "--json"}} {
		status, _, errOut := call(t, args...)
		require.Positive(t, status)
		require.Contains(t, errOut, " more bytes]")
		require.Less(t, len(errOut), 8<<10)
	}
}
