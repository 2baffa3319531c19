package assembly

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/statesync"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// KeptGroup is a [Replicator] whose members share their kept files. Package consensus explains how.
type KeptGroup interface {
	// Agreed returns the boundary of the last expiry, and the [kept.List.SharedSum] of its list.
	Agreed() (start int64, sum uint64)
	// LacksKept reports whether the member waits for records from before its log.
	LacksKept() bool
	// MayRepairKept asks for the repair of a file, and reports whether another member may have a sound copy.
	MayRepairKept(file string) bool
}

var errLacksKept = fmt.Errorf("this member waits for the kept files of another: %w", reader.ErrNotMended)

// agreed is [KeptGroup.Agreed], or zeros for any other store.
func (s *Store) agreed() (start int64, sum uint64) {
	if group, ok := s.opts.Group.(KeptGroup); ok {
		return group.Agreed()
	}
	return 0, 0
}

func (s *Store) lacksKept() bool {
	group, ok := s.opts.Group.(KeptGroup)
	return ok && group.LacksKept()
}

// doubtKept keeps the readers of a member from passing over damage that another member may repair.
func (s *Store) doubtKept(damage *mappedfile.CorruptError) error {
	if group, ok := s.opts.Group.(KeptGroup); ok && group.MayRepairKept(damage.File) {
		return fmt.Errorf("%s: %w", damage.Error(), reader.ErrNotMended)
	}
	return damage
}

// SendKept offers the kept files to a member or a live copy.
func (s *Store) SendKept(conn io.ReadWriter) error {
	start, _ := s.log.Bounds()
	return statesync.SendKept(s.kept, start, conn)
}

// changeKept calls f during retention's turn, unless the store has closed.
func (s *Store) changeKept(ctx context.Context, f func() error) error {
	return s.retention.Do(ctx, func() error {
		if err := s.CheckOpenForWriting(); err != nil {
			return err
		}
		return f()
	})
}

// FetchKept fetches the files of an offer that the store lacks, and then calls [Store.AdoptKept]. After a failure, the next call
// needs only the rest.
func (s *Store) FetchKept(ctx context.Context, offer *statesync.KeptOffer, boundary int64) error {
	if err := safefile.MakeDirs(s.fsys, 0o750, layout.CommitLog); err != nil { // a new copy has no segment yet
		return err
	}
	for _, f := range offer.Files {
		err := s.changeKept(ctx, func() error {
			if _, has := s.kept.Twin(f); has {
				return nil
			}
			return offer.Fetch(s.kept, f)
		})
		if err != nil {
			return err
		}
	}
	return s.AdoptKept(ctx, offer.List, boundary)
}

// AdoptKept takes another store's list, which names all live records before a physical offset.
func (s *Store) AdoptKept(ctx context.Context, list *kept.List, boundary int64) error {
	return s.changeKept(ctx, func() error {
		start, _ := s.log.Bounds()
		leadsGroup := s.Mode().isMember() && s.leads()
		if start > boundary || leadsGroup {
			return errors.New("the store has gone on with its own list meanwhile")
		}
		if start <= s.kept.List().Boundary {
			return s.retention.Adopt(ctx, list)
		}
		return s.adoptUnseen(ctx, list)
	})
}

// adoptUnseen takes a list that may name records which the store has never had. The index of timers has passed over them, and
// the floor of a topic that was deleted long ago may lie among them.
func (s *Store) adoptUnseen(ctx context.Context, list *kept.List) error {
	if err := safefile.Remove(s.fsys, layout.TimerCache); err != nil { // first, so that no crash leaves it beside the new list
		return err
	}
	return errors.Join(s.retention.Adopt(ctx, list), s.timers.Restore(), s.removals.Reload())
}

// RepairKept replaces the store's twin of an offered file.
func (s *Store) RepairKept(ctx context.Context, offer *statesync.KeptOffer, f kept.File) error {
	return s.changeKept(ctx, func() error {
		if err := offer.Fetch(s.kept, f); err != nil {
			return err
		}
		return s.retention.Adopt(ctx, s.kept.List())
	})
}

// ProposeKept makes the leader's list the agreed one, unless a pass has done so meanwhile.
func (s *Store) ProposeKept(ctx context.Context) error {
	return s.changeKept(ctx, func() error {
		if _, sum := s.agreed(); sum == s.kept.List().SharedSum() || !s.leads() {
			return nil
		}
		return s.retention.Supersede(ctx)
	})
}
