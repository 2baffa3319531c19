package bucket

import (
	"context"
	"io/fs"
)

// ErrFrozen reports a read of an object that is in an archive class, and must be thawed first. The object is not lost.
// The error also matches [fs.ErrPermission], so it is final.
var ErrFrozen error = frozenError{}

type frozenError struct{}

func (frozenError) Error() string {
	return "the object is in an archive class: thaw it, and let no lifecycle rule move the backup there"
}

func (frozenError) Unwrap() error { return fs.ErrPermission }

type frozenKey struct{}

// OnFrozen returns a context for [Bucket.List]. The listing calls note, on the caller's goroutine, with each object that
// must be thawed before a read. A repeated request may name an object again. A bucket without archive classes names none.
//
// The context carries this because [Object] can get no further field, and because it passes through a user's wrapper.
func OnFrozen(ctx context.Context, note func(name string)) context.Context {
	return context.WithValue(ctx, frozenKey{}, note)
}

// NoteFrozen is how a listing reports an object to the function of [OnFrozen].
func NoteFrozen(ctx context.Context, name string) {
	if note, ok := ctx.Value(frozenKey{}).(func(string)); ok {
		note(name)
	}
}
