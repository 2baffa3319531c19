package s3_test

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/backup/s3"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
)

// TestMain keeps the tests away from the developer's own service.
func TestMain(m *testing.M) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			_ = os.Unsetenv(name)
		}
	}
	m.Run()
}

// fault may change a request, or answer it and return true.
type fault func(w http.ResponseWriter, r *http.Request) bool

// server is gofakes3 with the bucket "archive".
type server struct {
	*httptest.Server
	backend  *s3mem.Backend
	mu       sync.Mutex
	requests []*http.Request
}

func serve(t *testing.T, f fault) *server {
	t.Helper()
	s := &server{backend: s3mem.New()}
	require.NoError(t, s.backend.CreateBucket("archive"))
	fake := gofakes3.New(s.backend).Server()
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.requests = append(s.requests, r.Clone(t.Context()))
		s.mu.Unlock()
		if f == nil || !f(w, r) {
			fake.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *server) seen() []*http.Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

func (s *server) open(t *testing.T, url string) backup.Bucket {
	t.Helper()
	b, err := s3.Open(url, &s3.Options{Endpoint: s.URL, AccessKey: "hush-access", SecretKey: "hush-secret", SessionToken: "hush-token"})
	require.NoError(t, err)
	return b
}

func (s *server) fill(t *testing.T, n int) *server {
	t.Helper()
	for i := range n {
		_, err := s.backend.PutObject("archive", fmt.Sprintf("p/log/%04d", i), map[string]string{}, strings.NewReader("x"), 1, nil)
		require.NoError(t, err)
	}
	return s
}

func list(ctx context.Context, b backup.Bucket, prefix string) (all []backup.Object, _ error) {
	for o, err := range b.List(ctx, prefix) {
		if err != nil {
			return all, err
		}
		all = append(all, o)
	}
	return all, nil
}

func answer(status int, body string) fault {
	return func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
		return true
	}
}

func TestAllBucketsKeepOneContract(t *testing.T) {
	for name, b := range map[string]backup.Bucket{
		"s3": serve(t, nil).open(t, "s3://archive"), "s3 beside a longer prefix": serve(t, nil).fill(t, 1).open(t, "s3://archive/p/lo/"),
		"dir": backup.Dir(t.TempDir() + "/a/b"), "memory": buckettest.New(), "patient": bucket.Patient(buckettest.New()),
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			lists := func(prefix string, want ...backup.Object) {
				got, err := list(ctx, b, prefix)
				require.NoError(t, err)
				require.ElementsMatch(t, want, got)
			}
			lists("")
			require.NoError(t, b.Put(ctx, "log/ab", []byte("01234")))
			require.NoError(t, b.Put(ctx, "file/empty", nil))
			lists("lo", backup.Object{Name: "log/ab", Size: 5})
			lists("log/a", backup.Object{Name: "log/ab", Size: 5})
			for r, want := range map[[2]int64]string{{0, -1}: "01234", {0, 1}: "0", {1, 4}: "1234", {3, -1}: "34", {5, -1}: "", {2, 0}: ""} {
				got, err := b.Get(ctx, "log/ab", r[0], r[1])
				require.NoError(t, err, r)
				require.Equal(t, want, string(got), r)
			}
			for _, r := range [][2]int64{{0, 6}, {4, 2}, {5, 1}, {6, -1}, {0, 1 << 50}} {
				_, err := b.Get(ctx, "log/ab", r[0], r[1])
				require.ErrorIs(t, err, bucket.ErrShort, r)
			}
			for _, name := range []string{"", "../x", "/x", "log/../../x", `..\x`, ".partial/x"} {
				_, err := b.Get(ctx, name, 0, -1)
				require.ErrorIs(t, err, fs.ErrInvalid)
				require.ErrorIs(t, b.Put(ctx, name, nil), fs.ErrInvalid)
				require.ErrorIs(t, b.Delete(ctx, name), fs.ErrInvalid)
			}
			for range 2 {
				require.NoError(t, b.Delete(ctx, "log/ab"))
			}
			_, err := b.Get(ctx, "log/ab", 0, -1)
			require.ErrorIs(t, err, fs.ErrNotExist)
			lists("", backup.Object{Name: "file/empty"})
			ended, cancel := context.WithCancel(ctx)
			cancel()
			_, err = list(ended, b, "")
			require.ErrorIs(t, err, context.Canceled)
		})
	}
}

func TestAServiceThatRefusesConditionsNeverGetsOne(t *testing.T) {
	s := serve(t, nil)
	b := s.open(t, "s3://archive/p")
	for range 2 {
		require.NoError(t, b.Put(t.Context(), "log/a", []byte("same")))
	}
	require.NoError(t, b.Delete(t.Context(), "log/a"))
	for _, r := range s.seen() {
		for name := range r.Header {
			require.NotContains(t, name, "If-")
		}
	}
}

func TestAServiceThatRefusesChunksGetsOnePlainPutAndTheFirstIsReadBack(t *testing.T) {
	s := serve(t, nil)
	b := s.open(t, "s3://archive/p")
	const large = 17 << 20 // the client's usual way splits this into parts
	require.NoError(t, b.Put(t.Context(), "log/a", []byte("first")))
	require.NoError(t, b.Put(t.Context(), "log/b", make([]byte, large)))
	var got []string
	for _, r := range s.seen() {
		got = append(got, r.Method+" "+r.RequestURI)
	}
	require.Equal(t, []string{"PUT /archive/p/log/a", "GET /archive/p/log/a", "PUT /archive/p/log/b"}, got)
	put := s.seen()[2]
	require.EqualValues(t, large, put.ContentLength)
	require.NotEmpty(t, put.Header.Get("Content-Md5"))
	require.NotRegexp(t, "(?i)chunked|streaming|trailer|checksum", fmt.Sprint(put.Header, put.TransferEncoding))
}

func TestAnObjectThatIsStoredWithFramingIsRefusedAndRemoved(t *testing.T) {
	b := serve(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader("4\r\ndata")), 7
			r.Header.Set("Content-Length", "7")
			r.Header.Del("Content-Md5")
		}
		return false
	}).open(t, "s3://archive/p")
	for range 2 {
		require.ErrorContains(t, b.Put(t.Context(), "log/a", []byte("data")), "s3://archive/p/log/a: the service returns other bytes")
	}
	_, err := b.Get(t.Context(), "log/a", 0, -1)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestAnIgnoredRangeIsAnError(t *testing.T) {
	b := serve(t, func(_ http.ResponseWriter, r *http.Request) bool { r.Header.Del("Range"); return false }).open(t, "s3://archive")
	require.NoError(t, b.Put(t.Context(), "a", []byte("data")))
	_, err := b.Get(t.Context(), "a", 1, 2)
	require.ErrorContains(t, err, "requested range")
}

func TestOverAThousandObjectsAreAllListed(t *testing.T) {
	s := serve(t, nil).fill(t, 2001)
	all, err := list(t.Context(), s.open(t, "s3://archive/p"), "")
	require.NoError(t, err)
	require.Len(t, all, 2001)
	require.Len(t, s.seen(), 3)
}

func TestABrokenPageFailsTheListing(t *testing.T) {
	const first = `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>
		<Contents><Key>p/b</Key></Contents><Contents><Key>p/</Key></Contents><Contents><Key>p/a</Key></Contents></ListBucketResult>`
	for name, second := range map[string]fault{
		"fails":       answer(500, ""),
		"is empty":    answer(200, ""),
		"is cut off":  answer(200, "<ListBucketResult><Contents>"),
		"is HTML":     answer(200, "<html><body>Log in</body></html>"),
		"is an error": answer(200, "<Error><Code>InternalError</Code></Error>"),
		"repeats":     answer(200, first),
		"has no next": answer(200, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"),
		"is foreign":  answer(200, "<ListBucketResult><Contents><Key>q</Key></Contents></ListBucketResult>"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serve(t, func(w http.ResponseWriter, r *http.Request) bool {
				return r.URL.Query().Has("continuation-token") && second(w, r) || answer(200, first)(w, r)
			})
			all, err := list(t.Context(), s.open(t, "s3://archive/p"), "")
			require.ErrorContains(t, err, "list s3://archive/p/: ")
			require.Equal(t, []backup.Object{{Name: "b"}, {Name: "a"}}, all)
		})
	}
}

func TestErrorsNameTheObjectButNoEndpointOrCredentials(t *testing.T) {
	for want, f := range map[string]fault{
		"403 InvalidAccessKeyId: check the credentials": answer(403, "<Error><Code>InvalidAccessKeyId</Code><Message>hush-access</Message></Error>"),
		"thaw it":                   answer(403, "<Error><Code>InvalidObjectState</Code></Error>"),
		"the bucket does not exist": answer(404, "<Error><Code>NoSuchBucket</Code></Error>"),
		"and the region":            answer(301, ""),
		"502 Bad Gateway":           answer(502, "no way to 127.0.0.1 for hush-token"),
		"the connection broke":      func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			b := serve(t, f).open(t, "s3://archive/p")
			_, err := b.Get(t.Context(), "log/a", 0, -1)
			require.ErrorContains(t, err, "get s3://archive/p/log/a: ")
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, fs.ErrNotExist)
			require.NotRegexp(t, `hush|127\.0`, fmt.Sprintf("%+v %+v", err, b))
		})
	}
}

func TestOnlyNoSuchKeyMeansThatAnObjectIsMissing(t *testing.T) {
	for body, want := range map[string]error{
		"<Error><Code>NoSuchKey</Code></Error>":    fs.ErrNotExist,
		"<Error><Code>NoSuchBucket</Code></Error>": fs.ErrInvalid,
		"<Error><Code>NoRoute</Code></Error>":      fs.ErrInvalid,
		"<html>Not Found</html>":                   fs.ErrInvalid,
		"":                                         fs.ErrInvalid,
	} {
		b := serve(t, answer(404, body)).open(t, "s3://archive/p")
		for _, n := range []int64{-1, 0, 1} {
			_, err := b.Get(t.Context(), "log/a", 0, n)
			require.ErrorIs(t, err, want, body)
		}
	}
}

func TestAFrozenObjectIsNamedByAListingAndByARead(t *testing.T) {
	const page = `<ListBucketResult>
		<Contents><Key>p/a</Key><StorageClass>GLACIER</StorageClass></Contents>
		<Contents><Key>p/b</Key><StorageClass>GLACIER_IR</StorageClass></Contents>
		<Contents><Key>p/c</Key><StorageClass>DEEP_ARCHIVE</StorageClass>
			<RestoreStatus><IsRestoreInProgress>true</IsRestoreInProgress></RestoreStatus></Contents>
		<Contents><Key>p/d</Key><StorageClass>GLACIER</StorageClass>
			<RestoreStatus><IsRestoreInProgress>false</IsRestoreInProgress></RestoreStatus></Contents></ListBucketResult>`
	var frozen []string
	ctx := bucket.OnFrozen(t.Context(), func(name string) { frozen = append(frozen, name) })
	all, err := list(ctx, bucket.Patient(serve(t, answer(200, page)).open(t, "s3://archive/p")), "")
	require.NoError(t, err)
	require.Len(t, all, 4)
	require.Equal(t, []string{"a", "c"}, frozen)

	_, err = serve(t, answer(403, "<Error><Code>InvalidObjectState</Code></Error>")).open(t, "s3://archive/p").Get(ctx, "a", 0, -1)
	require.ErrorIs(t, err, bucket.ErrFrozen)
}

func TestTheEnvironmentFillsWhatOptionsLeaveOut(t *testing.T) {
	s := serve(t, nil)
	for name, value := range map[string]string{"ENDPOINT_URL": s.URL, "ACCESS_KEY_ID": "env", "SECRET_ACCESS_KEY": "s", "SESSION_TOKEN": "token", "REGION": "north"} {
		t.Setenv("AWS_"+name, value)
	}
	for _, o := range []*s3.Options{nil, {AccessKey: "own", Region: "south"}} {
		b, err := s3.Open("s3://archive", o)
		require.NoError(t, err)
		require.NoError(t, b.Delete(t.Context(), "a"))
	}
	require.Regexp(t, `=env/\d+/north/.*security-token`, s.seen()[0].Header.Get("Authorization"))
	require.Regexp(t, `=own/\d+/south/`, s.seen()[1].Header.Get("Authorization"))
	require.Empty(t, s.seen()[1].Header.Get("X-Amz-Security-Token"))
}

func TestUnknownOrMissingSettingsAreErrors(t *testing.T) {
	s := serve(t, nil)
	for _, tt := range []struct{ url, endpoint, want string }{
		{"s3://archive/p?encrypton-key=hush", s.URL, "takes no settings"},
		{"s3://archive/p#hush", s.URL, "takes no settings"},
		{"s3://hush:hush@archive/p", s.URL, "takes no credentials"},
		{"s3://hush:hush/x@archive/p", s.URL, "invalid backup URL"},
		{"s3://hush:9000/archive", s.URL, "invalid bucket name"},
		{"s3://archive/a/../b", s.URL, "invalid prefix"},
		{"s3://archive", "", "no S3 endpoint"},
		{"s3://archive", s.URL + "/hush", "invalid S3 endpoint"},
		{"s3://archive", s.Listener.Addr().String(), "invalid S3 endpoint"},
		{"s3://archive", s.URL, "credentials are missing"},
	} {
		_, err := s3.Open(tt.url, &s3.Options{Endpoint: tt.endpoint})
		require.ErrorContains(t, err, tt.want)
		require.NotRegexp(t, `hush|127\.0`, err.Error())
	}
	require.Empty(t, s.seen())
}
