package workqueue

import (
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/message"
)

// setFilters makes a request select what Filter and Selector say.
func (o *Options) setFilters(r *jobs.Request) error {
	if err := filter.CheckTags(o.Filter); err != nil {
		return fmt.Errorf("the Filter %.200q: %w", o.Filter, err)
	}
	if tags := slices.Collect(filter.Tags(o.Filter)); len(tags) > 0 {
		r.Code = filter.ParseTags(o.Filter).Matches
		r.Match = func(m *message.Message) bool { return slices.Contains(tags, m.Tag()) }
	}
	if o.Selector == "" {
		return nil
	}
	s, err := filter.ParseStandard(o.Selector)
	if err != nil {
		return err
	}
	byTag := r.Match
	r.Match = func(m *message.Message) bool {
		tagMatches := byTag == nil || byTag(m)
		return tagMatches && s.Matches(m.Properties)
	}
	return nil
}
