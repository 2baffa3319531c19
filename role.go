package rocketstore

import (
	"context"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// role holds what differs between a lone store and a member of a broker group. The few other places that must know test whether
// the writer has Propose.
type role interface {
	// waitDurable blocks until no power cut can take the record at a physical offset, or a part of its batch.
	waitDurable(ctx context.Context, offset int64) error
	// loadTable fills an empty table with what was last saved.
	loadTable(t config.Table) error
	// saveTable replaces a file of config/.
	saveTable(t config.Table) error
	// shareOffsets returns nil once any later leader would have the present consumer offsets.
	shareOffsets() error
	// sharesTables reports whether others than the store may write the tables of config/.
	sharesTables() bool
	// choosesSizes reports whether a new store may fit its files to its own volume.
	choosesSizes() bool
	// membership returns nil unless a group decides which topics are compacted.
	membership() *compactor.Membership
	// brokerGroup returns nil unless a group keeps the identity of the store.
	brokerGroup() offsite.BrokerGroup
	// allowExpiry returns nil once the log before a physical offset may be deleted.
	allowExpiry(before int64) error
	// leads reports whether the store decides by itself what to deliver, check and delete.
	leads() bool

	// checkDir refuses a directory that this role must not write.
	checkDir(fsys mappedfile.FS) error
	// configure sets where the writer sends changes, and how large they may be.
	configure(w *write.Writer)
	// start starts the role's share of the background work.
	start(ctx context.Context)
}
