// Package buckettest has a bucket in memory that counts requests and fails on demand. Like some real ones, it refuses to overwrite.
package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
)

// Op is a kind of request.
type Op string

// The kinds of requests.
const (
	Put    Op = "put"
	Get    Op = "get"
	List   Op = "list"
	Delete Op = "delete"
)

// Hook runs before each request, without a lock, and may block. Its error fails the request. For List, name is the prefix.
type Hook func(ctx context.Context, op Op, name string) error

var (
	// ErrRefused is a final error, so [bucket.Patient] returns it without a pause.
	ErrRefused = fmt.Errorf("refused by the test: %w", fs.ErrPermission)
	// ErrLostAnswer from a hook fails a Put or Delete after its effect, and a List after half of its objects.
	ErrLostAnswer = errors.New("the test lost the answer")
)

// Counts holds the requests, including failed ones, and the bytes that they moved.
type Counts struct {
	Puts, Gets, Lists, Deletes int
	PutBytes, GetBytes         int64
}

// Requests returns the number of all requests.
func (c Counts) Requests() int { return c.Puts + c.Gets + c.Lists + c.Deletes }

// Bucket implements [bucket.Bucket]. It lists in descending order, so that a caller that forgets to sort fails.
type Bucket struct {
	mu      sync.Mutex
	objects map[string][]byte // the slices never change
	counts  Counts
	hook    Hook
	again   []string
}

// New returns an empty bucket.
func New() *Bucket { return &Bucket{objects: map[string][]byte{}} }

// Clone returns a bucket with the same objects, but without counts or a hook.
func (b *Bucket) Clone() *Bucket {
	b.mu.Lock()
	defer b.mu.Unlock()
	return &Bucket{objects: maps.Clone(b.objects)}
}

// SetHook replaces the hook. Nil removes it.
func (b *Bucket) SetHook(h Hook) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hook = h
}

// Counts returns the counts since the last call of Reset.
func (b *Bucket) Counts() Counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.counts
}

// Reset sets the counts to zero.
func (b *Bucket) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.counts = Counts{}
}

// Names returns the sorted names that begin with prefix. It is not a request.
func (b *Bucket) Names(prefix string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.names(prefix)
}

// Lose removes an object. It is not a request.
func (b *Bucket) Lose(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.objects, name)
}

// Plant stores an object, also in the place of another. It is not a request.
func (b *Bucket) Plant(name string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.objects[name] = bytes.Clone(data)
}

// PutAgain returns the names of the puts that were refused because the object existed.
func (b *Bucket) PutAgain() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.again)
}

func (b *Bucket) names(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.objects)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

// request counts a request and asks the hook. Then it runs the effect under the lock.
func (b *Bucket) request(ctx context.Context, op Op, name string, count *int, effect func() error) error {
	b.mu.Lock()
	*count++
	hook := b.hook
	b.mu.Unlock()
	err := ctx.Err()
	if err == nil && op != List {
		err = bucket.CheckName(name)
	}
	if err == nil && hook != nil {
		err = hook(ctx, op, name)
	}
	if err == nil || errors.Is(err, ErrLostAnswer) {
		b.mu.Lock()
		defer b.mu.Unlock()
		err = errors.Join(err, effect())
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, name, err)
	}
	return nil
}

// Put implements [bucket.Bucket].
func (b *Bucket) Put(ctx context.Context, name string, data []byte) error {
	return b.request(ctx, Put, name, &b.counts.Puts, func() error {
		if _, exists := b.objects[name]; exists {
			b.again = append(b.again, name)
			return fmt.Errorf("the object exists: %w", ErrRefused)
		}
		b.objects[name] = bytes.Clone(data)
		b.counts.PutBytes += int64(len(data))
		return nil
	})
}

// Get implements [bucket.Bucket].
func (b *Bucket) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	var data []byte
	err := b.request(ctx, Get, name, &b.counts.Gets, func() (err error) {
		var found bool
		if data, found = b.objects[name]; !found {
			return fs.ErrNotExist
		}
		n, err = bucket.Length(bucket.Object{Name: name, Size: int64(len(data))}, at, n)
		b.counts.GetBytes += n
		return err
	})
	if err != nil {
		return nil, err
	}
	return bytes.Clone(data[at : at+n]), nil
}

// List implements [bucket.Bucket].
func (b *Bucket) List(ctx context.Context, prefix string) iter.Seq2[bucket.Object, error] {
	return func(yield func(bucket.Object, error) bool) {
		var all []bucket.Object
		err := b.request(ctx, List, prefix, &b.counts.Lists, func() error {
			for _, name := range b.names(prefix) {
				all = append(all, bucket.Object{Name: name, Size: int64(len(b.objects[name]))})
			}
			return nil
		})
		if err != nil {
			all = all[:len(all)/2]
		}
		for _, o := range slices.Backward(all) {
			if !yield(o, nil) {
				return
			}
		}
		if err != nil {
			yield(bucket.Object{}, err)
		}
	}
}

// Delete implements [bucket.Bucket].
func (b *Bucket) Delete(ctx context.Context, name string) error {
	return b.request(ctx, Delete, name, &b.counts.Deletes, func() error {
		delete(b.objects, name)
		return nil
	})
}
