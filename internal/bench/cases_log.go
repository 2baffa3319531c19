package bench

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/message"
)

// openLog appends to the commit log alone.
func openLog(ctx context.Context, s *setup) (*Run, error) {
	log, err := commitlog.Open(s.fsys, &commitlog.Options{SegmentSize: s.segment, Sync: s.sync, Write: s.write, Sparse: s.sparse, SyncTimeout: time.Hour})
	if err != nil {
		return nil, err
	}
	log.Start()
	w := Workload{Body: s.body}
	records, bodies, noises := make([][]byte, s.writers), make([][]byte, s.writers), workload.Noises(s.body, s.writers)
	for i := range records {
		records[i], bodies[i], err = encode(w.Message(int64(i)))
		if err != nil {
			return nil, errors.Join(err, log.Close())
		}
	}
	return &Run{
		Bytes: int64(s.body), Writers: s.writers,
		Step: func(writer int) error {
			// The checksum stays that of the first body, because nothing reads this log.
			copy(bodies[writer], noises[writer].Next(s.body))
			res, err := log.Append(ctx, records[writer], nil, true)
			if err == nil && s.long && res.PhysicalOffset%s.segment == 0 {
				_, err = log.DeleteBefore(res.PhysicalOffset - keptSegments*s.segment)
			}
			return err
		},
		Settle: func() error {
			_, _, err := log.Sync()
			return err
		},
		Syncs: func() int64 { return log.Queue().Stats().Syncs },
		Close: log.Abandon,
	}, nil
}

// encode returns the record of a message, and the body within it.
func encode(m *message.Message) (record, body []byte, err error) {
	record, err = commitlog.AppendMessage(nil, m, dialect.V49(), 0)
	if err != nil {
		return nil, nil, err
	}
	r, err := commitlog.Decode(record)
	return record, r.Body, err
}
