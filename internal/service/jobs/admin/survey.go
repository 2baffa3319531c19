package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Survey shows the groups to package backlog.
type Survey struct {
	store   jobs.Store
	newView func() *backlog.View
	groups  map[pops.Key]*jobs.Group
}

// Look calls f with a survey, which f must not keep. Consumers go on meanwhile, but the log is not cut.
func Look(ctx context.Context, s *jobs.Service, f func(*Survey) error) error {
	return s.WithGroups(ctx, func(groups map[pops.Key]*jobs.Group, newView func() *backlog.View) error {
		return f(&Survey{s.Store, newView, groups})
	})
}

// Working returns the groups that are open or have jobs. They may have no offsets yet.
func (v *Survey) Working() []pops.Key { return jobs.KeysWhere(v.groups, (*jobs.Group).IsWorking) }

// Marked returns the groups that records about jobs name.
func (v *Survey) Marked() []pops.Key { return slices.Collect(maps.Keys(v.groups)) }

// View returns the present state of one group.
func (v *Survey) View(ctx context.Context, k pops.Key) (*backlog.View, error) {
	return v.view(ctx, k, true)
}

// view is View that may leave the open jobs out.
func (v *Survey) view(ctx context.Context, k pops.Key, withJobs bool) (*backlog.View, error) {
	view := v.newView()
	for _, part := range jobs.PartsOf(k) {
		g := v.groups[part]
		if g == nil {
			continue
		}
		end, err := g.AddTo(ctx, view.Jobs, withJobs)
		if err != nil {
			return nil, err
		}
		if part == k {
			view.End = end
		}
	}
	if view.End > 0 {
		_ = v.store.WaitReadable(ctx) // on a full disk the newest retries are missing
	}
	return view, nil
}
