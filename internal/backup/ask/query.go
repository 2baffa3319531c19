package ask

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
)

// passes reports whether a test accepts q, and a query in each of its lists.
func passes(q *pushdown.Query, test func(*pushdown.Query) bool) bool {
	ok := test(q)
	for i := 0; ok && i < len(q.OneOf); i++ {
		ok = false
		for k := range q.OneOf[i] {
			ok = ok || passes(&q.OneOf[i][k], test)
		}
	}
	return ok
}

// mayHold reports whether a range of the log may have a record for q.
func mayHold(q *pushdown.Query, s history.Span) bool {
	return passes(q, func(q *pushdown.Query) bool {
		coversOffset := q.At == nil || s.From <= *q.At && *q.At < s.To
		return coversOffset && overlaps(q, s.Oldest, s.Time)
	})
}

func overlaps(q *pushdown.Query, oldest, newest int64) bool {
	tooOld := q.Since > 0 && newest < q.Since
	tooNew := q.Until > 0 && oldest > q.Until
	return !tooOld && !tooNew
}

// allows reports whether a row may have a record for q. listed, unless it is nil, judges Key and At.
func allows(q *pushdown.Query, r *pack.Row, listed func(q *pushdown.Query, block int) bool) bool {
	return passes(q, func(q *pushdown.Query) bool {
		switch {
		case q.Queue != nil && *q.Queue != r.QueueID,
			q.Topic != nil && !q.Topic(r.Topic),
			!overlaps(q, r.Oldest, r.Time),
			q.FromQueueOffset > 0 && r.Last < q.FromQueueOffset,
			q.ToQueueOffset > 0 && r.First >= q.ToQueueOffset:
			return false
		}
		return listed == nil || listed(q, r.Block)
	})
}

func rowOf(r *commitlog.Record) pack.Row {
	return pack.Row{Topic: r.Topic, QueueID: r.QueueID, First: r.QueueOffset, Last: r.QueueOffset, Oldest: r.StoreTimestamp, Time: r.StoreTimestamp}
}
