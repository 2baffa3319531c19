package assembly

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// createRetention creates the retainer, before recovery.
func (s *Store) createRetention() {
	rules := &s.opts.Retention
	files := retention.Files{FS: s.fsys, Log: s.log, Kept: s.kept, Queues: s.queues, Ends: s.ends, Index: s.index, Tx: s.tx}
	s.retention = retention.New(retainedStore{s}, files, rules, s.opts.Logger)
	s.retention.Reclaims.Store(!s.Mode().Holds() || rules.Automatic())
}

// attachRetention tells the retainer who needs the log.
func (s *Store) attachRetention() {
	var holders []service.Holder
	for _, h := range s.services {
		holders = append(holders, h)
	}
	holders = append(holders, tieredHolder{storage: s.tiered, retention: s.retention}, boundsHolder{store: s}, &missedHolder{store: s})
	s.retention.Attach(retention.Engine{
		Store: serviceStore{s.writer, s}, Dispatch: s.dispatch, Reader: s.reader, Writer: s.writer, Reserve: s.reserve, Holders: holders,
	})
}

// retainedStore is a store as retention sees it.
type retainedStore struct{ store *Store }

func (r retainedStore) Now() int64               { return r.store.Now() }
func (r retainedStore) Leads() bool              { return r.store.leads() }
func (r retainedStore) MayKeep() bool            { return r.store.mayKeep() }
func (r retainedStore) Removed() <-chan struct{} { return r.store.removals.Removed() }

func (r retainedStore) Agree(before int64, list *kept.List) error {
	return r.store.allowExpiry(before, list)
}

func (r retainedStore) Agreed() int64 {
	start, _ := r.store.agreed()
	return start
}

func (r retainedStore) Tidy()             { r.store.compactor.Hurry() }
func (r retainedStore) IsTidying() bool   { return r.store.compactor.HasGarbage() }
func (r retainedStore) StaleBytes() int64 { return r.store.removals.StaleBytes() }

func (r retainedStore) MayLeave() bool { return r.store.Mode() == Writer && r.store.backup == nil }

func (r retainedStore) LeaveSegment(ctx context.Context, start int64) (int64, error) {
	s := r.store
	if s.Mode() != Writer { // a group stops earlier, while it still has room
		return 0, nil
	}
	if err := s.reserve.Do(reserve.Removal, func() error { return s.log.LeaveSegment(start) }); err != nil {
		return 0, err
	}
	written, err := s.batches.Touch(ctx)
	if err != nil {
		return 0, err
	}
	return written, s.WaitWritten(ctx)
}

func (r retainedStore) LastRemoval() int64 { return r.store.removals.LastRemoval() }

// IsPlain allows the records that MaxAge writes itself: the empty batch after a segment that is left, and its trims.
func (r retainedStore) IsPlain() bool {
	s := r.store
	for q := range s.queues.All() {
		topic := q.Topic()
		isOfAge := topic == names.BatchTopic || topic == names.CatalogTopic && s.removals.OnlyAges()
		endsEarly := names.OfStore(topic) || strings.HasPrefix(topic, names.RetryPrefix) || s.compactor.Has(topic)
		if endsEarly && !isOfAge {
			return false
		}
	}
	return true
}

// Served leaves out the store's own topics, whose services name what they need. A compacted topic has its own files, which get
// each segment's messages before it goes.
func (r retainedStore) Served(q *consumequeue.Queue) (span kept.Span) {
	s := r.store
	if names.OfStore(q.Topic()) || strings.HasPrefix(q.Topic(), names.RetryPrefix) && s.jobs.IsParking(q) {
		return span
	}
	span.From, span.To = s.InLog(q)
	if a := s.ArchiveOf(q); a != nil && s.compactor.Has(q.Topic()) {
		k, _ := s.reader.KeptOf(q)
		span = kept.Span{From: max(span.From, a.End()), To: k.End()}
	}
	return span
}

func (r retainedStore) Unconsumed(least service.Grip) map[*consumequeue.Queue]removals.Unread {
	return r.store.removals.Unconsumed(r.store.groupsWith(least))
}

func (r retainedStore) Jobs() (unrecorded int64, groups map[string]int64) {
	return r.store.removals.Backlog(func(topic, group string) bool {
		k, _ := pops.KeyOf(topic, group)
		return r.store.jobs.Tables.ExpiryOf(k) == listing.Protected
	})
}

// gripOf is the one rule for what a group keeps from retention. A work queue's own choice comes first.
func (s *Store) gripOf(k pops.Key) service.Grip {
	switch rules, choice := s.retention.Rules(), s.jobs.Tables.ExpiryOf(k); {
	case choice == listing.MayExpire:
		return service.NoGrip
	case choice == listing.Protected:
		return service.AsJobs
	case rules.RefuseWhenFull:
		return service.PastLimits
	case rules.KeepUnconsumed:
		return service.PastAge
	}
	return service.NoGrip
}

// groupsWith selects the groups that have at least some grip.
func (s *Store) groupsWith(least service.Grip) removals.Groups {
	return func(topic, group string) bool {
		k, _ := pops.KeyOf(topic, group)
		return s.gripOf(k) >= least
	}
}

func (r retainedStore) CountMissed(ctx context.Context, taken map[*consumequeue.Queue]kept.Span) (stored func()) {
	var trims []catalog.Entry
	for q, span := range taken {
		if !r.store.compactor.Has(q.Topic()) {
			trims = append(trims, catalog.Entry{Name: q.Topic(), QueueID: q.ID(), Before: span.To})
		}
	}
	if len(trims) == 0 {
		return func() {}
	}
	return r.store.countTrims(ctx, trims)
}

func (r retainedStore) Laggards(before int64, least service.Grip) []string {
	return r.store.removals.Laggards(before, r.store.groupsWith(least))
}

func (r retainedStore) Workers(from, to int64) []string { return r.store.jobs.WorkersWithin(from, to) }

func (r retainedStore) PublishOffsets(ctx context.Context) { r.store.jobs.PublishOffsets(ctx) }

func (r retainedStore) SaveOffsets() {
	_ = errors.Join(r.store.SaveOffsets(), r.store.ShareOffsets()) // a full disk needs the room that follows
}

func (r retainedStore) EachUnfinished(ctx context.Context, visit func(service.Unfinished)) error {
	return r.store.jobs.EachUnfinished(ctx, visit)
}

func (r retainedStore) WaitWritten(ctx context.Context) error { return r.store.WaitWritten(ctx) }

// MayTrim is false for a copy, which gets its master's trims.
func (r retainedStore) MayTrim() bool {
	return !r.store.followsMaster() && !r.store.dispatch.HoldsBack()
}

// MayTrimOld is false with tiered storage, because a trim would also hide what that has.
func (r retainedStore) MayTrimOld() bool { return !r.store.Mode().Holds() && r.store.tiered == nil }

func (r retainedStore) Due(q *consumequeue.Queue, allBefore int64, age time.Duration, agedBefore int64) (int64, error) {
	return r.store.removals.Due(q, allBefore, age, agedBefore)
}

func (r retainedStore) Trim(ctx context.Context, trims []catalog.Entry) error {
	if err := r.store.CheckWritable(); err != nil {
		return err
	}
	return r.store.removals.TrimAll(ctx, trims, r.store.countTrims)
}

func (r retainedStore) InLog(q *consumequeue.Queue) (first, end int64) { return r.store.InLog(q) }

func (r retainedStore) Unarchived(q *consumequeue.Queue, from, to int64) int64 {
	if r.store.compactor.Has(q.Topic()) || names.IsLight(q.Topic()) { // its messages count in their own queues
		return 0
	}
	first, end := r.store.tiered.Bounds(q)
	return max(0, to-from) - max(0, min(to, end)-max(from, first))
}

func (r retainedStore) NeedsFiles(q *consumequeue.Queue) bool {
	return names.ReadByStore(q.Topic()) || q.Topic() == names.TimerTopic || r.store.tiered != nil || r.store.encoder.Compacted.Has(q.Topic())
}

func (r retainedStore) HasDeletedTopics() bool { return r.store.removals.LastDeletion() > 0 }

func (r retainedStore) DeletedAt(topic string) int64 { return r.store.removals.DeletedAt(topic) }

func (r retainedStore) IsDeleted(q *consumequeue.Queue) bool { return r.store.removals.IsDeleted(q) }

func (r retainedStore) Shelve(ctx context.Context, topics []string) error {
	s := r.store
	defer s.removals.ForgetShelved()
	if err := s.compactor.Forget(ctx, topics); err != nil { // first, because retention does not list a shelved topic again
		return err
	}
	return s.dispatch.RunTask(ctx, func() error {
		s.log.Hold(func() {
			for _, topic := range topics {
				s.queues.Shelve(topic)
			}
		})
		return nil
	})
}

// tieredHolder keeps what RocketMQ has yet to upload, and lets removals outlive their records.
type tieredHolder struct {
	service.NeedsNothing
	storage   *tiered.Storage
	retention *retention.Retainer
}

func (t tieredHolder) Keeps(d service.Deletion) error {
	if t.retention.Rules().IgnoreUploads {
		return nil
	}
	return t.storage.CheckUploaded(d.Before)
}

func (t tieredHolder) Secure(context.Context, service.Deletion) error { return t.storage.SaveFloors() }

func (t tieredHolder) Outlive(_ service.Deletion, drop func() error) error {
	return errors.Join(drop(), t.storage.SaveFloors()) // even a partial deletion gives a full disk room for the save
}

// boundsHolder saves the start of the log and the ends of queues before each deletion.
type boundsHolder struct {
	service.NeedsNothing
	store *Store
}

// Outlive deletes even if a save fails, because a full disk needs that room. The two saves do not depend on each other.
func (h boundsHolder) Outlive(d service.Deletion, drop func() error) error {
	save := func() error { return errors.Join(h.store.saveLogStart(d.Before), h.store.saveExpiringEnds(d.Before)) }
	_ = save() // the second call tries again
	err := drop()
	if failure := save(); failure != nil {
		h.store.opts.Logger.Warn("the start of the log or the ends of expired queues are not saved", "err", failure)
	}
	return err
}

// SetRetention is rocketstore.Store.SetRetention.
func (s *Store) SetRetention(ctx context.Context, r retention.Rules) error {
	rules, errs := r.WithDefaults()
	if err := cmp.Or(s.CheckOpenForWriting(), ctx.Err(), remedy.WrongOptions(errors.Join(errs...)), checkMaxDisk(r.MaxDisk, s.sizes())); err != nil {
		return err
	}
	if s.Mode().isMember() {
		rules.Usage = s.retention.Rules().Usage // it knows the disks of all members
	}
	return s.retention.Change(ctx, &rules, func(old *retention.Rules) error {
		if s.closed.Load() {
			return mappedfile.ErrClosed
		}
		recorded := func(r *retention.Rules) [4]bool {
			return [...]bool{r.KeepUnconsumed, r.RefuseWhenFull, r.NoKeptFiles, r.Topic != nil}
		}
		if recorded(&rules) != recorded(old) {
			if err := s.jobs.SubscribeAll(ctx); err != nil {
				return err
			}
			if err := s.rewriteMarker(); err != nil {
				return err
			}
		}
		s.compactor.SetGarbage(rules.Garbage())
		return nil
	})
}
