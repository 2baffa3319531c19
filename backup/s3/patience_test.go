package s3_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/backup/s3"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/message"
)

// wire is gofakes3 with the bucket "archive", but without a network. So it works with any host name, and with the clock of synctest.
type wire struct {
	backend  *s3mem.Backend
	fake     http.Handler
	requests []*http.Request
	fault    fault                                         // may be nil
	body     func(r *http.Request, whole []byte) io.Reader // replaces the body of a good answer; may be nil
	down     error                                         // fails each request
}

func newWire(t *testing.T) *wire {
	t.Helper()
	w := &wire{backend: s3mem.New()}
	require.NoError(t, w.backend.CreateBucket("archive"))
	w.fake = gofakes3.New(w.backend).Server()
	return w
}

func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	w.requests = append(w.requests, r.Clone(r.Context()))
	r.Body = cmp.Or(r.Body, io.ReadCloser(http.NoBody))
	r.Header.Set("Content-Length", strconv.FormatInt(r.ContentLength, 10))
	recorded := httptest.NewRecorder()
	if w.fault == nil || !w.fault(recorded, r) {
		w.fake.ServeHTTP(recorded, r)
	}
	if err := cmp.Or(w.down, r.Context().Err()); err != nil {
		return nil, err
	}
	answer := recorded.Result()
	if w.body != nil && answer.StatusCode < 300 {
		answer.Body = io.NopCloser(w.body(r, recorded.Body.Bytes()))
	}
	return answer, nil
}

func (w *wire) open(t *testing.T, o s3.Options) backup.Bucket {
	t.Helper()
	o.Endpoint = cmp.Or(o.Endpoint, "http://s3.test")
	if o.CredentialsFile == "" && !o.InstanceRole && os.Getenv("AWS_SHARED_CREDENTIALS_FILE") == "" {
		o.AccessKey, o.SecretKey = "hush-access", "hush-secret"
	}
	b, err := s3.OpenWith("s3://archive/p", &o, w)
	require.NoError(t, err)
	return b
}

func (w *wire) persistent(t *testing.T) backup.Bucket {
	t.Helper()
	return bucket.Persistent(w.open(t, s3.Options{}), nil)
}

func (w *wire) store(t *testing.T, name, data string) {
	t.Helper()
	headers := map[string]string{"Last-Modified": time.Now().UTC().Format(http.TimeFormat)}
	_, err := w.backend.PutObject("archive", "p/"+name, headers, strings.NewReader(data), int64(len(data)), nil)
	require.NoError(t, err)
}

func (w *wire) sent(header string) (values []string) {
	for _, r := range w.requests {
		values = append(values, r.Header.Get(header))
	}
	return values
}

func refuse(status int, code string) fault {
	return answer(status, "<Error><Code>"+code+"</Code></Error>")
}

// during is a fault that ends after a time.
func during(d time.Duration, f fault) fault {
	end := time.Now().Add(d)
	return func(w http.ResponseWriter, r *http.Request) bool { return time.Now().Before(end) && f(w, r) }
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(b []byte) (int, error) { return f(b) }

func cutAfter(n int, whole []byte) io.Reader {
	return io.MultiReader(bytes.NewReader(whole[:min(n, len(whole))]), iotest.ErrReader(syscall.ECONNRESET))
}

func TestAReadResumesWhereItBrokeOffOrStalled(t *testing.T) {
	for name, body := range map[string]func(*http.Request, []byte) io.Reader{
		"broke off": func(_ *http.Request, whole []byte) io.Reader { return cutAfter(2, whole) },
		"stalled": func(r *http.Request, whole []byte) io.Reader {
			stall := func([]byte) (int, error) { <-r.Context().Done(); return 0, r.Context().Err() }
			return io.MultiReader(bytes.NewReader(whole[:2]), readFunc(stall))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			w.store(t, "a", "_0123456789")
			w.body = body
			got, err := bucket.Patient(w.open(t, s3.Options{})).Get(t.Context(), "a", 1, -1)
			require.NoError(t, err, name)
			require.Equal(t, "0123456789", string(got))
			require.Equal(t, []string{"bytes=1-", "bytes=3-10", "bytes=5-10", "bytes=7-10", "bytes=9-10"}, w.sent("Range"))
		})
	}
}

func TestASlowReadIsNotCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t)
		w.store(t, "a", strings.Repeat("x", 100))
		w.body = func(r *http.Request, _ []byte) io.Reader {
			return readFunc(func(b []byte) (int, error) { time.Sleep(20 * time.Second); return copy(b, "x"), r.Context().Err() })
		}
		_, err := w.persistent(t).Get(t.Context(), "a", 0, -1)
		require.NoError(t, err)
		require.Len(t, w.requests, 1)
	})
}

func TestAReadStartsAgainIfTheRestWouldNotFit(t *testing.T) {
	for _, want := range []string{"old, range ignored", "new, and much longer than before", "n"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			w.store(t, "a", "old, range ignored")
			if strings.HasPrefix(want, "old") {
				w.fault = func(_ http.ResponseWriter, r *http.Request) bool { r.Header.Del("Range"); return false }
			}
			w.body = func(_ *http.Request, whole []byte) io.Reader {
				w.body = nil
				w.store(t, "a", want)
				return cutAfter(3, whole)
			}
			got, err := w.persistent(t).Get(t.Context(), "a", 0, -1)
			require.NoError(t, err)
			require.Equal(t, want, string(got))
		})
	}
}

// pages answers a listing with one of the keys a to e on each page. It continues after the key in the first of the parameters
// that the request has, and names the key in the element.
func pages(element string, parameters ...string) fault {
	return func(w http.ResponseWriter, r *http.Request) bool {
		var after string
		for _, name := range parameters {
			after = cmp.Or(after, r.URL.Query().Get(name))
		}
		key := "p/a"
		if after != "" {
			key = "p/" + string(after[2]+1)
		}
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><%s>%s</%[2]s><Contents><Key>%[3]s</Key></Contents></ListBucketResult>",
			key != "p/e", element, key)
		return true
	}
}

func requireFiveObjects(t *testing.T, b backup.Bucket) {
	t.Helper()
	all, err := list(t.Context(), b, "")
	require.NoError(t, err)
	require.ElementsMatch(t, []backup.Object{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}, {Name: "e"}}, all)
}

func TestAListingRepeatsOnlyThePageThatFailed(t *testing.T) {
	for _, page := range []fault{pages("NextContinuationToken", "continuation-token", "start-after"), pages("NextMarker", "marker")} {
		synctest.Test(t, func(t *testing.T) {
			w, served := newWire(t), 0
			failing := during(0, nil)
			w.fault = func(to http.ResponseWriter, r *http.Request) bool {
				if failing(to, r) {
					return true
				}
				served++
				failing = during(4*time.Minute, refuse(503, "SlowDown"))
				return page(to, r)
			}
			requireFiveObjects(t, w.persistent(t))
			require.LessOrEqual(t, served, 6) // one more shows that version 2 is missing
		})
	}
}

func TestAListingWhoseKeysAreNotSortedStartsAgain(t *testing.T) {
	const page = "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>t</NextContinuationToken>%s</ListBucketResult>"
	keys := func(names ...string) string {
		return "<Contents><Key>p/" + strings.Join(names, "</Key></Contents><Contents><Key>p/") + "</Key></Contents>"
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t)
		failing := during(time.Second, refuse(500, "InternalError"))
		w.fault = func(to http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Has("start-after") {
				return answer(200, fmt.Sprintf(page, false, keys("e")))(to, r)
			}
			if !r.URL.Query().Has("continuation-token") {
				return answer(200, fmt.Sprintf(page, true, keys("e", "c", "d")))(to, r)
			}
			return failing(to, r) || answer(200, fmt.Sprintf(page, false, keys("a", "b")))(to, r)
		}
		requireFiveObjects(t, w.persistent(t))
	})
}

func TestOlderServicesAreListedByMarker(t *testing.T) {
	for name, version2 := range map[string]fault{
		"answers as version 1": pages("NextMarker", "marker"),
		"ignores the token":    pages("NextContinuationToken"),
		"is not implemented":   refuse(501, "NotImplemented"),
		"is refused":           refuse(400, "InvalidArgument"),
	} {
		for _, element := range []string{"NextMarker", "NoMarker"} {
			t.Run(name+", "+element, func(t *testing.T) {
				w := newWire(t)
				w.fault = func(to http.ResponseWriter, r *http.Request) bool {
					return r.URL.Query().Has("list-type") && version2(to, r) || pages(element, "marker")(to, r)
				}
				requireFiveObjects(t, w.open(t, s3.Options{}))
			})
		}
	}
}

func TestAListingThatNeverAdvancesEnds(t *testing.T) {
	w := newWire(t)
	w.fault = answer(200, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")
	_, err := list(t.Context(), w.open(t, s3.Options{}), "")
	require.ErrorContains(t, err, "repeats an object or a page")
}

func TestASuccessThatDoesNotFitTheRequestIsAnError(t *testing.T) {
	for _, status := range []int{202, 206} {
		w := newWire(t)
		w.fault = answer(status, "<Queued/>")
		b := w.open(t, s3.Options{})
		_, err := list(t.Context(), b, "")
		require.ErrorContains(t, err, "does not fit the request")
		_, err = b.Get(t.Context(), "a", 0, -1)
		require.ErrorContains(t, err, "does not fit the request")
		require.ErrorContains(t, b.Put(t.Context(), bucket.ClaimName(1, 1, 1), nil), "does not fit the request")
	}
}

func TestAReaderComesBackWhenTheServiceAsks(t *testing.T) {
	for _, after := range []string{"90", "Mon, 02 Jan 2006 15:01:30 GMT"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			w.fault = during(90*time.Second, func(to http.ResponseWriter, r *http.Request) bool {
				to.Header().Set("Date", "Mon, 02 Jan 2006 15:00:00 GMT")
				to.Header().Set("Retry-After", after)
				return answer(429, "")(to, r)
			})
			require.NoError(t, w.persistent(t).Delete(t.Context(), "a"))
			require.Len(t, w.requests, 2)
		})
	}
}

func TestWhatWaitingCannotMendGetsOnlyTheQuickTries(t *testing.T) {
	for want, harm := range map[string]func(*wire){
		"connection refused": func(w *wire) { w.down = syscall.ECONNREFUSED },
		"not a listing":      func(w *wire) { w.fault = answer(200, "<html>Log in</html>") },
		"400 InvalidRequest: check that the endpoint": func(w *wire) { w.fault = refuse(400, "InvalidRequest") },
		"no answer within 30s (tr": func(w *wire) {
			w.fault = func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return true }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			harm(w)
			_, err := list(t.Context(), w.persistent(t), "")
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, context.Canceled)
			require.Len(t, w.requests, bucket.Attempts)
		})
	}
}

func TestAServiceThatHasAnsweredIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t)
		b := w.persistent(t)
		require.NoError(t, b.Delete(t.Context(), "a"))
		back := time.Now().Add(4 * time.Minute)
		w.down = syscall.ECONNREFUSED
		w.fault = func(http.ResponseWriter, *http.Request) bool {
			if time.Now().After(back) {
				w.down = nil
			}
			return false
		}
		_, err := b.Get(t.Context(), "a", 0, -1)
		require.ErrorIs(t, err, fs.ErrNotExist)
	})
}

func TestASingleUploadAndAReaderOutlastASlowDownButFollowDoesNot(t *testing.T) {
	dir := golden.TempDir(t)
	store, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 1000, IndexSlots: 20, IndexEntries: 40})
	require.NoError(t, err)
	_, err = store.Put(t.Context(), &message.Message{Topic: "Orders", Body: []byte("x")})
	require.NoError(t, err)
	require.NoError(t, store.Close(t.Context()))
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		w := newWire(t)
		b := backups.New(w.open(t, s3.Options{}), &backup.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		w.fault = during(3*time.Minute, refuse(503, "SlowDown"))
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorContains(t, b.Follow(ended, dir), "503 SlowDown (tried 4 times)")
		require.NoError(t, b.Upload(t.Context(), dir))

		log.Reset()
		w.fault = during(3*time.Minute, refuse(503, "SlowDown"))
		histories, err := b.Histories(t.Context())
		require.NoError(t, err)
		require.Len(t, histories, 1)
		require.Contains(t, log.String(), "503 SlowDown; trying again in 100ms, and for up to 5m0s")
	})
}

func FuzzAnswers(f *testing.F) {
	f.Add(uint16(204), "", "<Error><Code>NoSuchKey</Code></Error>")
	f.Add(uint16(303), "4294967295", "")
	f.Add(uint16(0), "Mon, 02 Jan 2006 15:01:30 GMT", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")
	f.Fuzz(func(t *testing.T, above200 uint16, retryAfter, body string) {
		synctest.Test(t, func(t *testing.T) {
			w, status := newWire(t), 200+int(above200%400)
			w.fault = func(to http.ResponseWriter, r *http.Request) bool {
				to.Header().Set("Retry-After", retryAfter)
				return answer(status, body)(to, r)
			}
			_, err := list(t.Context(), w.persistent(t), "")
			require.NotErrorIs(t, err, fs.ErrNotExist)
			_, err = w.persistent(t).Get(t.Context(), "a", 1, -1)
			if status != http.StatusNotFound || !strings.Contains(body, "<Code") {
				require.NotErrorIs(t, err, fs.ErrNotExist)
			}
		})
	})
}
