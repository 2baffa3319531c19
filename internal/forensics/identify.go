package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// Identify reports which line of RocketMQ wrote the store, how it stopped and what its files hold. It reads the commit log, the
// queues and the index headers. Damage and read errors become findings in the result. Identify fails only if ctx ends or the
// directory cannot be listed.
func (d *Dir) Identify(ctx context.Context) (*identify.Identity, error) {
	return identify.Run(ctx, d.configured())
}

// Layout returns the store's layout. After an error, the result holds what could be determined.
func (d *Dir) Layout() (read.Layout, error) { return d.configured().Layout() }

// Sizes infers the segment sizes from file names and lengths, and the index shape from its chains. On read errors it
// still returns the sizes that it found.
func (d *Dir) Sizes() (read.Sizes, error) { return d.configured().Sizes() }

// Require verifies that the files have the wanted sizes. It ignores zero fields. The error joins one
// [*mappedfile.CorruptError] per mismatch, with the file and both sizes.
func (d *Dir) Require(want read.Sizes) error { return d.configured().Require(want) }
