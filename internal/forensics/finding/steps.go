package finding

import (
	"context"
	"errors"
	"iter"
)

// ErrStop ends a task early, for example because the caller stopped an iteration. It is no failure, and no task returns it.
var ErrStop = errors.New("stop")

// RunSteps calls the steps in order and stops at the first error.
func RunSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Readable yields the items of a list, and reports its read errors as findings; see [OfReadError]. It ends with ctx, so the caller
// must check ctx afterwards.
func Readable[T any](ctx context.Context, where string, list iter.Seq2[T, error], report func(Finding)) iter.Seq[T] {
	return func(yield func(T) bool) {
		for item, err := range list {
			if err == nil && !yield(item) {
				return
			}
			if err != nil && Tolerate(ctx, where, err, report) != nil {
				return
			}
		}
	}
}

// Tolerate reports a read error, which may be nil, as findings. It returns only the error of ctx.
func Tolerate(ctx context.Context, where string, err error, report func(Finding)) error {
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	for _, f := range OfReadError(where, err) {
		report(f)
	}
	return nil
}
