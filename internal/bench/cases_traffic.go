package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/message"
)

// trafficCases put and get the messages of the workload, as fast as the store allows.
func trafficCases(o *Options) []Case {
	if o.Workload == nil {
		return nil
	}
	var cases []Case
	for _, p := range policies()[1:] {
		for _, n := range writers(o, p) {
			cases = append(cases, Case{
				Name: fmt.Sprintf("store/op=put/sync=%s/body=workload/writers=%d", p.name, n), Ops: 1, Writers: n,
				open: func(ctx context.Context, dir string) (*Run, error) { return openTrafficPuts(ctx, dir, o, p, n) },
			})
		}
	}
	return append(cases, Case{
		Name: "store/op=get/batch=32/body=workload", Ops: 32,
		open: func(ctx context.Context, dir string) (*Run, error) { return openTrafficGets(ctx, dir, o) },
	})
}

func openTraffic(dir string, o *Options, with rocketstore.Options) (*rocketstore.Store, *workload.Profile, error) {
	if err := o.Workload.Fits(o.SegmentSize); err != nil {
		return nil, nil, err
	}
	p := new(*o.Workload)
	p.Topics = slices.Clone(p.Topics) // createQueues may change them
	s, err := openStore(dir, o, with)
	return s, p, err
}

func openTrafficPuts(ctx context.Context, dir string, o *Options, how policy, n int) (*Run, error) {
	s, p, err := openTraffic(dir, o, forPuts(o, rocketstore.Options{Sync: how.sync}))
	if err != nil {
		return nil, err
	}
	remark, err := createQueues(ctx, s, p, o.setUpTimer())
	if err != nil {
		return nil, errors.Join(err, s.Abandon())
	}
	sources := p.Sources(n)
	step := func(writer int) error {
		_, err := s.Put(ctx, sources[writer].Next())
		return err
	}
	return &Run{Step: step, Finish: dispatched(ctx, s), Syncs: logSyncs(s), Close: s.Abandon, bytes: int64(p.MeanBody()), remark: remark}, nil
}

// createQueues puts a message into each queue, so that a short run does not measure the creation of files. If time runs
// out, it reduces the profile to the queues that exist, at least one for each topic, and returns a remark on that.
func createQueues(ctx context.Context, s *rocketstore.Store, p *workload.Profile, inTime func() bool) (remark string, err error) {
	var m message.Message
	m.SetWait(false)
	wanted, created, rounds := 0, 0, 0
	for _, t := range p.Topics {
		wanted += t.Queues
	}
	for ; created < wanted && (rounds == 0 || inTime()); rounds++ {
		for _, t := range p.Topics {
			if rounds < t.Queues {
				m.Topic, m.QueueID = t.Name, int32(rounds)
				if _, err := s.Put(ctx, &m); err != nil {
					return "", err
				}
				created++
			}
		}
		if err := dispatched(ctx, s)(); err != nil {
			return "", err
		}
	}
	for i := range p.Topics {
		p.Topics[i].Queues = min(p.Topics[i].Queues, rounds)
	}
	if created < wanted {
		remark = fmt.Sprintf("had time to create %d of %d queues; --wide or -bench Store creates all", created, wanted)
	}
	return remark, nil
}

// openTrafficGets reads all queues in turn from the page cache, 32 messages in each step.
func openTrafficGets(ctx context.Context, dir string, o *Options) (*Run, error) {
	s, p, err := openTraffic(dir, o, rocketstore.Options{Sync: rocketstore.SyncInterval})
	if err != nil {
		return nil, err
	}
	remark, err := createQueues(ctx, s, p, o.setUpTimer())
	if err == nil {
		_, err = fillSegment(ctx, s, p, o)
	}
	if err != nil {
		return nil, errors.Join(err, s.Abandon())
	}
	var queues []rocketstore.GetRequest
	for _, t := range p.Topics {
		for id := range int32(t.Queues) {
			queues = append(queues, rocketstore.GetRequest{Topic: t.Name, QueueID: id, Offset: 1}) // after the message of createQueues
		}
	}
	at, req := 0, queues[0]
	step := func(int) error {
		for left := 32; left > 0; {
			req.Max = left
			res, err := s.Get(ctx, req)
			if err != nil {
				return err
			}
			left, req.Offset = left-len(res.Records), res.Next
			if len(res.Records) == 0 {
				at = (at + 1) % len(queues)
				req = queues[at]
			}
			res.Release()
		}
		return nil
	}
	return &Run{Step: step, Close: s.Abandon, bytes: int64(p.MeanBody()), remark: remark}, nil
}
