package bucket

import (
	"bytes"
	"context"
	"slices"
	"sync"
)

// maxFailedPuts limits the names that are remembered. An uploader returns to a name in its next round, or never.
const maxFailedPuts = 256

// failedPuts holds the names of the latest puts that have failed. Perhaps only the answer was lost, and the bucket has the object.
// Some buckets would refuse it from then on, and others would keep two versions.
type failedPuts struct {
	mu    sync.Mutex
	names []string
}

// putOnce stores an object, unless a failed put has done so.
func (f *failedPuts) putOnce(ctx context.Context, b Bucket, name string, data []byte) error {
	if f.has(name) {
		stored, err := b.Get(ctx, name, 0, -1)
		if err == nil && bytes.Equal(stored, data) {
			return nil
		}
		if err != nil && !IsFinal(err) { // Amazon may answer 403 for a missing object
			return err
		}
	}
	err := b.Put(ctx, name, data)
	if err != nil && !f.has(name) {
		f.add(name)
	}
	return err
}

func (f *failedPuts) has(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.names, name)
}

func (f *failedPuts) add(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.names = append(f.names[max(0, len(f.names)+1-maxFailedPuts):], name)
}
