package offsite

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Holding says what a bucket has of a store.
type Holding int

// The holdings, in ascending order.
const (
	Nothing  Holding = iota
	Settings         // of a store that has never had a record
	Records
)

// ErrNoAnswer marks the failure of a request that may succeed later.
var ErrNoAnswer = errors.New("the bucket does not answer")

// Source is a backup as a [Start] sees it. The errors of its functions may match [ErrNoAnswer].
type Source struct {
	URL                        string
	RestoreIfEmpty, NewHistory bool
	ErrOtherStore              error
	// Announced runs the warning about a new store. A program, its broker and its store may each ask the same backup.
	Announced *sync.Once
	// Look finds out what the bucket holds, and fetches no object.
	Look func(context.Context) (Holding, error)
	// Restore writes the newest moment into a file layer, and continues the work of an earlier call.
	Restore func(ctx context.Context, to mappedfile.FS, logger *slog.Logger, progress func(phase string, done, total int64)) error
}

// sourceOf returns nil for a store without a backup.
func sourceOf(p Plug) *Source {
	if p == nil {
		return nil
	}
	return p.plug().source
}
