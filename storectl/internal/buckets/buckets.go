// Package buckets opens the URL of a backup, with the flags that all verbs share for that.
package buckets

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/backup/s3"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Help describes the URL of a backup.
const Help = `URL is s3://BUCKET/PREFIX or file:///PATH. S3 needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, or the --s3 flags. An encrypted backup needs --backup-key-file.`

const keyFlag = "backup-key-file"

// IsURL reports whether an argument is meant as a URL, valid or not, rather than as a path.
func IsURL(arg string) bool {
	return regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+]+://`).MatchString(arg)
}

// Flags say how to reach and decrypt a backup.
type Flags struct {
	verb    *cobra.Command
	set     *pflag.FlagSet
	s3      s3.Options
	keyFile string
}

// AddTo adds the flags to a verb.
func (f *Flags) AddTo(cmd *cobra.Command) {
	f.verb, f.set = cmd, cmd.Flags()
	f.set.StringVar(&f.keyFile, keyFlag, "", "encrypt and decrypt the backup with the keys in this file")
	f.set.StringVar(&f.s3.Endpoint, "s3-endpoint", "", "https://HOST[:PORT] of the S3 service (default: $AWS_ENDPOINT_URL)")
	f.set.StringVar(&f.s3.Region, "s3-region", "", "the bucket's region (default: that in Amazon's endpoint, or $AWS_REGION)")
	f.set.StringVar(&f.s3.AccessKey, "s3-access-key", "", "sign S3 requests with this key (default: $AWS_ACCESS_KEY_ID)")
	f.set.StringVar(&f.s3.SecretKey, "s3-secret-key", "", "that key's secret (default: $AWS_SECRET_ACCESS_KEY, which ps does not show)")
	f.set.BoolVar(&f.s3.InstanceRole, "s3-instance-role", false, "get the S3 keys from the metadata service of the machine or pod")
	f.set.BoolVar(&f.s3.VirtualHost, "s3-virtual-host", false, "put the bucket's name into the host name instead of the path")
	f.set.StringVar(&f.s3.CredentialsFile, "s3-credentials-file", "", "read the S3 keys from this file for each request, so they can be renewed")
	// Only an upload uses these. The other verbs accept them, so that a script can pass the same flags to all.
	f.set.StringVar(&f.s3.SSE, "s3-sse", "", "ask for server-side encryption: AES256 or aws:kms")
	f.set.StringVar(&f.s3.KMSKey, "s3-kms-key", "", "ask for server-side encryption with the KMS key of this id")
	f.set.StringVar(&f.s3.StorageClass, "s3-storage-class", "", "store new objects in this class, such as STANDARD_IA")
}

// Open returns the bucket at a URL, with deadlines and minutes of retries, and its keys or nil. It makes no request. A URL that
// Open accepts holds no secret.
func (f *Flags) Open(url string) (b bucket.Bucket, keys *pack.Keys, err error) {
	if dir := Dir(url); dir != "" {
		b, err = bucket.Dir(dir), f.refuse("s3-", "an s3:// URL")
	} else {
		b, err = s3.Open(url, &f.s3)
	}
	if err != nil {
		return nil, nil, err
	}
	if keys, err = f.keys(); err != nil {
		return nil, nil, fmt.Errorf("--%s: %w", keyFlag, err)
	}
	return bucket.Persistent(b, f.tell), keys, nil
}

// tell shows that a request is repeated. It runs beside the verb's own output, so it takes a console of its own.
func (f *Flags) tell(text string) {
	a := cli.New(io.Discard, f.verb.ErrOrStderr())
	a.JSON, _ = f.set.GetBool("json")
	if a.ErrTerminal {
		fmt.Fprint(a.Err, "\r\033[K") // a progress bar may be on the line
	}
	a.Remark(text)
}

func (f *Flags) keys() (*pack.Keys, error) {
	switch {
	case !f.set.Changed(keyFlag):
		return nil, nil
	case f.keyFile == "": // an unset shell variable must not turn encryption off
		return nil, errors.New("the file name is empty")
	}
	if _, err := pack.ParseKeys([]byte(f.keyFile)); err == nil && !strings.HasPrefix(f.keyFile, "/") { // an error would repeat it
		return nil, errors.New("want the name of a file, not the key itself")
	}
	keys, err := backup.ReadKeys(f.keyFile)
	return (*pack.Keys)(keys), err
}

// Dir returns the directory of a valid file URL, or "".
func Dir(url string) string {
	u, err := bucket.ParseURL(url)
	switch {
	case err != nil || u.Scheme != "file":
		return ""
	case filepath.VolumeName(u.Path[1:]) != "": // file:///C:/backup
		return u.Path[1:]
	}
	return u.Path
}

// CheckUnused refuses the flags in a run that has no URL.
func (f *Flags) CheckUnused() error {
	return errors.Join(f.refuse("s3-", "an s3:// URL"), f.refuse("backup-", "the URL of a backup"))
}

// refuse returns an error if a flag with the prefix was given.
func (f *Flags) refuse(prefix, needed string) (err error) {
	f.set.Visit(func(flag *pflag.Flag) {
		if strings.HasPrefix(flag.Name, prefix) {
			err = fmt.Errorf("--%s goes with %s", flag.Name, needed)
		}
	})
	return err
}
