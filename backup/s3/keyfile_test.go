package s3_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup/s3"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
)

func credentialsFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "credentials")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// program writes a script into a folder with a space in its name.
func program(t *testing.T, script string) string {
	t.Helper()
	ostest.SkipOnWindows(t, "has no sh")
	path := filepath.Join(t.TempDir(), "my tools", "keys")
	require.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	return path
}

func TestValuesAreReadAsAmazonsToolsReadThem(t *testing.T) {
	for text, want := range map[string]string{
		"[default]\nID = a\nSECRET = te#st;x":                               "te#st;x",
		"[default]\nID = a\nSECRET = s # note":                              "s",
		"[default]\nID = a\nSECRET = s\t; note":                             "s",
		"[default]\nID = a\nSECRET = \"s\"":                                 "s",
		"[default]\nSECRET=s=%(x)s:\\\nID=a":                                `s=%(x)s:\`,
		"\ufeff# note\r\n[ default ]\r\nID: a\r\nAWS_SECRET_ACCESS_KEY = s": "s",
		"[other]\nSECRET = x\n[default] # note\nID = a\nSECRET = s":         "s",
		"[default]\nID = a\nSECRET = s\ncredential_process = missing":       "s",
	} {
		text = strings.NewReplacer("_SECRET", "_SECRET", "ID", "aws_access_key_id", "SECRET", "aws_secret_access_key").Replace(text)
		got, err := s3.KeysInFile(t.Context(), credentialsFile(t, text))
		require.NoError(t, err, text)
		require.Equal(t, credentials.Value{AccessKeyID: "a", SecretAccessKey: want, SignerType: credentials.SignatureV4}, got, text)
	}
}

func TestAProgramGetsItsArguments(t *testing.T) {
	path := program(t, `echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "'"$#:$1"'"}'`)
	for command, want := range map[string]string{
		`"` + path + `"`:                    "0:",
		`"` + path + `" "a  b" c`:           "2:a  b",
		`'` + path + `' 'x|y' # note`:       "1:x|y",
		`"` + path + `" --role=a#$HOME`:     "1:--role=a#$HOME",
		strings.ReplaceAll(path, " ", `\ `): "0:",
	} {
		got, err := s3.KeysInFile(t.Context(), credentialsFile(t, "[default]\ncredential_process = "+command))
		require.NoError(t, err, command)
		require.Equal(t, want, got.SecretAccessKey)
	}
}

func TestAProfileThatFailsIsExplainedWithoutItsSecrets(t *testing.T) {
	runs := func(script string) string { return fmt.Sprintf("credential_process = %q hush", program(t, script)) }
	for setting, want := range map[string]string{
		runs("echo hush; echo hush >&2; exit 3"): "exit status 3",
		runs("echo hush"):                        "must print JSON",
		runs("exec yes hush"):                    "run it by hand",
		runs(`echo '{"Version": 2, "AccessKeyId": "a", "SecretAccessKey": "hush"}'`): `"Version": 1`,
		"credential_process = /missing hush":                                         "/missing",
		"credential_process = echo hush | cat":                                       "in quotes",
		`credential_process = echo "hush`:                                            "close each quote",
		"role_arn = x\naws_access_key_id = a\naws_secret_access_key = hush":          "role_arn",
	} {
		_, err := s3.KeysInFile(t.Context(), credentialsFile(t, "[default]\n"+setting))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hush")
	}
}

func TestAProgramRunsAgainWhenItsKeysHaveExpired(t *testing.T) {
	path := program(t, `echo >>"$0.runs"; echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "s", "SessionToken": "'$(wc -l <"$0.runs")'", "Expiration": "2100-01-01T00:00:00Z"}'`)
	w := newWire(t)
	w.fault = func(to http.ResponseWriter, r *http.Request) bool {
		return strings.HasSuffix(r.URL.Path, "late") && refuse(400, "ExpiredToken")(to, r)
	}
	b := w.open(t, s3.Options{CredentialsFile: credentialsFile(t, fmt.Sprintf("[default]\ncredential_process = %q", path))})
	require.NoError(t, b.Delete(t.Context(), "a"))
	require.ErrorContains(t, b.Delete(t.Context(), "late"), "have expired")
	require.NoError(t, b.Delete(t.Context(), "a"))
	require.Equal(t, []string{"1", "1", "2"}, w.sent("X-Amz-Security-Token"))
}

// hangsOnce is a program whose first run never ends. A child holds its output open until the test's folder is gone.
const hangsOnce = `if mkdir "$0.hung"; then (while [ -e "$0" ]; do sleep 1; done) & wait; fi
echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "s"}'`

func TestAProgramThatHangsEndsWithItsRequest(t *testing.T) {
	path := program(t, hangsOnce)
	b := newWire(t).open(t, s3.Options{CredentialsFile: credentialsFile(t, fmt.Sprintf("[default]\ncredential_process = %q", path))})
	ctx, cancel := context.WithCancel(t.Context())
	failed := make(chan error)
	go func() { failed <- b.Delete(ctx, "a") }()
	require.Eventually(t, func() bool { _, err := os.Stat(path + ".hung"); return err == nil }, time.Minute, time.Millisecond)
	cancel()
	require.ErrorIs(t, <-failed, context.Canceled)
	if err := b.Delete(t.Context(), "a"); err != nil { // it may share the result of the first run
		require.ErrorContains(t, err, "canceled")
	}
	require.NoError(t, b.Delete(t.Context(), "a"))
}

func TestAProgramThatHangsHasADeadline(t *testing.T) {
	longtest.Only(t)
	_, err := s3.KeysInFile(t.Context(), credentialsFile(t, fmt.Sprintf("[default]\ncredential_process = %q", program(t, hangsOnce))))
	require.ErrorContains(t, err, "has not ended within 20s")
}

func FuzzProfile(f *testing.F) {
	f.Add([]byte("[default]\naws_access_key_id = \"a\" # b\ns3 =\n  x = `y`\n[default.b]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		for name := range s3.ParseProfile(text, "default") {
			require.Equal(t, strings.ToLower(name), name)
		}
	})
}
