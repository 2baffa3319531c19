package s3

import (
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"syscall"
	"unicode"

	"github.com/minio/minio-go/v7"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// refusal is an error whose text is safe to show.
type refusal struct {
	text  string
	class error // tells whether the error is final; may be nil
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.class }

var (
	errAltered = &refusal{"the service returns other bytes than it received: check it and any proxy before it", fs.ErrInvalid}
	errRange   = &refusal{"the service does not return the requested range of bytes", fs.ErrInvalid}
	errLength  = &refusal{"the answer has no length, or one above 1 GiB", fs.ErrInvalid}
	errPages   = &refusal{"the listing is broken: a page is cut off, repeats an object or has a foreign one", nil}
	errNoPage  = &refusal{"the answer is not a listing: check that the endpoint is the S3 port of the service", nil}

	errBareNotFound = &refusal{"the answer is a 404 without an error code of S3: check the endpoint, the bucket's name and any proxy", fs.ErrInvalid}
)

// explain names the request and its cause. It never passes on the text of the client or the service, because those
// repeat the endpoint, and some the credentials.
func (s *service) explain(ctx context.Context, verb, name string, err error) error {
	if err == nil {
		return nil
	}
	cause := ctx.Err()
	if cause == nil {
		cause = causeOf(err)
	}
	return fmt.Errorf("%s %s/%s: %w", verb, s, name, cause)
}

func causeOf(err error) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if answer, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return refusalOf(answer)
	}
	var errno syscall.Errno
	var network net.Error
	switch {
	case errors.As(err, new(*xml.SyntaxError)):
		return errPages
	case errors.As(err, new(*net.DNSError)):
		return errors.New("the endpoint's host name does not resolve")
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return &refusal{"the endpoint's certificate is expired, for another name, or not trusted; SSL_CERT_FILE names a private authority", fs.ErrInvalid}
	case errors.Is(err, http.ErrSchemeMismatch):
		return &refusal{"the endpoint speaks http, not https", fs.ErrInvalid}
	case errors.As(err, &errno):
		return errors.New("cannot talk to the endpoint: " + errno.Error())
	case errors.As(err, &network) && network.Timeout():
		return errors.New("the service did not answer in time")
	}
	return errors.New("the connection broke, or the answer is invalid")
}

func refusalOf(answer minio.ErrorResponse) *refusal {
	status, code := answer.StatusCode, answer.Code
	if len(code) > 64 || strings.ContainsFunc(code, func(r rune) bool { return !unicode.IsLetter(r) }) {
		code = http.StatusText(status)
	}
	text := fmt.Sprintf("the service answers %d %s", status, code)
	switch {
	case status == 0: // the client has rejected the answer
		return &refusal{"the service's answer is incomplete", nil}
	case code == minio.NoSuchKey && status == http.StatusNotFound:
		return &refusal{"the object does not exist", fs.ErrNotExist}
	case code == minio.NoSuchBucket:
		return &refusal{"the bucket does not exist: create it, or correct its name or the endpoint", fs.ErrInvalid}
	case code == "InvalidObjectState":
		return &refusal{bucket.ErrFrozen.Error(), bucket.ErrFrozen}
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return &refusal{text + ": check the credentials, their rights and this machine's clock", fs.ErrPermission}
	case status < http.StatusBadRequest || status == http.StatusNotFound || code == minio.AuthorizationHeaderMalformed || code == minio.InvalidRegion:
		return &refusal{text + ": check the endpoint and the region", fs.ErrInvalid}
	}
	return &refusal{text, nil}
}
