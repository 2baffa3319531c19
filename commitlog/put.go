package commitlog

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/message"
)

// Put is [AppendMessageAt] followed by [Log.Append]. Where pages are prepared, it encodes the record in the log itself
// and saves a copy. Elsewhere it encodes under the append lock, into a buffer that the log keeps, so it suits short messages.
func (l *Log) Put(ctx context.Context, m *message.Message, d *dialect.Dialect, host *message.Host, seq Sequence, wait bool, res *Result) error {
	r := acceptedAt(m, host)
	if err := r.complete(d, math.MaxInt32); err != nil {
		*res = Result{}
		return err
	}
	if !l.opts.NoSeal {
		r.addSeal(l.opts.SegmentSize - BlankSize)
	}
	var err error
	l.appendMu.Lock()
	if wait && l.opts.Sync == SyncGroup {
		err = l.awaiting(func() error { return l.put(&r, seq) })
	} else {
		err = l.put(&r, seq)
	}
	l.appendMu.Unlock()
	res.PhysicalOffset, res.Size, res.QueueOffset, res.Records, res.StoreTimestamp = r.physicalOffset, r.size, r.queueOffset, 1, r.storeTime
	if err = l.finish(err, wait, res); err != nil || !wait {
		return err
	}
	return l.Wait(ctx, res.PhysicalOffset+int64(res.Size))
}

// put gives the draft its place and time, and writes it. The caller holds appendMu.
func (l *Log) put(d *draft, seq Sequence) error {
	if err := l.makeRoom(d.size); err != nil {
		return err
	}
	d.covered = &l.covered
	d.storeTime, d.physicalOffset = l.opts.Now(), l.queue.Written()
	if d.bornTime == bornWhenStored {
		d.bornTime = d.storeTime
	}
	if seq != nil {
		d.queueOffset = seq.NextOffset()
	}
	if endsLikeSeal := d.seal == 0 && endsWithBareItem(d.m.Properties); endsLikeSeal || !l.queue.AppendInPlace(d.size, d.put) {
		l.scratch = d.appendTo(l.scratch[:0])
		if endsLikeSeal {
			fillSeal(l.scratch)
		}
		if _, err := l.queue.Append(l.scratch); err != nil {
			return err
		}
	}
	l.lastTime = d.storeTime
	if seq != nil {
		seq.Advance(1)
	}
	return nil
}
