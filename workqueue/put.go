package workqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// PutOptions configure [Queue.Put]. The zero value, and nil, put a plain job.
type PutOptions struct {
	// Name makes the job the only unfinished one of that name in the queue's group. It is free again once the job is finished or dead.
	// A name has up to 512 bytes of UTF-8, without control characters.
	Name string
	// At is the time before which the job does not come, up to ten years ahead. Default: the message's own time or delay, or at once.
	At time.Time
	// Replace lets the job take the place of the one that has its Name, which ends like a cancelled job. If a worker has that one, the worker
	// goes on, and the new job waits for its answer. The old job is then not retried.
	Replace bool
}

// Put stores a job, and returns its id. It waits for the disk as [rocketstore.Store.Put] does, and has the same errors. The message may
// leave its topic out. Put does not change it.
//
// If the name is taken, Put stores nothing. It returns the id of the job that has the name, and [rocketstore.ErrDuplicate].
func (q *Queue) Put(ctx context.Context, m *message.Message, o *PutOptions) (ID, error) {
	o = cmp.Or(o, &PutOptions{})
	own, err := q.messageOf(m, o)
	if err != nil {
		return noID, err
	}
	if o.Name == "" {
		result, err := q.store.Put(ctx, &own)
		if result.Size == 0 {
			return noID, err
		}
		return ID{own.QueueID, result.QueueOffset}, err
	}
	b, p := q.store.NewBatch(), &jobs.Put{Name: o.Name, Replace: o.Replace}
	q.core.PutIn(b, p, &own)
	err = grace.Do(ctx, q.core.Service.Advancing, func(ctx context.Context) error { // a put stores its message even if ctx has ended
		_, err := b.Commit(ctx)
		return err
	})
	return ID(p.ID), err
}

// noID names no job, unlike the zero ID.
var noID = ID{Offset: jobid.NoOffset}

// PutIn is [Queue.Put] as a part of a batch of the same store. The batch's Commit sets the id, and reports any error. A taken name makes
// the whole batch fail, and so do two jobs with one name. A name is free if the batch finishes its job with [Job.AckIn].
func (q *Queue) PutIn(b *rocketstore.Batch, m *message.Message, o *PutOptions) *ID {
	o = cmp.Or(o, &PutOptions{})
	own, err := q.messageOf(m, o)
	p := &jobs.Put{Name: o.Name, Replace: o.Replace, Err: err}
	q.core.PutIn(b, p, &own)
	return (*ID)(&p.ID)
}

// maxName limits the name of a job, in bytes.
const maxName = 512

func checkName(name string) error {
	switch {
	case len(name) > maxName:
		return fmt.Errorf("%w: the name %.40q has %d bytes, want at most %d", rocketstore.ErrMessageIllegal, name, len(name), maxName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("%w: invalid name %.100q: want UTF-8 without control characters", rocketstore.ErrMessageIllegal, name)
	}
	return nil
}

// messageOf returns the message that the store gets for a job.
func (q *Queue) messageOf(m *message.Message, o *PutOptions) (own message.Message, err error) {
	switch open := q.core.Context(); {
	case open.Err() != nil:
		return own, context.Cause(open)
	case m == nil:
		return own, fmt.Errorf("%w: the message is nil", rocketstore.ErrMessageIllegal)
	case m.Topic != "" && m.Topic != q.topic:
		return own, fmt.Errorf("%w: the message has the topic %.200q, but the queue has %q", rocketstore.ErrMessageIllegal, m.Topic, q.topic)
	case assembly.Prepares(m):
		return own, fmt.Errorf("%w: the message begins a transaction, so it has no id yet; use Store.Put", rocketstore.ErrMessageIllegal)
	case o.Replace && o.Name == "":
		return own, errors.New("the option Replace needs a Name")
	}
	if err := (*assembly.Store)(q.store).CheckSize(m); err != nil { // before anything copies it
		return own, err
	}
	own = *m
	own.Topic = q.topic
	at := o.At
	if at.IsZero() {
		at = (*assembly.Store)(q.store).EndOfDelay(&own) // only a timer gives the job an id
	}
	if !at.IsZero() {
		own.SetDeliverAt(at)
	}
	if o.Name == "" {
		return own, nil
	}
	if err := checkName(o.Name); err != nil {
		return own, err
	}
	own.Properties, err = reserved.WithoutJob(own.Properties).Set(reserved.JobName, jobid.Label(q.group, o.Name))
	return own, err
}
