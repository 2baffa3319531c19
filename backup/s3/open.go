// Package s3 keeps a backup in a bucket of a service that speaks the S3 protocol.
//
// It uses only what such services have in common: one plain PUT with Content-MD5, a GET with a range, ListObjectsV2 or else
// its first version, and DELETE. It sends no conditions, chunks or multipart uploads.
// Errors never show the endpoint or the credentials.
package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// Options say how to reach the service. The zero value, and nil, take everything from the environment.
type Options struct {
	// Endpoint is https://HOST[:PORT] or http://HOST[:PORT]. Default: $AWS_ENDPOINT_URL_S3, then $AWS_ENDPOINT_URL.
	// There is no built-in endpoint, so a forgotten setting cannot send data to the wrong service.
	Endpoint string
	// Region is part of each signature. Default: the region in Amazon's endpoint, $AWS_REGION, $AWS_DEFAULT_REGION, us-east-1.
	Region string
	// AccessKey and SecretKey sign the requests. Default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY.
	AccessKey, SecretKey string
	// SessionToken belongs to temporary keys. Default: $AWS_SESSION_TOKEN, if AccessKey is empty.
	SessionToken string
	// InstanceRole gets the keys from the metadata service of the machine, container or pod. Nothing else asks that service.
	InstanceRole bool
	// VirtualHost puts the bucket's name into the host name. By default it is in the path, except for Amazon, Google, Alibaba,
	// Tencent and Huawei.
	VirtualHost bool
	// CredentialsFile has the keys, in the format of ~/.aws/credentials, under the profile $AWS_PROFILE or "default". It is read for
	// each request, so another program can renew them. Default: $AWS_SHARED_CREDENTIALS_FILE, if there are no other keys.
	CredentialsFile string
	// SSE asks the service to encrypt each object: "AES256" or "aws:kms". Default: as the bucket is set up.
	SSE string
	// KMSKey is the id of the key for "aws:kms", which it implies. Default: the service's own key.
	KMSKey string
	// StorageClass is that of new objects, such as "STANDARD_IA". A class that must be thawed is refused.
	StorageClass string
}

// Open returns the objects under s3://BUCKET/PREFIX. It makes no request. The bucket must exist.
func Open(address string, o *Options) (backup.Bucket, error) {
	return open(address, cmp.Or(o, &Options{}), nil)
}

// open is Open with a transport. Nil means the network.
func open(address string, o *Options, transport http.RoundTripper) (backup.Bucket, error) {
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
	endpoint, err := o.endpoint()
	if err != nil {
		return nil, err
	}
	if b.keys, err = o.keys(); err != nil {
		return nil, err
	}
	if b.encryption, err = o.encryption(); err != nil {
		return nil, err
	}
	if b.class, err = o.storageClass(); err != nil {
		return nil, err
	}
	if transport == nil {
		if transport, err = minio.DefaultTransport(endpoint.Scheme == "https"); err != nil {
			return nil, err
		}
	}
	b.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds:        b.keys.Credentials,
		Secure:       endpoint.Scheme == "https",
		Transport:    checker{transport, &b.answered},
		Region:       o.region(endpoint),
		BucketLookup: o.lookup(endpoint, b.bucket),
		MaxRetries:   1, // bucket.Patient repeats requests
	})
	if err != nil {
		return nil, errEndpoint
	}
	b.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack.")) // else the client replaces Amazon's endpoint with another
	return b, nil
}

var errEndpoint = errors.New("invalid S3 endpoint: want https://HOST[:PORT] or http://HOST[:PORT], and nothing else")

func (o *Options) endpoint() (*url.URL, error) {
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
	return u, nil
}

var regionName = regexp.MustCompile(`^[a-z]{2}(-[a-z]{1,16}){1,2}-[0-9]{1,2}$`)

// region prefers the endpoint to the variables. Those often name the machine's own region, and the client would go there.
func (o *Options) region(endpoint *url.URL) string {
	named := s3utils.GetRegionFromURL(*endpoint)
	if !regionName.MatchString(named) { // the client takes "accelerate" for a region
		named = ""
	}
	return cmp.Or(o.Region, named, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1")
}

// lookup adds Tencent and Huawei to the services that the client knows to want the bucket in the host name.
func (o *Options) lookup(endpoint *url.URL, name string) minio.BucketLookupType {
	host := strings.ToLower(endpoint.Hostname())
	domains := []string{".myqcloud.com", ".tencentcos.cn", ".myhuaweicloud.com", ".myhuaweicloud.eu"}
	wanted := slices.ContainsFunc(domains, func(domain string) bool { return strings.HasSuffix(host, domain) })
	certified := endpoint.Scheme == "http" || !strings.Contains(name, ".") // a wildcard covers one label
	if o.VirtualHost || (wanted && certified) {
		return minio.BucketLookupDNS
	}
	return minio.BucketLookupAuto
}

func (o *Options) encryption() (encrypt.ServerSide, error) {
	switch {
	case o.SSE == "aws:kms", o.SSE == "" && o.KMSKey != "":
		return encrypt.NewSSEKMS(o.KMSKey, nil)
	case o.SSE == "":
		return nil, nil
	case o.SSE != "AES256":
		return nil, errors.New("invalid server-side encryption: want AES256 or aws:kms")
	case o.KMSKey != "":
		return nil, errors.New("a KMS key goes with the server-side encryption aws:kms, not AES256")
	}
	return encrypt.NewSSE(), nil
}

func (o *Options) storageClass() (string, error) {
	class := strings.ToUpper(o.StorageClass)
	switch {
	case !isWord(class, "_-0123456789"):
		return "", errors.New("invalid storage class: want a name such as STANDARD_IA")
	case isArchive(class):
		return "", fmt.Errorf("the storage class %s must be thawed, but an upload reads its objects: choose another, such as GLACIER_IR", class)
	}
	return o.StorageClass, nil
}
