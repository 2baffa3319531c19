package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// openPuts uses the whole store: a put counts when its message is in the queue and in the index.
func openPuts(ctx context.Context, s *setup) (*Run, error) {
	return openWriters(ctx, s, s.options(), put)
}

func put(ctx context.Context, store *rocketstore.Store, m *message.Message) error {
	_, err := store.Put(ctx, m)
	return err
}

// openTransactions prepares and commits each message.
func openTransactions(ctx context.Context, s *setup) (*Run, error) {
	o := s.options()
	o.Dialect, o.MaxMessageSize = "3.1", 8<<20
	return openWriters(ctx, s, o, func(ctx context.Context, store *rocketstore.Store, m *message.Message) error {
		m.SysFlag = message.FlagPrepared
		m.Properties += message.PropertyTransactionPrepared + "\x01true\x02" + message.PropertyProducerGroup + "\x01group\x02"
		r, err := store.Put(ctx, m)
		if err == nil {
			_, err = store.EndTransaction(ctx, rocketstore.TransactionEnd{ProducerGroup: "group", PreparedOffset: r.PhysicalOffset, Number: r.QueueOffset, Commit: true})
		}
		return err
	})
}

// openWriters opens a new store, in which each step passes the next message of the traffic to write.
func openWriters(ctx context.Context, s *setup, o *rocketstore.Options, write func(context.Context, *rocketstore.Store, *message.Message) error) (*Run, error) {
	store, err := rocketstore.Open(s.dir, o)
	if err != nil {
		return nil, err
	}
	remark, err := createQueues(ctx, store, s.traffic, s.timer())
	if err != nil {
		return nil, errors.Join(err, store.Abandon())
	}
	sources := s.traffic.Sources(s.writers)
	r := &Run{
		Bytes: int64(s.traffic.MeanBody()), Writers: s.writers, remark: remark,
		Step:   func(writer int) error { return write(ctx, store, sources[writer].Next()) },
		Finish: func() error { return dispatched(ctx, store) },
		Syncs:  func() int64 { return store.Stats().Syncs },
		Close:  store.Abandon,
	}
	if s.sync == rocketstore.SyncInterval {
		r.Settle = store.Sync
	} else if s.write == mappedfile.Mapped {
		r.remark = "SyncGroup uses pwrite instead of mapped"
	}
	return r, nil
}

// dispatched waits until all messages are in their queues and in the index.
func dispatched(ctx context.Context, s *rocketstore.Store) error {
	_, end := s.Bounds()
	return s.WaitDispatched(ctx, end)
}

// settled waits until all messages are on the disk and dispatched.
func settled(ctx context.Context, s *rocketstore.Store) error {
	if err := s.Sync(); err != nil {
		return err
	}
	return dispatched(ctx, s)
}

// createQueues puts a message into each queue, so that a short run does not measure the creation of files. If time runs
// out, it reduces the profile to the queues that exist, at least 64 of each topic, and returns a remark on that.
func createQueues(ctx context.Context, s *rocketstore.Store, p *workload.Profile, inTime func() bool) (remark string, err error) {
	var m message.Message
	wanted, created, rounds := 0, 0, 0
	for _, t := range p.Topics {
		wanted += t.Queues
	}
	for ; created < wanted && (rounds < 64 || inTime()); rounds++ {
		for _, t := range p.Topics {
			if rounds < t.Queues {
				m.Topic, m.QueueID = t.Name, int32(rounds)
				if _, err := s.PutLoose(ctx, &m); err != nil {
					return "", err
				}
				created++
			}
		}
		if rounds%64 != 63 {
			continue
		}
		if err := settled(ctx, s); err != nil {
			return "", err
		}
	}
	for i := range p.Topics {
		p.Topics[i].Queues = min(p.Topics[i].Queues, rounds)
	}
	if created < wanted {
		remark = fmt.Sprintf("had time to create only %d of %d queues", created, wanted)
	}
	return remark, settled(ctx, s)
}

// openReaders fills a segment of a new store, and passes each message to seen. The log stays in the page cache.
// Each reader gets a step of its own from newStep.
func openReaders(ctx context.Context, s *setup, seen func(*message.Message), newStep func(*rocketstore.Store) func() error) (*Run, error) {
	store, err := rocketstore.Open(s.dir, s.options())
	if err != nil {
		return nil, err
	}
	if _, err := fillSegment(ctx, store, s, seen); err != nil {
		return nil, errors.Join(err, store.Abandon())
	}
	steps := make([]func() error, s.writers)
	for i := range steps {
		steps[i] = newStep(store)
	}
	return &Run{Bytes: int64(s.traffic.MeanBody()), Writers: s.writers, Step: func(reader int) error { return steps[reader]() }, Close: store.Abandon}, nil
}

// gets returns a case that reads all queues in turn, 32 messages in each step.
func gets(trust commitlog.Trust) opener {
	const batch = 32
	return func(ctx context.Context, s *setup) (*Run, error) {
		var queues []rocketstore.GetRequest
		known := map[string]bool{}
		seen := func(m *message.Message) {
			if name := m.Topic + " " + strconv.Itoa(int(m.QueueID)); !known[name] {
				known[name], queues = true, append(queues, rocketstore.GetRequest{Topic: m.Topic, QueueID: m.QueueID, Trust: trust})
			}
		}
		r, err := openReaders(ctx, s, seen, func(store *rocketstore.Store) func() error {
			at := rand.IntN(len(queues))
			req := queues[at]
			return func() error {
				for req.Max = batch; req.Max > 0; {
					res, err := store.Get(ctx, req)
					if err != nil {
						return err
					}
					req.Max, req.Offset = req.Max-len(res.Records), res.Next
					if len(res.Records) == 0 {
						at = (at + 1) % len(queues)
						req.Topic, req.QueueID, req.Offset = queues[at].Topic, queues[at].QueueID, 0
					}
					res.Release()
				}
				return nil
			}
		})
		if err == nil {
			r.Ops = batch
		}
		return r, err
	}
}

// openQueries looks up keys in random order. All of them exist.
func openQueries(ctx context.Context, s *setup) (*Run, error) {
	var all []rocketstore.QueryRequest
	seen := func(m *message.Message) {
		if keys, ok := m.Properties.Get(message.PropertyKeys); ok {
			key, _, _ := strings.Cut(keys, " ")
			all = append(all, rocketstore.QueryRequest{Topic: m.Topic, Key: strings.Clone(key), Max: 1})
		}
	}
	r, err := openReaders(ctx, s, seen, func(store *rocketstore.Store) func() error {
		return func() error {
			req := all[rand.IntN(len(all))]
			for _, err := range store.Query(ctx, req) {
				return err
			}
			return fmt.Errorf("key %s is not in the index", req.Key)
		}
	})
	if err == nil && len(all) == 0 {
		return nil, errors.Join(refusal("a query needs messages with keys"), r.Close())
	}
	return r, err
}
