package s3

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

func (s *service) List(ctx context.Context, prefix string) iter.Seq2[bucket.Object, error] {
	return func(yield func(bucket.Object, error) bool) {
		err := s.newLister(prefix).run(ctx, func() {}, func(o bucket.Object) bool { return yield(o, nil) })
		if err != nil {
			yield(bucket.Object{}, err)
		}
	}
}

// ResumableList implements [bucket.Resumer].
func (s *service) ResumableList(prefix string) bucket.Transfer[bucket.Object] {
	l := s.newLister(prefix)
	var all []bucket.Object
	return func(ctx context.Context, alive func()) ([]bucket.Object, error) {
		err := l.run(ctx, alive, func(o bucket.Object) bool {
			all = append(all, o)
			return true
		})
		return all, err
	}
}

// lister is one listing, which may take several passes over the client's pages.
//
// The client keeps its continuation token to itself. So a pass after a failure starts after the last key, and that is the page
// that has failed. This needs sorted keys: with a service that does not sort them, each pass starts at the beginning.
// Either way a key that an earlier pass has yielded is skipped, and one that comes twice in a pass is an error.
type lister struct {
	*service
	under    string         // the prefix of the names
	byMarker bool           // use the first version of ListObjects
	passes   int            // so far
	seenIn   map[string]int // the latest pass that had each key
	last     string         // the latest new key
	unsorted bool
}

func (s *service) newLister(prefix string) *lister {
	return &lister{service: s, under: prefix, seenIn: map[string]int{}}
}

func (l *lister) run(ctx context.Context, alive func(), yield func(bucket.Object) bool) error {
	watched := watch(ctx, alive)
	err := l.pass(watched, yield)
	if !l.byMarker && lacksVersion2(err) {
		l.byMarker = true
		err = l.pass(watched, yield)
	}
	return l.explain(watched, "list", l.under, err)
}

// lacksVersion2 reports whether a service refuses ListObjectsV2, gives no continuation token, or ignores it.
func lacksVersion2(err error) bool {
	answer := minio.ToErrorResponse(err)
	refused := answer.StatusCode == http.StatusNotImplemented || answer.Code == "InvalidArgument"
	return refused || answer.Code == minio.NotImplemented || errors.Is(err, errRepeats)
}

func (l *lister) pass(ctx context.Context, yield func(bucket.Object) bool) error {
	l.passes++
	o := minio.ListObjectsOptions{Prefix: l.prefix + l.under, Recursive: true, FetchOwner: new(false), WithRestoreStatus: true, UseV1: l.byMarker}
	if !l.unsorted {
		o.StartAfter = l.last
	}
	for info := range l.client.ListObjectsIter(ctx, l.bucket, o) {
		before := l.seenIn[info.Key]
		switch {
		case info.Err != nil:
			return info.Err
		case before == l.passes:
			return errRepeats
		case !strings.HasPrefix(info.Key, o.Prefix) || info.Size < 0:
			return errForeign
		}
		l.seenIn[info.Key] = l.passes
		if before > 0 {
			continue
		}
		l.unsorted = l.unsorted || info.Key < l.last
		l.last = info.Key
		if strings.HasSuffix(info.Key, "/") { // consoles show such an object as a folder
			continue
		}
		name := info.Key[len(l.prefix):]
		if isFrozen(info) {
			bucket.NoteFrozen(ctx, name)
		}
		if !yield(bucket.Object{Name: name, Size: info.Size}) {
			return nil
		}
	}
	return ctx.Err() // the client ends a canceled listing without an error
}

// isFrozen reports whether a listed object must be thawed before a read.
func isFrozen(info minio.ObjectInfo) bool {
	thawed := info.Restore != nil && !info.Restore.OngoingRestore
	return isArchive(info.StorageClass) && !thawed
}

func isArchive(class string) bool { return class == "GLACIER" || class == "DEEP_ARCHIVE" }
