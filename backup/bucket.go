package backup

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// Bucket holds the objects of one backup. [Dir] and package s3 return one. Other storage needs four methods, which must be
// safe for concurrent use. Names are relative paths with forward slashes.
//
// A backup adds deadlines. It repeats a failed request, unless the error matches fs.ErrNotExist, fs.ErrPermission or
// fs.ErrInvalid: an upload does so for seconds, and a restore or another reader for five minutes.
// An optional String method returns the bucket's URL for logs and records, without credentials.
type Bucket interface {
	// Put stores an object, whole or not at all. It is durable when Put returns nil. Put does not keep data.
	// A backup writes each name once, so Put may refuse a name that exists.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns exactly n bytes from position at, or all the rest if n is negative. The caller owns them.
	// The error matches fs.ErrNotExist for a missing object. An object that ends too early is an error too.
	Get(ctx context.Context, name string, at, n int64) ([]byte, error)
	// List yields the objects whose names begin with prefix, in any order. An incomplete listing ends with an error.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
}

// Object is one entry of a listing.
type Object = struct {
	Name string
	Size int64 // bytes
}

// Dir returns a bucket whose objects are the files beneath a directory, usually on another disk. The first upload creates
// the directory.
func Dir(path string) Bucket { return bucket.Dir(path) }
