package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// service implements [bucket.Bucket] and [bucket.Resumer].
type service struct {
	client     *minio.Core
	keys       *keys
	bucket     string
	prefix     string             // empty, or ends with a slash
	encryption encrypt.ServerSide // may be nil
	class      string
	answered   atomic.Bool // the endpoint has answered as a service does, so it has no typo
	proven     atomic.Bool // an object has come back as it was sent
}

// String returns the URL.
func (s *service) String() string {
	return (&url.URL{Scheme: "s3", Host: s.bucket, Path: strings.TrimSuffix("/"+s.prefix, "/")}).String()
}

func (s *service) Put(ctx context.Context, name string, data []byte) error {
	if err := bucket.CheckName(name); err != nil {
		return err
	}
	ctx = watch(ctx, func() {})
	o := minio.PutObjectOptions{ServerSideEncryption: s.encryption, DisableContentSha256: true} // else it sends chunks
	shortLived := bucket.IsClaim(name)                                                          // a class would bill it for weeks, and another writer may delete it at any moment
	if !shortLived {
		o.StorageClass = s.class
	}
	sum := md5.Sum(data)
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)), base64.StdEncoding.EncodeToString(sum[:]), "", o)
	if err != nil || s.proven.Load() || shortLived {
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

func (s *service) Delete(ctx context.Context, name string) error {
	if err := bucket.CheckName(name); err != nil {
		return err
	}
	ctx = watch(ctx, func() {})
	err := s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return s.explain(ctx, "delete", name, err)
}
