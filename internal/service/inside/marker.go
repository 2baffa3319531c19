package inside

import "context"

type obeyKey struct{}

// ObeyMarker returns a context for opening a store. With obey set, the caller is a tool and not the store's program: the store
// then keeps and applies the rules that the program has recorded in its marker, whatever the options leave out.
func ObeyMarker(ctx context.Context, obey bool) context.Context {
	return context.WithValue(ctx, obeyKey{}, obey)
}

// ObeysMarker returns what [ObeyMarker] has set, or false.
func ObeysMarker(ctx context.Context) bool { return ctx.Value(obeyKey{}) == true }

type restoreKey struct{}

// Restoring returns a context for the opening that completes a restore. It serves nobody, so it needs no tiered storage.
func Restoring(ctx context.Context) context.Context {
	return context.WithValue(ctx, restoreKey{}, true)
}

// Restores reports whether a context comes from [Restoring].
func Restores(ctx context.Context) bool { return ctx.Value(restoreKey{}) == true }
