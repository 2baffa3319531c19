// Package s3 keeps a backup in a bucket of a service that speaks the S3 protocol.
//
// It uses only what such services have in common: one plain PUT with Content-MD5, a GET with a range, ListObjectsV2 and
// DELETE. It sends no conditions, chunks or multipart uploads. Errors never show the endpoint or the credentials.
package s3

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// Options say how to reach the service. The zero value, and nil, take everything from the environment.
type Options struct {
	// Endpoint is https://HOST[:PORT] or http://HOST[:PORT]. Default: $AWS_ENDPOINT_URL_S3, then $AWS_ENDPOINT_URL.
	// There is no built-in endpoint, so a forgotten setting cannot send data to the wrong service.
	Endpoint string
	// Region is part of each signature. Default: $AWS_REGION, $AWS_DEFAULT_REGION, the region in Amazon's endpoint, us-east-1.
	Region string
	// AccessKey and SecretKey sign the requests. Default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY.
	AccessKey, SecretKey string
	// SessionToken belongs to temporary keys. Default: $AWS_SESSION_TOKEN, if AccessKey is empty.
	SessionToken string
	// InstanceRole gets the keys from the metadata service of the machine, container or pod. Nothing else asks that service.
	InstanceRole bool
	// VirtualHost puts the bucket's name into the host name. By default it is in the path, except for Amazon, Google and Alibaba.
	VirtualHost bool
}

// Open returns the objects under s3://BUCKET/PREFIX. It makes no request. The bucket must exist.
func Open(address string, o *Options) (backup.Bucket, error) {
	u, err := bucket.ParseURL(address)
	if err != nil {
		return nil, err
	}
	if u.Scheme != "s3" || u.Port() != "" || s3utils.CheckValidBucketName(u.Host) != nil {
		return nil, errors.New("invalid bucket name: want s3://BUCKET/PREFIX, and the endpoint separately")
	}
	b := &service{bucket: u.Host}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		if bucket.CheckName(prefix) != nil {
			return nil, errors.New("invalid prefix: want folder names separated by single slashes, as in s3://bucket/shop/broker-a")
		}
		b.prefix = prefix + "/"
	}
	if b.client, err = cmp.Or(o, &Options{}).client(); err != nil {
		return nil, err
	}
	return b, nil
}

var errEndpoint = errors.New("invalid S3 endpoint: want https://HOST[:PORT] or http://HOST[:PORT], and nothing else")

func (o *Options) client() (*minio.Core, error) {
	endpoint := cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	if endpoint == "" {
		return nil, errors.New("no S3 endpoint is named: set AWS_ENDPOINT_URL; Amazon's is https://s3.REGION.amazonaws.com")
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, errEndpoint
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	onlyHost := strings.TrimSuffix(endpoint, "/") == u.Scheme+"://"+u.Host
	if !isHTTP || !onlyHost {
		return nil, errEndpoint
	}
	settings := &minio.Options{
		Secure:     u.Scheme == "https",
		Region:     cmp.Or(o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), s3utils.GetRegionFromURL(*u), "us-east-1"),
		MaxRetries: 1, // bucket.Patient repeats requests
	}
	if o.VirtualHost {
		settings.BucketLookup = minio.BucketLookupDNS
	}
	if settings.Creds, err = o.credentials(); err != nil {
		return nil, err
	}
	transport, err := minio.DefaultTransport(settings.Secure)
	if err != nil {
		return nil, err
	}
	settings.Transport = checker{transport}
	client, err := minio.NewCore(u.Host, settings)
	if err != nil {
		return nil, errEndpoint
	}
	client.SetS3EnableDualstack(false) // else the client replaces Amazon's endpoint with another
	return client, nil
}

func (o *Options) credentials() (*credentials.Credentials, error) {
	access, secret, token := o.AccessKey, o.SecretKey, o.SessionToken
	if o.InstanceRole {
		if access+secret+token != "" {
			return nil, errors.New("both S3 keys and the instance role are given: choose one")
		}
		return credentials.New(&credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}}), nil
	}
	if access == "" {
		access = os.Getenv("AWS_ACCESS_KEY_ID")
		token = cmp.Or(token, os.Getenv("AWS_SESSION_TOKEN"))
	}
	secret = cmp.Or(secret, os.Getenv("AWS_SECRET_ACCESS_KEY"))
	if access == "" || secret == "" {
		return nil, errors.New("S3 credentials are missing: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; profiles are not read")
	}
	return credentials.NewStaticV4(access, secret, token), nil
}
