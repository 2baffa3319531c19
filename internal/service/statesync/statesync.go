// Package statesync fetches what outlives the commit log from another store: the catalog, the compaction logs and the kept files.
// Members of a broker group and live copies share it. They differ only in how they reach their sources.
package statesync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Source is a store that may have the state.
type Source struct {
	Addr string
	// Open requests the state.
	Open func() (io.ReadWriteCloser, error)
}

// Fetch is the work of getting one kind of state.
type Fetch struct {
	Name string
	// Wanted reports whether the state is still needed. It may look at Adopted.
	Wanted func() bool
	// Sources returns whom to ask in a round, the best first.
	Sources func() []Source
	// Adopt stores what a source sends. Its error matches compactor.ErrTransfer if another source or attempt may do better.
	Adopt func(io.Reader) error
	// Failed receives each failure of a source.
	Failed func(error)
	// Pause is the time between two rounds. With 0 there is only one round, after which the state may still be wanted.
	Pause time.Duration
	// Adopted tells whether the last call of Adopt has succeeded. Run sets it.
	Adopted bool
}

// Run asks one source after another, until the state is no longer wanted. It returns only errors of the own store and of ctx.
func (f *Fetch) Run(ctx context.Context) error {
	for f.Wanted() {
		for _, s := range f.Sources() {
			if err := f.ask(s); err != nil || !f.Wanted() {
				return err
			}
		}
		if f.Pause == 0 || !wait.For(ctx, f.Pause) {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (f *Fetch) ask(s Source) error {
	from, err := s.Open()
	if err == nil {
		err = f.Adopt(from)
		f.Adopted = err == nil
		_ = from.Close() // checksums show that nothing is missing
		if err != nil && !errors.Is(err, compactor.ErrTransfer) {
			return fmt.Errorf("copy the %s: %w", f.Name, err)
		}
	}
	if err != nil {
		f.Failed(fmt.Errorf("copy the %s of %s: %w", f.Name, s.Addr, err))
	}
	return nil
}

// SendCatalog writes the catalog for a store whose log starts at a physical offset. The end of the connection ends it.
func SendCatalog(ctx context.Context, k *removals.Service, w io.Writer, logStart int64) error {
	shared, err := k.Share(ctx, logStart)
	for part := range slices.Chunk(shared, 64<<10) { // each write has a deadline
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return err
}

// ReadCatalog reads what [SendCatalog] has written. Its error matches compactor.ErrTransfer.
func ReadCatalog(from io.Reader) (table *catalog.Table, _ error) {
	shared, err := io.ReadAll(io.LimitReader(from, layout.Limit(catalog.BaseFile)))
	if err == nil || errors.Is(err, io.EOF) { // a connection may wrap it
		table, err = catalog.DecodeTable(shared)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", compactor.ErrTransfer, err)
	}
	return table, nil
}

// ErrSent ends a connection on which a live copy has fetched state instead of the log.
var ErrSent = errors.New("the follower has fetched what outlives the log")
