// Package offsite connects a store with its continuous backup. The uploader lies in a higher layer, so a program without a
// backup does not compile it.
package offsite

import (
	"context"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
)

// Store is what an uploader reads: an open store, or a directory. Calls of Look and End never overlap.
type Store interface {
	// Look begins a round. The marker has the dialect and the file sizes, and is older than all files of the view.
	Look(ctx context.Context) (*snapshot.View, ownfile.Marker, error)
	// End makes the log durable, and returns the physical offset up to which only a cut can change it. A record starts at from,
	// unless the log starts later.
	End(ctx context.Context, from int64) (int64, error)
	// Cuts counts the truncations that the store knows of.
	Cuts() int
	// Leads reports whether the store may upload now.
	Leads() bool
	// Home says where the store is. It does not change.
	Home() Home
	// Identity returns the saved identity, which is zero if there is none.
	Identity() (Identity, error)
	// SaveIdentity makes an identity durable, unless the store is only read.
	SaveIdentity(id Identity) error
}

// Uploader copies one store to a bucket.
type Uploader interface {
	// Lead uploads until ctx ends.
	Lead(ctx context.Context)
	// Finish uploads the rest, within a bound.
	Finish(ctx context.Context)
	// Detach returns once the uploader has stopped reading the store for good.
	Detach()
	// Needs returns the physical offset from which the log must stay.
	Needs() int64
	// Status does not block.
	Status() Status
	// URL names the bucket, without secrets. It may be empty.
	URL() string
}

// Status is the root package's BackupStats, which explains the fields.
type Status struct {
	Active     bool
	Uploaded   int64
	Behind     int64
	Lag        time.Duration
	Failures   int64
	Missed     int64
	Incomplete bool
	Warning    string
}

// Plug is a *backup.Backup.
type Plug interface{ plug() Hook }

// Hook is embedded in backup.Backup, and adds nothing to its API.
type Hook struct {
	attach func(Store, *slog.Logger) Uploader
	source *Source
}

// NewHook returns the hook of a backup. attach makes no request.
func NewHook(attach func(Store, *slog.Logger) Uploader, source *Source) Hook {
	return Hook{attach, source}
}

func (h Hook) plug() Hook { return h }
