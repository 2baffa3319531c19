package convert

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// StoreWithFault is Store with a change to the result just before the proof.
func StoreWithFault(ctx context.Context, source *read.Dir, dir string, fault func(partial string)) (*Report, error) {
	c := &conversion{source: source}
	return c.run(ctx, dir, c.write, func(context.Context) error { fault(c.dir); return nil }, c.prove)
}

// StoreThrough is Store, but writes the result through the file layer that wrap returns.
func StoreThrough(ctx context.Context, source *read.Dir, dir string, wrap func(mappedfile.FS) mappedfile.FS) (*Report, error) {
	c := &conversion{source: source}
	return c.run(ctx, dir, func(context.Context) error { c.target = wrap(c.target); return nil }, c.write, c.prove)
}
