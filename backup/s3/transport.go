package s3

import (
	"bufio"
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// exchange carries what the client does not pass on between a call and its HTTP requests. They run in turn.
type exchange struct {
	call       context.Context
	alive      func()        // is called whenever bytes of an answer arrive
	retryAfter time.Duration // of the latest answer
	page       string        // the query of the latest page of a listing
}

type exchangeKey struct{}

// watch returns the context for one call.
func watch(ctx context.Context, alive func()) context.Context {
	return context.WithValue(ctx, exchangeKey{}, &exchange{call: ctx, alive: alive})
}

func exchangeOf(ctx context.Context) *exchange {
	if e, ok := ctx.Value(exchangeKey{}).(*exchange); ok {
		return e
	}
	return &exchange{call: ctx, alive: func() {}} // a request for keys
}

// checker fills in the exchange, and refuses the answers that the client would misread.
type checker struct {
	next     http.RoundTripper
	answered *atomic.Bool
}

func (c checker) RoundTrip(r *http.Request) (*http.Response, error) {
	e := exchangeOf(r.Context())
	isListing := r.URL.Query().Has("prefix")
	if isListing && r.URL.RawQuery == e.page { // the client would ask for this page for ever
		return nil, errRepeats
	}
	answer, err := c.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	e.retryAfter = retryAfter(answer.Header)
	replaceBody(answer, watchedReader{answer.Body, e.alive})
	switch {
	case answer.StatusCode == http.StatusOK && isListing:
		e.page = r.URL.RawQuery
		err = checkPage(answer)
	case answer.StatusCode == http.StatusNotFound && r.Method != http.MethodHead:
		err = checkNotFound(answer)
	case isOddSuccess(r, answer.StatusCode):
		err = &refusal{fmt.Sprintf("the answer %d does not fit the request: check the endpoint and any proxy", answer.StatusCode), bucket.ErrLasting}
	}
	isService := answer.StatusCode < http.StatusMultipleChoices || isBusy(answer.StatusCode)
	if isService && !errors.Is(err, errNoPage) {
		c.answered.Store(true)
	}
	if err != nil {
		_ = answer.Body.Close()
		return nil, err
	}
	return answer, nil
}

// isOddSuccess reports whether a status of 2xx is not the one for the request. The client may return neither a result nor an
// error then, so a listing would seem empty and a put done.
func isOddSuccess(r *http.Request, status int) bool {
	isRange := status == http.StatusPartialContent && r.Header.Get("Range") != ""
	return status > http.StatusOK && status < http.StatusMultipleChoices && r.Method != http.MethodDelete && !isRange
}

// retryAfter returns the pause that an answer asks for, or 0. A date counts from the service's own clock.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	then, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return max(0, then.Sub(now))
}

type watchedReader struct {
	io.Reader
	alive func()
}

func (r watchedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if n > 0 {
		r.alive()
	}
	return n, err
}

// checkPage refuses an answer to a listing that is not a page. The client would read any XML or HTML as an empty last page.
func checkPage(answer *http.Response) error {
	const maxPage = 16 << 20
	page := bufio.NewReader(io.LimitReader(answer.Body, maxPage))
	start, err := page.Peek(512)
	if err != nil && !errors.Is(err, io.EOF) {
		return errCutOff
	}
	if !bytes.Contains(start, []byte("<List")) { // services differ in the rest of the element's name
		return errNoPage
	}
	replaceBody(answer, page)
	return nil
}

// checkNotFound refuses a 404 without an error code of S3. The client would invent NoSuchKey, which counts as proof of a loss.
func checkNotFound(answer *http.Response) error {
	const maxError = 64 << 10
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxError))
	if err != nil {
		return err
	}
	var stated struct {
		XMLName xml.Name `xml:"Error"`
		Code    string
	}
	if xml.Unmarshal(body, &stated) != nil || stated.Code == "" {
		return errBareNotFound
	}
	replaceBody(answer, bytes.NewReader(body))
	return nil
}

func replaceBody(answer *http.Response, body io.Reader) {
	answer.Body = struct {
		io.Reader
		io.Closer
	}{body, answer.Body}
}
