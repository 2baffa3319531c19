package restore

import (
	"context"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// commitLag is how long a group may read before a state has its offsets: a client commits, and a broker saves, at intervals.
const commitLag = 30 * time.Second

// recordRestore writes the file by which a store sends its consumers back. Package groups has the rule.
func (r *restorer) recordRestore(ctx context.Context) error {
	end := r.result.LogEnd
	point := &ownfile.RestorePoint{Time: r.now(), LogEnd: end, Others: min(r.state.LogEnd, end)}
	own := r.readersOf(ctx, r.state)
	if next := r.nextState(ctx); next != nil && r.stateTime > 0 {
		later := r.readersOf(ctx, next)
		addJoined(point, own, later, point.Others)
		if later != nil { // it has all groups that began before the end
			point.Others = end
		}
	}
	if earlier := r.earlierState(ctx); earlier != nil {
		addJoined(point, r.readersOf(ctx, earlier), own, min(earlier.LogEnd, end))
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	r.keepFormerRestore(ctx, point)
	if err := r.to.MkdirAll(layout.Config, dirPerm); err != nil {
		return err
	}
	return config.Save(r.to, &ownfile.Restored{Content: *point})
}

// nextState returns the first state that has the whole restored log and is later than the chosen one. Without it, the consumers
// are only awaited for a shorter time, so a failure gives nil.
func (r *restorer) nextState(ctx context.Context) *saved.State {
	states := slices.Clone(r.h.StatesIn(history.Span{From: r.end, To: r.run.To}))
	states = slices.DeleteFunc(states, func(o history.Object) bool { return o.Time <= r.stateTime })
	_, s, _ := firstState(ctx, r.h, states, r.h.Owns)
	return s
}

// earlierState returns the newest state that is commitLag older than the chosen one, or else the oldest. A failure gives nil.
func (r *restorer) earlierState(ctx context.Context) *saved.State {
	var old, recent []history.Object
	for _, o := range r.h.StatesIn(r.run) {
		switch {
		case o.Time >= r.stateTime || o.To > r.state.LogEnd:
		case o.Time <= r.stateTime-commitLag.Milliseconds():
			old = append(old, o)
		default:
			recent = append(recent, o)
		}
	}
	slices.Reverse(old)
	_, s, _ := firstState(ctx, r.h, slices.Concat(old, recent), r.h.Owns)
	return s
}

// reader is a group in one topic. Without a topic, it is a group that a broker has listed.
type reader struct{ topic, group string }

// readersOf returns the readers that a state shows, or nil if its tables cannot be read.
func (r *restorer) readersOf(ctx context.Context, s *saved.State) map[reader]bool {
	var offsets config.ConsumerOffsets
	var groups config.SubscriptionGroups
	files := mappedfile.IOFS(newView(ctx, r.h, s, 0, 0))
	for _, t := range []config.Table{&offsets, &groups} {
		if _, err := config.Load(files, t); err != nil {
			return nil
		}
	}
	all := map[reader]bool{}
	for key := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		all[reader{topic, group}] = true
	}
	for group := range groups.Table.All() {
		all[reader{group: group}] = true
	}
	return all
}

// addJoined adds the groups that began to read between two states. The log of the first ends at the physical offset from.
func addJoined(point *ownfile.RestorePoint, before, after map[reader]bool, from int64) {
	var groups []string
	for k := range after {
		if before != nil && !before[k] {
			groups = append(groups, k.group)
		}
	}
	slices.Sort(groups)
	for _, group := range groups {
		lowerJoined(point, group, from)
	}
}

func lowerJoined(point *ownfile.RestorePoint, group string, from int64) {
	if at, ok := point.Joined.Get(group); !ok || from < at {
		point.Joined.Set(group, from)
	}
}

// keepFormerRestore goes on awaiting the consumers that had yet to return from an earlier restore.
func (r *restorer) keepFormerRestore(ctx context.Context, point *ownfile.RestorePoint) {
	var file ownfile.Restored
	_, err := config.Load(r.to, &file)
	former := &file.Content
	if err != nil || former.Time == 0 {
		return // the store has done without a damaged file too
	}
	var age time.Duration
	if former.LogEnd < point.LogEnd {
		age = r.result.Time.Sub(r.timeAt(ctx, former.LogEnd))
	}
	if age < ends.RestoreWindow {
		point.Others = min(point.Others, former.Others)
	}
	if age < ends.RestoreTerm {
		for group, from := range former.Joined.All() {
			lowerJoined(point, group, min(from, point.LogEnd))
		}
	}
}

// timeAt returns the store time of the first record from a physical offset on, or the zero time if the restored log lacks it.
func (r *restorer) timeAt(ctx context.Context, offset int64) time.Time {
	if offset < r.start {
		return time.Time{}
	}
	for _, pack := range r.h.Between(offset, r.end) {
		log, err := r.h.Read(ctx, pack)
		if err != nil {
			return time.UnixMilli(pack.Time) // that of its last record is close enough
		}
		for record := range history.Records(pack, log) {
			if record.PhysicalOffset >= offset {
				return time.UnixMilli(record.StoreTimestamp)
			}
		}
	}
	return r.result.Time
}

// now returns the time of the store's clock, in ms.
func (r *restorer) now() int64 {
	if r.Store.Now != nil {
		return r.Store.Now()
	}
	return time.Now().UnixMilli()
}
