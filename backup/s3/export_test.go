package s3

import (
	"context"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// OpenWith is [Open] with a transport, so that a test needs no network.
var OpenWith = open

var ParseProfile = parseProfile

// KeysInFile returns the keys that would sign a request.
func KeysInFile(ctx context.Context, path string) (credentials.Value, error) {
	k, err := keysOfFile(path)
	if err != nil {
		return credentials.Value{}, err
	}
	return k.GetWithContext(&credentials.CredContext{Context: ctx})
}
