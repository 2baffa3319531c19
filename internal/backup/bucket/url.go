package bucket

import (
	"errors"
	"net/url"
	"path/filepath"
	"strings"
)

// ParseURL parses the address of a bucket, which has only a scheme, a host and a path. Its errors do not repeat the text,
// because that may hold a secret.
func ParseURL(text string) (*url.URL, error) {
	if dir, ok := strings.CutPrefix(text, "file://"); ok && strings.HasSuffix(filepath.VolumeName(dir), ":") {
		text = "file:///" + filepath.ToSlash(dir) // on Windows an absolute path begins with its drive, not with the third slash
	}
	u, err := url.Parse(text)
	switch {
	case err != nil, u.Opaque != "", u.Scheme != "s3" && u.Scheme != "file":
		return nil, errors.New("invalid backup URL: want s3://BUCKET/PREFIX or file:///PATH")
	case u.User != nil:
		return nil, errors.New("a backup URL takes no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case u.RawQuery != "" || u.ForceQuery || u.Fragment != "":
		return nil, errors.New(`a backup URL takes no settings after "?" or "#": give the key file, endpoint and region separately`)
	case u.Scheme == "file" && (u.Host != "" || u.Path == ""):
		return nil, errors.New("a file URL needs three slashes and an absolute path, as in file:///mnt/backup")
	}
	return u, nil
}
