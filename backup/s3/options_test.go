package s3_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup/s3"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

func TestEachServiceGetsItsHostNameAndRegion(t *testing.T) {
	t.Setenv("AWS_REGION", "us-west-2")
	for host, want := range map[string]string{
		"s3.eu-west-1.amazonaws.com":           "archive.s3.eu-west-1.amazonaws.com/p/a eu-west-1",
		"s3.dualstack.eu-west-1.amazonaws.com": "archive.s3.dualstack.eu-west-1.amazonaws.com/p/a eu-west-1",
		"s3.amazonaws.com":                     "archive.s3.us-west-2.amazonaws.com/p/a us-west-2",
		"s3-accelerate.amazonaws.com":          "archive.s3.us-west-2.amazonaws.com/p/a us-west-2",
		"oss-cn-hangzhou.aliyuncs.com":         "archive.oss-cn-hangzhou.aliyuncs.com/p/a us-west-2",
		"cos.ap-beijing.myqcloud.com":          "archive.cos.ap-beijing.myqcloud.com/p/a us-west-2",
		"obs.cn-north-4.myhuaweicloud.com:443": "archive.obs.cn-north-4.myhuaweicloud.com/p/a us-west-2",
		"notmyqcloud.com":                      "notmyqcloud.com/archive/p/a us-west-2",
	} {
		w := newWire(t)
		w.fault = answer(204, "")
		require.NoError(t, w.open(t, s3.Options{Endpoint: "https://" + host}).Delete(t.Context(), "a"))
		to, region := w.requests[0].URL, strings.Split(w.sent("Authorization")[0], "/")[2]
		require.Equal(t, want, to.Host+to.Path+" "+region)
	}
}

func TestARefusedPutNamesTheSetting(t *testing.T) {
	for _, tt := range []struct {
		f    fault
		want string
	}{
		{refuse(403, "PathStyleDomainForbidden"), "--s3-virtual-host"},
		{refuse(403, "VirtualHostDomainRequired"), "--s3-virtual-host"},
		{refuse(403, "SecondLevelDomainForbidden"), "--s3-virtual-host"},
		{refuse(404, "NoSuchKey"), "--s3-virtual-host"},
		{refuse(403, "AccessDenied"), "--s3-sse"},
		{refuse(400, "InvalidStorageClass"), "choose a storage class"},
		{refuse(400, "KMS.NotFoundException"), "check the KMS key"},
		{refuse(404, "kms:KeyNotFound"), "check the KMS key"},
		{refuse(501, "NotImplemented"), "check that it has this server-side encryption"},
		{refuse(400, "ExpiredToken"), "AWS_SHARED_CREDENTIALS_FILE"},
		{answer(301, "<Error><Code>PermanentRedirect</Code><Region>eu-west-1</Region></Error>"), "the service names eu-west-1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			w.fault = tt.f
			err := w.open(t, s3.Options{KMSKey: "k"}).Put(t.Context(), "a", nil)
			require.ErrorContains(t, err, tt.want)
			require.NotErrorIs(t, err, fs.ErrNotExist)
		})
	}
}

func TestOnlyPutsAskForEncryptionAndTheClaimHasNoClass(t *testing.T) {
	for o, want := range map[s3.Options][2]string{
		{SSE: "AES256"}: {"AES256", ""}, {SSE: "aws:kms"}: {"aws:kms", ""}, {KMSKey: "k"}: {"aws:kms", "k"}, {}: {},
	} {
		w := newWire(t)
		o.StorageClass = "STANDARD_IA"
		b := w.open(t, o)
		require.NoError(t, b.Put(t.Context(), bucket.ClaimName(1, 1, 1), []byte("x")))
		require.NoError(t, b.Put(t.Context(), "a", []byte("x"))) // this one is read back
		require.Equal(t, []string{want[0], want[0], ""}, w.sent("X-Amz-Server-Side-Encryption"))
		require.Equal(t, []string{want[1], want[1], ""}, w.sent("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"))
		require.Equal(t, []string{"", "STANDARD_IA", ""}, w.sent("X-Amz-Storage-Class"))
	}
}

func TestOptionsThatCannotWorkAreRefused(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "a")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	for o, want := range map[s3.Options]string{
		{SSE: "aes"}:                                "want AES256 or aws:kms",
		{SSE: "AES256", KMSKey: "k"}:                "goes with",
		{StorageClass: "glacier"}:                   "must be thawed",
		{StorageClass: "a b"}:                       "invalid storage class",
		{CredentialsFile: "f", AccessKey: "a"}:      "choose one",
		{CredentialsFile: t.TempDir() + "/missing"}: "missing",
	} {
		o.Endpoint = "http://s3.test"
		_, err := s3.Open("s3://archive", &o)
		require.ErrorContains(t, err, want)
	}
}

func writeKeys(t *testing.T, path, name string) {
	t.Helper()
	text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = hush\naws_session_token = token-%[1]s\n", name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func TestAReaderWaitsUntilExpiredKeysInAFileAreRenewed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path)
	synctest.Test(t, func(t *testing.T) {
		writeKeys(t, path, "first")
		w := newWire(t)
		b := w.persistent(t)
		require.NoError(t, b.Delete(t.Context(), "a"))
		writeKeys(t, path, "second")
		require.NoError(t, b.Delete(t.Context(), "a"))
		require.Equal(t, []string{"token-first", "token-second"}, w.sent("X-Amz-Security-Token"))

		w.fault = func(to http.ResponseWriter, r *http.Request) bool {
			return !strings.Contains(r.Header.Get("Authorization"), "=third/") && refuse(400, "ExpiredToken")(to, r)
		}
		time.AfterFunc(time.Minute, func() { writeKeys(t, path, "third") })
		require.NoError(t, b.Delete(t.Context(), "a"))
	})
}

func TestAFileWithoutKeysIsNamedAndNoRequestIsSent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "credentials")
	writeKeys(t, path, "first")
	w := newWire(t)
	b := w.open(t, s3.Options{CredentialsFile: path})
	refused := func() {
		_, err := b.Get(t.Context(), "a", 0, -1)
		require.ErrorContains(t, err, "gives no keys")
		require.ErrorContains(t, err, path)
		require.NotContains(t, err.Error(), "hush")
		require.NotErrorIs(t, err, fs.ErrNotExist)
	}
	for _, text := range []string{"", "hush", "[default]\n", "[default]\naws_secret_access_key = hush\n"} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		refused()
	}
	require.NoError(t, os.Remove(path))
	refused()
	require.Empty(t, w.requests)
}

func TestErrorsNameTheRole(t *testing.T) {
	roles := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/granted" {
			http.Error(w, "hush", http.StatusForbidden)
			return
		}
		fmt.Fprint(w, `{"AccessKeyId": "role", "SecretAccessKey": "hush", "Token": "t", "Expiration": "2999-01-01T00:00:00Z"}`)
	}))
	defer roles.Close()
	t.Setenv("AWS_ROLE_ARN", "arn:shop")
	for path, want := range map[string]string{
		"/granted": "403 AccessDenied: check the keys of the instance role arn:shop",
		"/refused": "the instance role arn:shop gives no keys",
	} {
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", roles.URL+path) // the client then asks no metadata address
		w := newWire(t)
		w.fault = refuse(403, "AccessDenied")
		err := w.open(t, s3.Options{InstanceRole: true}).Delete(t.Context(), "a")
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hush")
	}
}
