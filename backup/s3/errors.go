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
	"time"
	"unicode"

	"github.com/minio/minio-go/v7"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// refusal is an error whose text is safe to show.
type refusal struct {
	text  string
	class error // tells whether and how long the request is repeated; may be nil
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.class }

var (
	errAltered = &refusal{"the service returns other bytes than it received: check it and any proxy before it", fs.ErrInvalid}
	errRange   = &refusal{"the service does not return the requested range of bytes", fs.ErrInvalid}
	errLength  = &refusal{"the answer has no length, or one above 1 GiB", fs.ErrInvalid}
	errCutOff  = &refusal{"a page of the listing is cut off", nil}
	errRepeats = &refusal{"the listing is broken: it repeats an object or a page", bucket.ErrLasting}
	errForeign = &refusal{"the listing is broken: it has an object that was not asked for", bucket.ErrLasting}
	errNoPage  = &refusal{"the answer is not a listing: check that the endpoint is the S3 port of the service", nil}

	errBareNotFound = &refusal{"the answer is a 404 without an error code of S3: check the endpoint, the bucket's name and any proxy", fs.ErrInvalid}
	errPathStyle    = &refusal{"the service wants the bucket's name in the host name: set --s3-virtual-host, in Go Options.VirtualHost", fs.ErrInvalid}
)

// explain names the request and its cause. It never passes on the text of the client or the service, because those
// repeat the endpoint, and some the credentials.
func (s *service) explain(ctx context.Context, verb, name string, err error) error {
	if err == nil {
		return nil
	}
	var cause error
	answer, isAnswer := errors.AsType[minio.ErrorResponse](err)
	switch {
	case ctx.Err() != nil:
		cause = ctx.Err()
	case isAnswer:
		cause = s.refusalOf(verb, answer, exchangeOf(ctx).retryAfter)
	default:
		cause = causeOf(err)
	}
	if !s.answered.Load() {
		cause = &refusal{cause.Error(), errors.Join(cause, bucket.ErrLasting)}
	}
	return fmt.Errorf("%s %s/%s: %w", verb, s, name, cause)
}

// causeOf explains an error that is not an answer of the service.
func causeOf(err error) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	var errno syscall.Errno
	var network net.Error
	switch {
	case errors.As(err, new(*xml.SyntaxError)):
		return errCutOff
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

func (s *service) refusalOf(verb string, answer minio.ErrorResponse, retryAfter time.Duration) *refusal {
	status, code := answer.StatusCode, answer.Code
	if !isWord(code, ".:") {
		code = http.StatusText(status)
	}
	text := fmt.Sprintf("the service answers %d %s", status, code)
	switch code {
	case minio.NoSuchKey:
		if verb == "put" || verb == "list" { // the service has taken the bucket's name for a part of the key
			return errPathStyle
		}
		if status == http.StatusNotFound {
			return &refusal{"the object does not exist", fs.ErrNotExist}
		}
	case minio.NoSuchBucket:
		return &refusal{"the bucket does not exist: create it, or correct its name or the endpoint", fs.ErrInvalid}
	case "InvalidObjectState":
		return &refusal{bucket.ErrFrozen.Error(), bucket.ErrFrozen}
	case "PathStyleDomainForbidden", "VirtualHostDomainRequired", "SecondLevelDomainForbidden": // Tencent, Huawei, Alibaba
		return errPathStyle
	case "InvalidStorageClass":
		return &refusal{text + ": choose a storage class that it has", fs.ErrInvalid}
	case "ExpiredToken", "TokenRefreshRequired":
		return s.expired(text)
	case "SlowDown", "Throttling", "RequestLimitExceeded", "RequestTimeout", "OperationAborted", "KMS.ThrottlingException", "KMS.KMSInternalException":
		return &refusal{text, &bucket.BusyError{RetryAfter: retryAfter}}
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion:
		return wrongPlace(text, answer.Region)
	}
	switch {
	case status == 0: // the client has rejected the answer
		return &refusal{"the service's answer is incomplete", bucket.ErrLasting}
	case isBusy(status):
		return &refusal{text, &bucket.BusyError{RetryAfter: retryAfter}}
	case strings.HasPrefix(strings.ToUpper(code), "KMS"):
		return &refusal{text + ": check the KMS key, and the rights to use it", fs.ErrPermission}
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return s.denied(verb, code, text)
	case status < http.StatusBadRequest || status == http.StatusNotFound:
		return wrongPlace(text, answer.Region)
	case verb == "put" && (s.encryption != nil || s.class != ""):
		text += ": check that it has this server-side encryption, KMS key and storage class"
	case verb == "list":
		text += ": check that the endpoint is the S3 port of the service"
	}
	return &refusal{text, bucket.ErrLasting}
}

func (s *service) expired(text string) *refusal {
	if s.keys.renew == nil {
		return &refusal{text + ": the temporary keys have expired; keys in AWS_SHARED_CREDENTIALS_FILE can be renewed without a restart", fs.ErrPermission}
	}
	s.keys.renew()
	return &refusal{text + ": " + s.keys.name + " have expired", nil}
}

func (s *service) denied(verb, code, text string) *refusal {
	text += ": check " + s.keys.name + ", their rights and this machine's clock"
	if verb == "put" && code == minio.AccessDenied {
		text += "; a policy may also demand --s3-sse or --s3-kms-key"
	}
	return &refusal{text, fs.ErrPermission}
}

func wrongPlace(text, region string) *refusal {
	text += ": check the endpoint and the region"
	if regionName.MatchString(region) {
		text += "; the service names " + region
	}
	return &refusal{text, fs.ErrInvalid}
}

// isBusy reports whether a status stands for trouble that passes.
func isBusy(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported, http.StatusInsufficientStorage:
		return false
	}
	return status >= http.StatusInternalServerError
}

// isWord reports whether a text is short, and has only letters and the extra characters.
func isWord(text, extra string) bool {
	return len(text) <= 64 && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !strings.ContainsRune(extra, r) })
}
