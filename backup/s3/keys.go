package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// keys sign the requests.
type keys struct {
	*credentials.Credentials
	name  string // for errors
	renew func() // makes the next request fetch new keys; nil if only a restart brings those
}

func (o *Options) keys() (*keys, error) {
	given := o.AccessKey+o.SecretKey+o.SessionToken != ""
	switch {
	case o.InstanceRole && given:
		return nil, errors.New("both S3 keys and the instance role are given: choose one")
	case o.CredentialsFile != "" && (given || o.InstanceRole):
		return nil, errors.New("a credentials file is given beside S3 keys or the instance role: choose one")
	case o.InstanceRole:
		return keysOfRole(), nil
	case o.CredentialsFile != "":
		return keysOfFile(o.CredentialsFile)
	}
	access, token := o.AccessKey, o.SessionToken
	if access == "" {
		access = os.Getenv("AWS_ACCESS_KEY_ID")
		token = cmp.Or(token, os.Getenv("AWS_SESSION_TOKEN"))
	}
	secret := cmp.Or(o.SecretKey, os.Getenv("AWS_SECRET_ACCESS_KEY"))
	if file := os.Getenv("AWS_SHARED_CREDENTIALS_FILE"); file != "" && access+secret == "" {
		return keysOfFile(file)
	}
	if access == "" || secret == "" {
		return nil, errors.New("S3 credentials are missing: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE")
	}
	return &keys{Credentials: credentials.NewStaticV4(access, secret, token), name: "the credentials"}, nil
}

func keysOfFile(path string) (*keys, error) {
	if _, err := textfile.Read(path, maxKeyText); err != nil {
		return nil, fmt.Errorf("the S3 credentials file: %w", err)
	}
	from := &keyFile{path: path, profile: cmp.Or(os.Getenv("AWS_PROFILE"), "default")}
	explain := func(err error) string { return fmt.Sprintf("%s gives no keys: %v", path, err) }
	return &keys{credentials.New(provider{from, explain}), "the keys in " + path, func() { from.refused.Store(true) }}, nil
}

func keysOfRole() *keys {
	role := "the instance role"
	if arn := os.Getenv("AWS_ROLE_ARN"); arn != "" {
		role += " " + arn
	}
	explain := func(err error) string {
		cause := "its service is out of reach, or refuses"
		if unread, ok := errors.AsType[*fs.PathError](err); ok {
			cause = unread.Error()
		}
		return fmt.Sprintf("%s gives no keys: %s; check that this machine or pod has a role of Amazon's kind, or use a credentials file", role, cause)
	}
	from := &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}}
	fetched := credentials.New(provider{from, explain})
	return &keys{fetched, "the keys of " + role, fetched.Expire}
}

// provider replaces the errors of a source of keys. They may quote a secret, and would be taken for those of the endpoint.
// None is final, because a file may be in the middle of its renewal.
type provider struct {
	credentials.Provider
	explain func(error) string
}

func (p provider) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	own := *c
	own.Context = exchangeOf(c.Context).call // the client hides the end of the request, but makes the next ones wait under a lock
	v, err := p.Provider.RetrieveWithCredContext(&own)
	if err != nil || v.AccessKeyID == "" || v.SecretAccessKey == "" { // the client would send an unsigned request
		return credentials.Value{}, &refusal{p.explain(err), nil}
	}
	return v, nil
}
