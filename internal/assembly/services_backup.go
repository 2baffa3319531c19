package assembly

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// createBackup connects [Options].Backup. Every member of a group records it, because the bucket holds the messages of each.
func (s *Store) createBackup() {
	if s.opts.Backup != nil {
		s.backup = offsite.New(s.opts.Backup, uploadedStore{s}, s.opts.Logger)
		s.services = append(s.services, s.backup)
		_ = s.recordBackup() // a full disk must still open; each upload tries again first
	}
}

func (s *Store) recordBackup() error {
	return s.reserve.Do(reserve.Completing, func() error { return offsite.Record(s.fsys, s.backup.URL()) })
}

// uploadedStore is a store as its uploader sees it.
type uploadedStore struct{ store *Store }

func (u uploadedStore) Cuts() int   { return u.store.Truncations() }
func (u uploadedStore) Leads() bool { return u.store.leads() }

func (u uploadedStore) Home() offsite.Home {
	home := offsite.Home{Dir: u.store.dir, Inside: true}
	home.Recorded, _ = offsite.Recorded(u.store.fsys) // recordBackup reports a failure
	if group := u.store.brokerGroup(); group != nil {
		home.GroupID, home.GroupName = group.Group()
	}
	return home
}

func (u uploadedStore) Identity() (offsite.Identity, error) {
	if group := u.store.brokerGroup(); group != nil {
		return offsite.ParseIdentity(group.Identity())
	}
	return offsite.LoadIdentity(u.store.fsys)
}

func (u uploadedStore) SaveIdentity(id offsite.Identity) error {
	if group := u.store.brokerGroup(); group != nil {
		return group.ShareIdentity(id.Encode())
	}
	return u.store.reserve.Do(reserve.Completing, func() error { return id.Save(u.store.fsys) })
}

func (u uploadedStore) Look(ctx context.Context) (*snapshot.View, ownfile.Marker, error) {
	s := u.store
	s.checkpoints.markerMu.Lock()
	marker := *s.checkpoints.latest
	s.checkpoints.markerMu.Unlock()
	s.cuts.RLock()
	marker.HasCatalog = s.hasCatalog()
	s.cuts.RUnlock()
	if !s.closed.Load() && s.progress.Unsaved() {
		_ = s.SaveProgress() // older offsets will do, and a failing disk needs its backup most
	}
	from := s.snapshotSource()
	view := &snapshot.View{Source: from, Options: from.Options, Expired: u.expired}
	if err := ctx.Err(); err != nil {
		return view, marker, err
	}
	return view, marker, s.recordBackup()
}

func (u uploadedStore) End(ctx context.Context, _ int64) (end int64, err error) {
	s := u.store
	s.log.Hold(func() { end = s.log.Queue().Written() })
	// A feed, and an append that has failed, may end inside a record or a batch. Dispatch stops before those.
	if s.Mode().isFed() || s.log.Queue().Err() != nil {
		if err := s.WaitWritten(ctx); err != nil && s.dispatch.Offset.Load() < end {
			return 0, err
		}
		end = s.dispatch.Offset.Load()
	}
	if s.log.Flushed() >= end {
		return end, nil
	}
	return end, s.SyncLog()
}

func (u uploadedStore) expired(_ context.Context, logStart int64) (*ends.Table, error) {
	u.store.cuts.RLock()
	defer u.store.cuts.RUnlock()
	next := new(ends.Table)
	for q := range u.store.queues.All() {
		_, stored := q.Bounds()
		end := ends.Of(q, stored)
		endsWithGap := end > stored
		allExpired := end > 0 && q.MaxPhysical() <= logStart
		if endsWithGap || allExpired {
			next.Raise(q.Topic(), q.ID(), end)
		}
	}
	return next, nil
}
