package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/identify"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
)

// Identity summarizes a store: which line of RocketMQ wrote it, whether it stopped cleanly, and what its files hold. See
// [identify.Identity] for its fields.
type Identity = identify.Identity

// Checkpoint is the checkpoint file: store times in ms, then two fields of 5.x. See [identify.Checkpoint] for its fields.
type Checkpoint = identify.Checkpoint

// LogSummary summarizes the commit log. See [identify.LogSummary] for its fields.
type LogSummary = identify.LogSummary

// QueueSummary summarizes the records and units of one queue. See [identify.QueueSummary] for its fields.
type QueueSummary = identify.QueueSummary

// IndexSummary summarizes the index files. See [identify.IndexSummary] for its fields.
type IndexSummary = identify.IndexSummary

// TransactionSummary summarizes the 3.1 transaction files. See [identify.TransactionSummary] for its fields.
type TransactionSummary = identify.TransactionSummary

// Identify reads the commit log, the queues and the index headers, and summarizes them. Damage and read errors
// become findings in the result. Identify fails only if ctx ends or the directory cannot be listed.
func (d *Dir) Identify(ctx context.Context) (*Identity, error) {
	return identify.Run(ctx, d.configured())
}

// Recognised names a known kind of data in a store. See [read.Recognised] for its fields.
type Recognised = read.Recognised

// Layout describes how a store differs from a plain one. Paths are relative to the store directory. See [read.Layout] for
// its fields.
type Layout = read.Layout

// Layout returns the store's layout. After an error, the result holds what could be determined.
func (d *Dir) Layout() (Layout, error) { return d.configured().Layout() }

// Sizes holds the segment sizes in bytes and the shape of the index. A field is 0 if no file reveals it. See [read.Sizes]
// for its fields.
type Sizes = read.Sizes

// Sizes infers the segment sizes from file names and lengths, and the index shape from its chains. On read errors it
// still returns the sizes that it found.
func (d *Dir) Sizes() (Sizes, error) { return d.configured().Sizes() }

// Require verifies that the files have the wanted sizes. It ignores zero fields. The error joins one
// [*mappedfile.CorruptError] per mismatch, with the file and both sizes.
func (d *Dir) Require(want Sizes) error { return d.configured().Require(want) }
