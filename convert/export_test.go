package convert

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect"
)

// StoreWithFault is Store with a change to the result just before the proof.
func StoreWithFault(ctx context.Context, source *inspect.Dir, dir string, fault func(partial string)) (*Report, error) {
	c := &conversion{source: source}
	return c.run(ctx, dir, c.write, func(context.Context) error { fault(c.dir); return nil }, c.prove)
}
