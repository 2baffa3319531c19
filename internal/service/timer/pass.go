package timer

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// maxPass is the size in bytes at which a pass ends.
const maxPass = 256 << 10

// pass is one atomic batch of records, with the done list of the timers that they end. Its user holds the turn.
type pass struct {
	*Service
	draft      *batches.Draft
	doneList   timerindex.DoneList
	size       int64 // about the bytes so far
	properties properties
	message    message.Message
	body       []byte
}

// runPass lets fill add records, and stores them. It also lists what has ended without a done list, as far as there is room.
func (s *Service) runPass(ctx context.Context, fill func(*pass) error) error {
	d := s.opts.Batches.NewDraft()
	defer d.Release()
	d.Hurry()
	d.MayUse(reserve.Completing)
	return s.runPassIn(d, fill, func() error { return d.Commit(ctx) })
}

// runPassIn is runPass as the last part of a draft, which commit stores.
func (s *Service) runPassIn(d *batches.Draft, fill func(*pass) error, commit func() error) error {
	p := &s.pass
	p.draft, p.size = d, 0
	p.doneList = timerindex.DoneList{Progress: s.unlisted.Progress, Done: p.doneList.Done[:0]}
	if err := fill(p); err != nil {
		return err
	}
	rest := s.unlisted.Done
	for ; len(rest) > 0 && p.fits(nil); rest = rest[1:] {
		p.end(rest[0])
	}
	if len(p.doneList.Done) == 0 && p.doneList.Enqueued == 0 {
		return nil
	}
	p.body = p.doneList.AppendTo(p.body[:0])
	p.message = message.Message{Topic: names.TimerDoneTopic, Body: p.body}
	if err := p.draft.Add(&p.message); err != nil {
		return err
	}
	err := commit()
	if _, stored := p.draft.Stored(); !stored {
		return err
	}
	for _, at := range p.doneList.Done {
		s.index.End(at)
	}
	s.written, s.unlisted = p.draft.End(), timerindex.DoneList{Done: rest}
	return errors.Join(err, s.store.Reader().Unstage(s.written-1)) // the pass is stored, even if err is set
}

// fits reports whether the pass has room for a timer and its record, which may be nil. A pass stays well below a segment,
// because the log leaves the rest of a segment empty rather than split a batch.
func (p *pass) fits(r *commitlog.Record) bool {
	if p.size == 0 { // the first timer may have any size
		return true
	}
	room := min(maxPass, p.store.Encoder().MaxRun/8) - p.size
	if room <= 0 {
		return false
	}
	return r == nil || int64(r.Size) <= room
}

// end adds a timer to the done list.
func (p *pass) end(at int64) {
	p.doneList.Done = append(p.doneList.Done, at)
	p.size += binary.MaxVarintLen64
}

// replaceByCopy adds a copy of a timer's record with p.properties. RocketMQ accepts records that leave no room for more
// properties; those get only the first plain bytes of the list.
func (p *pass) replaceByCopy(at int64, r *commitlog.Record, topic string, queueID int32, plain int) error {
	m := &p.message
	m.Topic, m.QueueID, m.Body, m.Properties = topic, queueID, r.Body, p.properties.list(p.store.Encoder().Dialect)
	m.Flag, m.SysFlag, m.ReconsumeTimes = r.Flag, r.SysFlag, r.ReconsumeTimes
	m.BornTimestamp, m.BornHost, m.StoreHost = r.BornTimestamp, r.BornHost, r.StoreHost
	if err := p.replace(at); !errors.Is(err, commitlog.ErrMessageIllegal) {
		return err
	}
	m.Properties = m.Properties[:plain]
	return p.replace(at)
}

// replace adds p.message to the batch, and ends the timer at a queue offset.
func (p *pass) replace(at int64) error {
	m := p.store.Encoder().WithoutTransaction(&p.message)
	if err := p.draft.Add(m); err != nil {
		return err
	}
	p.size += int64(commitlog.MinRecordSize + len(m.Body) + len(m.Properties))
	p.end(at)
	return nil
}
