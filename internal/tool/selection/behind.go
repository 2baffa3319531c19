package selection

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// KeepBehind narrows s to the messages that a group is behind by, and returns that lag. The topics and queues of s then choose
// the rows of the lag, because a retry lies in another queue than the one in which it counts.
func (s *Selection) KeepBehind(ctx context.Context, d *read.Dir, group string, report func(finding.Finding)) (lag int64, _ error) {
	var rows find.Filter
	for i, flag := range s.flags {
		if flag == "topic" || flag == "queue" {
			rows.OneOf = append(rows.OneOf, s.Filter.OneOf[i])
			s.Filter.OneOf[i] = []find.Filter{{}}
		}
	}
	known := false
	b, err := stat.Behind(ctx, d, func(l *stat.GroupLag) bool {
		same := names.Same(l.Group, group)
		known = known || same
		return same && !names.Added(l.Topic) && find.AllowsQueue(&rows, l.Topic, l.QueueID)
	}, report)
	if err != nil {
		return 0, err
	}
	if !known {
		return 0, &Error{"behind", fmt.Errorf(`the group %.300q has no stored offset, or is deleted; "storectl top --by lag" lists the groups`, names.Show(group))}
	}
	prepend(&s.Filter, b.Has)
	return b.Lag, nil
}
