package s3

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// maxRead bounds the bytes that one answer can make Get allocate. A backup's objects are far smaller.
const maxRead = 1 << 30

func (s *service) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	data, err := s.ResumableGet(name, at, n)(ctx, func() {})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// ResumableGet implements [bucket.Resumer].
func (s *service) ResumableGet(name string, at, n int64) bucket.Transfer[byte] {
	d := &download{service: s, name: name, at: at, n: n}
	return func(ctx context.Context, alive func()) ([]byte, error) {
		if err := bucket.CheckName(name); err != nil {
			return nil, err
		}
		err := d.run(watch(ctx, alive))
		return d.data, err
	}
}

// download is one Get. It keeps the bytes that have arrived, so that the next try asks only for the rest.
type download struct {
	*service
	name  string
	at, n int64
	data  []byte // its capacity is the whole length
	etag  string // of the answer that data began with
}

func (d *download) run(ctx context.Context) error {
	if len(d.data) > 0 {
		resumed, err := d.resume(ctx)
		if resumed {
			return d.explain(ctx, "get", d.name, err)
		}
		d.data = nil
	}
	if d.at >= 0 && d.n != 0 {
		err := d.begin(ctx)
		if !isPastTheEnd(err) {
			return d.explain(ctx, "get", d.name, err)
		}
	}
	// HTTP has no empty range, so the size decides.
	size, err := d.size(ctx)
	if err != nil {
		return d.explain(ctx, "get", d.name, err)
	}
	n, err := bucket.Length(bucket.Object{Name: d.name, Size: size}, d.at, d.n)
	if n > 0 {
		return d.explain(ctx, "get", d.name, errRange)
	}
	return err
}

func (d *download) begin(ctx context.Context) error {
	body, info, header, err := d.request(ctx, d.at, d.n)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	n := d.n
	if n < 0 {
		n = info.Size
	}
	switch {
	case d.at > 0 && !beginsAt(header, d.at):
		return errRange
	case 0 <= info.Size && info.Size < n:
		return &refusal{fmt.Sprintf("the object has %d bytes, expected at least %d", d.at+info.Size, d.at+n), bucket.ErrShort}
	case n < 0 || n > maxRead:
		return errLength
	}
	d.data, d.etag = make([]byte, 0, n), info.ETag
	return d.fill(body)
}

// resume asks for the rest. It returns false if the rest would not fit the bytes so far, because the object was replaced or
// the service ignores ranges.
func (d *download) resume(ctx context.Context) (bool, error) {
	at, n := d.at+int64(len(d.data)), int64(cap(d.data)-len(d.data))
	body, info, header, err := d.request(ctx, at, n)
	if err != nil {
		return !isPastTheEnd(err), err
	}
	defer func() { _ = body.Close() }()
	if info.ETag != d.etag || !beginsAt(header, at) {
		return false, nil
	}
	return true, d.fill(body)
}

func (d *download) fill(body io.Reader) error {
	n, err := io.ReadFull(body, d.data[len(d.data):cap(d.data)])
	d.data = d.data[:len(d.data)+n]
	return err
}

func (d *download) request(ctx context.Context, at, n int64) (io.ReadCloser, minio.ObjectInfo, http.Header, error) {
	var o minio.GetObjectOptions
	if n > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", at, at+n-1))
	} else if at > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-", at))
	}
	return d.client.GetObject(ctx, d.bucket, d.prefix+d.name, o)
}

func (d *download) size(ctx context.Context) (int64, error) {
	info, err := d.client.StatObject(ctx, d.bucket, d.prefix+d.name, minio.StatObjectOptions{})
	if minio.ToErrorResponse(err).StatusCode != http.StatusNotFound {
		return info.Size, err
	}
	body, _, _, err := d.request(ctx, 0, 1) // the answer to HEAD does not say what is missing
	if err == nil {
		_ = body.Close()
	}
	return 0, cmp.Or(err, error(errBareNotFound))
}

func beginsAt(header http.Header, at int64) bool {
	return strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", at))
}

func isPastTheEnd(err error) bool {
	return minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable
}
