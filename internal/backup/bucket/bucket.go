// Package bucket defines the storage that a backup needs: named objects that are written whole.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"strings"
)

// Bucket holds objects. Names are relative paths with forward slashes. A Bucket is safe for concurrent use.
//
// An error that matches [fs.ErrNotExist], [fs.ErrPermission], [fs.ErrInvalid] or [ErrShort] is final. After any other
// error, the same request may succeed.
type Bucket interface {
	// Put stores an object, whole or not at all. It is durable when Put returns nil. Put does not keep data.
	// It may refuse a name that exists, or replace that object.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns exactly n bytes from position at, or all the rest if n is negative. The caller owns them.
	// The error matches [fs.ErrNotExist] for a missing object, and [ErrShort] if the object ends too early.
	Get(ctx context.Context, name string, at, n int64) ([]byte, error)
	// List yields the objects whose names begin with prefix, in any order. An incomplete listing ends with an error.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
}

// Object is one entry of a listing. It has no time, because a copy of the bucket would change that. Its type has no name,
// so that backup.Bucket is a [Bucket] without an adapter.
type Object = struct {
	Name string
	Size int64 // bytes
}

// ErrShort reports a read past the end of an object.
var ErrShort = errors.New("the object is too short")

// CheckName refuses a name that could leave its bucket or prefix. The error matches [fs.ErrInvalid].
func CheckName(name string) error {
	if !fs.ValidPath(name) || name[0] == '.' || strings.ContainsAny(name, "\\\x00") {
		return fmt.Errorf("object name %q: %w", name, fs.ErrInvalid)
	}
	return nil
}

// Length returns the number of bytes that Get returns from an object, or the error of Get.
func Length(o Object, at, n int64) (int64, error) {
	switch {
	case at < 0:
		return 0, fmt.Errorf("%s: position %d: %w", o.Name, at, fs.ErrInvalid)
	case at > o.Size || n > o.Size-at:
		return 0, fmt.Errorf("%s: %w: it has %d bytes, expected at least %d", o.Name, ErrShort, o.Size, at+max(n, 0))
	case n < 0:
		return o.Size - at, nil
	}
	return n, nil
}

// listing yields either all the objects that read returns, or only its error.
func listing(read func() ([]Object, error)) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		all, err := read()
		if err != nil {
			yield(Object{}, err)
			return
		}
		for _, o := range all {
			if !yield(o, nil) {
				return
			}
		}
	}
}

// URL returns the address of a bucket, without credentials. It is empty if the bucket has no String method.
func URL(b Bucket) string {
	if named, ok := b.(fmt.Stringer); ok {
		return named.String()
	}
	return ""
}
