package main

import (
	"context"
	"io"
)

// interruptible returns a reader that fails when ctx ends, even while in waits for a silent pipe or terminal. Call release
// when done.
func interruptible(ctx context.Context, in io.Reader) (_ io.Reader, release func()) {
	ctx, release = context.WithCancel(ctx)
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r, release
}
