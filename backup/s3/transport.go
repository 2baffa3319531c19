package s3

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
)

// checker refuses the answers that the client would misread.
type checker struct{ next http.RoundTripper }

func (c checker) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := c.next.RoundTrip(r)
	switch {
	case err != nil:
		return nil, err
	case answer.StatusCode == http.StatusOK && r.URL.Query().Has("prefix"):
		err = checkPage(answer)
	case answer.StatusCode == http.StatusNotFound && r.Method != http.MethodHead:
		err = checkNotFound(answer)
	}
	if err != nil {
		_ = answer.Body.Close()
		return nil, err
	}
	return answer, nil
}

// checkPage refuses an answer to a listing that is not a page. The client would read any XML or HTML as an empty last page.
func checkPage(answer *http.Response) error {
	const maxPage = 16 << 20
	page := bufio.NewReader(io.LimitReader(answer.Body, maxPage))
	if start, _ := page.Peek(512); !bytes.Contains(start, []byte("<List")) { // services differ in the rest of the element's name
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
