package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// maxRead bounds the bytes that one answer can make Get allocate. A backup's objects are far smaller.
const maxRead = 1 << 30

// service implements [bucket.Bucket].
type service struct {
	client *minio.Core
	bucket string
	prefix string      // empty, or ends with a slash
	proven atomic.Bool // an object has come back as it was sent
}

// String returns the URL.
func (s *service) String() string {
	return (&url.URL{Scheme: "s3", Host: s.bucket, Path: strings.TrimSuffix("/"+s.prefix, "/")}).String()
}

func (s *service) Put(ctx context.Context, name string, data []byte) error {
	if err := bucket.CheckName(name); err != nil {
		return err
	}
	sum := md5.Sum(data)
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(sum[:]), "", minio.PutObjectOptions{DisableContentSha256: true}) // else it sends chunks
	if err != nil || s.proven.Load() || name == bucket.ClaimName { // another writer may replace the claim at any moment
		return s.explain(ctx, "put", name, err)
	}
	if err = s.readBack(ctx, name, sum[:]); errors.Is(err, errAltered) { // a later run would trust its name
		return errors.Join(s.explain(ctx, "put", name, err), s.Delete(ctx, name))
	}
	return s.explain(ctx, "read back", name, err)
}

// readBack finds a service or proxy that accepts an upload, but stores other bytes.
func (s *service) readBack(ctx context.Context, name string, sum []byte) error {
	body, _, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	hash := md5.New()
	if _, err := io.Copy(hash, body); err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), sum) {
		return errAltered
	}
	s.proven.Store(true)
	return nil
}

func (s *service) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	if err := bucket.CheckName(name); err != nil {
		return nil, err
	}
	if at >= 0 && n != 0 {
		data, err := s.read(ctx, name, at, n)
		if minio.ToErrorResponse(err).StatusCode != http.StatusRequestedRangeNotSatisfiable {
			return data, s.explain(ctx, "get", name, err)
		}
	}
	// HTTP has no empty range, so the size decides.
	info, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound { // the answer to HEAD does not say what is missing
		_, err = s.read(ctx, name, 0, 1)
		err = cmp.Or(err, error(errBareNotFound))
	}
	if err != nil {
		return nil, s.explain(ctx, "get", name, err)
	}
	if n, err = (bucket.Object{Name: name, Size: info.Size}).Length(at, n); n > 0 {
		err = s.explain(ctx, "get", name, errRange)
	}
	return nil, err
}

func (s *service) read(ctx context.Context, name string, at, n int64) ([]byte, error) {
	var o minio.GetObjectOptions
	if n > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", at, at+n-1))
	} else if at > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-", at))
	}
	body, info, header, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	if n < 0 {
		n = info.Size
	}
	switch {
	case at > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", at)):
		return nil, errRange
	case 0 <= info.Size && info.Size < n:
		return nil, &refusal{fmt.Sprintf("the object has %d bytes, expected at least %d", at+info.Size, at+n), bucket.ErrShort}
	case n < 0 || n > maxRead:
		return nil, errLength
	}
	data := make([]byte, n)
	if _, err := io.ReadFull(body, data); err != nil {
		return nil, err
	}
	return data, nil
}

func (s *service) List(ctx context.Context, prefix string) iter.Seq2[bucket.Object, error] {
	return func(yield func(bucket.Object, error) bool) {
		fail := func(err error) { yield(bucket.Object{}, s.explain(ctx, "list", prefix, err)) }
		seen := map[string]bool{}
		o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, FetchOwner: new(false), WithRestoreStatus: true}
		for info := range s.client.ListObjectsIter(ctx, s.bucket, o) {
			if isFrozen(info) {
				bucket.NoteFrozen(ctx, strings.TrimPrefix(info.Key, s.prefix))
			}
			switch {
			case info.Err != nil:
				fail(info.Err)
				return
			case seen[info.Key] || !strings.HasPrefix(info.Key, o.Prefix) || info.Size < 0:
				fail(errPages)
				return
			case strings.HasSuffix(info.Key, "/"): // consoles show such an object as a folder
			case !yield(bucket.Object{Name: info.Key[len(s.prefix):], Size: info.Size}, nil):
				return
			}
			seen[info.Key] = true
		}
		if err := ctx.Err(); err != nil { // the client ends such a listing without an error
			fail(err)
		}
	}
}

// isFrozen reports whether a listed object must be thawed before a read.
func isFrozen(info minio.ObjectInfo) bool {
	archived := info.StorageClass == "GLACIER" || info.StorageClass == "DEEP_ARCHIVE"
	thawed := info.Restore != nil && !info.Restore.OngoingRestore
	return archived && !thawed
}

func (s *service) Delete(ctx context.Context, name string) error {
	if err := bucket.CheckName(name); err != nil {
		return err
	}
	err := s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return s.explain(ctx, "delete", name, err)
}
