// Package pubsub is a Go CDK driver. Pass its topics and subscriptions to NewTopic and NewSubscription of gocloud.dev/pubsub.
package pubsub

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"time"

	"gocloud.dev/gcerrors"
	"gocloud.dev/pubsub/driver"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// Topic is a driver.Topic of any name. It exists while the store has its value.
type Topic struct {
	Store *rocketstore.Store
	Name  string
}

func (t Topic) Create(ctx context.Context) error {
	b := t.Store.NewBatch()
	b.SetValue("topic/"+t.Name, nil)
	_, err := b.Commit(ctx)
	return err
}

func (t Topic) Delete(ctx context.Context) error {
	b := t.Store.NewBatch()
	b.DeleteValue("topic/" + t.Name)
	_, err := b.Commit(ctx)
	return errors.Join(err, t.Store.DeleteTopic(ctx, message.EscapeName(t.Name))) // neither deletion needs the other
}

func (t Topic) SendBatch(ctx context.Context, ms []*driver.Message) error {
	_, ok, err := t.Store.Value(ctx, "topic/"+t.Name)
	if !ok {
		return cmp.Or(err, fs.ErrNotExist)
	}
	b := t.Store.NewBatch() // one sync for all messages
	for _, m := range ms {
		out := &message.Message{Topic: message.EscapeName(t.Name), Body: m.Body}
		for name, value := range m.Metadata {
			out.SetHeader(name, []byte(value))
		}
		b.Put(out)
		if err == nil && m.BeforeSend != nil {
			err = m.BeforeSend(t.As)
		}
	}
	if err == nil {
		_, err = b.Commit(ctx)
	}
	for _, m := range ms {
		if err == nil && m.AfterSend != nil {
			err = m.AfterSend(t.As)
		}
	}
	return err
}

func (Topic) IsRetryable(error) bool  { return false }
func (Topic) As(any) bool             { return false }
func (Topic) ErrorAs(error, any) bool { return false }
func (Topic) Close() error            { return nil }
func (Topic) ErrorCode(err error) gcerrors.ErrorCode {
	if errors.Is(err, fs.ErrNotExist) {
		return gcerrors.NotFound
	}
	return gcerrors.Unknown
}

func (t Topic) Subscribe(name string) (driver.Subscription, error) {
	q, err := workqueue.Open(t.Store, message.EscapeName(t.Name), message.EscapeName(name), nil)
	return subscription{t, q}, err
}

type subscription struct {
	Topic
	queue *workqueue.Queue
}

func (s subscription) ReceiveBatch(ctx context.Context, n int) (ms []*driver.Message, _ error) {
	if _, ok, err := s.Store.Value(ctx, "topic/"+s.Name); !ok {
		return nil, cmp.Or(err, fs.ErrNotExist)
	}
	wait, cancel := context.WithTimeout(ctx, time.Second) // Go CDK's limit for one call
	defer cancel()
	jobs, err := s.queue.Receive(wait, n)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, ctx.Err()
	}
	for _, job := range jobs {
		m := &driver.Message{LoggableID: job.Receipt, Body: job.Message.Body, Metadata: map[string]string{}, AckID: job, AsFunc: s.As}
		for name, value := range job.Message.Headers() {
			m.Metadata[name] = string(value)
		}
		ms = append(ms, m)
	}
	return ms, err
}

func (s subscription) Close() error { return s.queue.Close(context.Background()) }
func (subscription) CanNack() bool  { return true }
func (subscription) SendNacks(ctx context.Context, ids []driver.AckID) error {
	return forEachJob(ids, func(job *workqueue.Job) error { return job.Retry(ctx, 0) })
}

func (subscription) SendAcks(ctx context.Context, ids []driver.AckID) error {
	return forEachJob(ids, func(job *workqueue.Job) error { return job.Ack(ctx) })
}

// forEachJob makes its calls concurrently, so that they share syncs.
func forEachJob(ids []driver.AckID, do func(*workqueue.Job) error) error {
	var calls sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		calls.Go(func() { errs[i] = do(id.(*workqueue.Job)) })
	}
	calls.Wait()
	expired := func(err error) bool { return errors.Is(err, workqueue.ErrExpired) } // Go CDK allows a second ack
	return errors.Join(slices.DeleteFunc(errs, expired)...)
}
