package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Cases returns the cases that the options select: appends, syncs, reads, recovery, the device, and then the rest.
func Cases(o *Options) []Case {
	opts := o.withDefaults()
	groups := []func(*Options) []Case{appendCases, syncCases, readCases, recoveryCases, deviceCases, directCases, trafficCases, putCases}
	if !opts.Quick {
		groups = append(groups, storeCases, rollCases, codecCases, queueCases, indexCases, txCases)
	}
	var all []Case
	for _, group := range groups {
		all = append(all, group(&opts)...)
	}
	return all
}

// policies returns the ways to acknowledge a put. "none" leaves syncing to the kernel.
func policies() []policy {
	return []policy{{"none", commitlog.SyncInterval, 1 << 40}, {"interval", commitlog.SyncInterval, 0}, {"group", commitlog.SyncGroup, 0}}
}

type policy struct {
	name  string
	sync  commitlog.SyncPolicy
	pages int // dirty pages that start a sync in the background
}

func bodies(o *Options) []int {
	if o.Wide {
		return []int{128, 1 << 10, 4 << 10, 64 << 10}
	}
	return []int{1 << 10}
}

func writers(o *Options, p policy) []int {
	switch {
	case o.Wide:
		return []int{1, 4, 16, 64}
	case p.sync == commitlog.SyncGroup:
		return []int{1, 16}
	}
	return []int{1}
}

// appendCases append to the commit log alone.
func appendCases(o *Options) []Case {
	var cases []Case
	for _, mode := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged} {
		for _, p := range policies() {
			for _, body := range bodies(o) {
				for _, n := range writers(o, p) {
					cases = append(cases, Case{
						Name: fmt.Sprintf("append/write=%s/sync=%s/body=%d/writers=%d", modeName(mode), p.name, body, n), Ops: 1, Bytes: int64(body), Writers: n,
						open: onFiles(func(ctx context.Context, dir folder) (*Run, error) { return openLog(ctx, dir, o, mode, p, body, n) }),
					})
				}
			}
		}
	}
	return cases
}

func openLog(ctx context.Context, dir folder, o *Options, mode mappedfile.WriteMode, p policy, body, n int) (*Run, error) {
	log, err := commitlog.Open(dir.fsys, &commitlog.Options{SegmentSize: o.SegmentSize, Sync: p.sync, FlushPages: p.pages, Write: mode})
	if err != nil {
		return nil, err
	}
	log.Start()
	w := Workload{Body: body}
	records, bodies, noises := make([][]byte, n), make([][]byte, n), workload.Noises(body, n)
	for i := range records {
		records[i], bodies[i], err = encode(w.Message(int64(i)))
		if err != nil {
			return nil, errors.Join(err, log.Close())
		}
	}
	return &Run{
		Step: func(writer int) error {
			// The checksum stays that of the first body. Encoding has a case of its own, and nothing reads this log.
			copy(bodies[writer], noises[writer].Next(body))
			res, err := log.Append(ctx, records[writer], nil, true)
			if err == nil && o.long && res.PhysicalOffset%o.SegmentSize == 0 {
				_, err = log.DeleteBefore(res.PhysicalOffset - keptSegments*o.SegmentSize)
			}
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

// putCases use the whole store: a put counts when its message is in the queue and in the index.
func putCases(o *Options) []Case {
	var cases []Case
	for _, p := range policies()[1:] {
		for _, body := range bodies(&Options{Wide: true})[:3] {
			if o.Quick && body != 1<<10 {
				continue
			}
			for _, n := range slices.Compact(slices.Sorted(slices.Values(append(writers(o, p), 4)))) {
				cases = append(cases, Case{
					Name: fmt.Sprintf("store/op=put/sync=%s/body=%d/writers=%d", p.name, body, n), Ops: 1, Bytes: int64(body), Writers: n,
					open: func(ctx context.Context, dir string) (*Run, error) { return openPuts(ctx, dir, o, p, body, n) },
				})
			}
		}
	}
	return cases
}

// storeCases read from the whole store, and commit transactions.
func storeCases(o *Options) []Case {
	var cases []Case
	filled := int64(20_000)
	if o.Wide {
		filled = 1_000_000
	}
	type reading struct {
		name string
		ops  int64
		step func(ctx context.Context, s *rocketstore.Store) func(int) error
	}
	reads := []reading{{"query", 1, func(ctx context.Context, s *rocketstore.Store) func(int) error {
		return queries(ctx, s, uint64(filled))
	}}}
	for trust, name := range []string{"crc=on/decode=on", "crc=off/decode=on", "crc=off/decode=off"} {
		for _, copied := range []bool{false, true} {
			reads = append(reads, reading{
				fmt.Sprintf("get/batch=32/copied=%t/%s", copied, name), 32,
				func(ctx context.Context, s *rocketstore.Store) func(int) error {
					return gets(ctx, s, commitlog.Trust(trust), copied)
				},
			})
		}
	}
	for _, read := range reads {
		cases = append(cases, Case{
			Name: "store/op=" + read.name, Ops: read.ops, Bytes: 1 << 10,
			open: func(ctx context.Context, dir string) (*Run, error) {
				s, err := openStore(dir, o, rocketstore.Options{Sync: rocketstore.SyncInterval})
				if err != nil {
					return nil, err
				}
				if _, err := (&Workload{Body: 1 << 10}).Fill(ctx, s, filled); err != nil {
					return nil, errors.Join(err, s.Abandon())
				}
				// A store that was opened again writes nothing to the disk while it is read.
				if err := s.Close(ctx); err != nil {
					return nil, err
				}
				if s, err = openStore(dir, o, rocketstore.Options{Sync: rocketstore.SyncInterval}); err != nil {
					return nil, err
				}
				return &Run{Step: read.step(ctx, s), Close: s.Abandon}, nil
			},
		})
	}
	return append(cases, Case{
		Name: "store/op=transaction/line=3.1/body=1024", Ops: 1, Bytes: 2 << 10,
		open: func(ctx context.Context, dir string) (*Run, error) { return openTransactions(ctx, dir, o) },
	})
}

func openStore(dir string, o *Options, with rocketstore.Options) (*rocketstore.Store, error) {
	with.SegmentSize, with.IndexSlots, with.IndexEntries, with.HoldDelayed = o.SegmentSize, 1<<20, 4<<20, true
	return rocketstore.Open(dir, &with)
}

// differentKeys is how many different messages are put in turn: more than the processor caches hold of the index.
const differentKeys = 1 << 16

// putter is the state of one writer. The padding keeps it off the cache lines of the next.
type putter struct {
	n       int
	message message.Message
	_       [64]byte
}

// forPuts returns the options of a store that takes puts for as long as the case runs.
func forPuts(o *Options, with rocketstore.Options) rocketstore.Options {
	if o.long {
		with.Retention.MaxBytes = keptSegments * o.SegmentSize
	}
	return with
}

// logSyncs counts the syncs of a store's log.
func logSyncs(s *rocketstore.Store) func() int64 { return func() int64 { return s.Stats().Syncs } }

// dispatched waits until all messages are in their queues and in the index.
func dispatched(ctx context.Context, s *rocketstore.Store) func() error {
	return func() error {
		_, end := s.Bounds()
		return s.WaitDispatched(ctx, end)
	}
}

func openPuts(ctx context.Context, dir string, o *Options, p policy, body, n int) (*Run, error) {
	s, err := openStore(dir, o, forPuts(o, rocketstore.Options{Sync: p.sync}))
	if err != nil {
		return nil, err
	}
	w := Workload{Body: body}
	messages := make([]*message.Message, differentKeys)
	for i := range messages {
		messages[i] = w.Message(int64(i))
	}
	putters, noises := make([]putter, n), workload.Noises(body, n)
	return &Run{
		Step: func(writer int) error {
			own := &putters[writer]
			own.n += n
			own.message = *messages[(own.n+writer)%len(messages)]
			own.message.Body = noises[writer].Next(body)
			_, err := s.Put(ctx, &own.message)
			return err
		},
		Finish: dispatched(ctx, s),
		Syncs:  logSyncs(s),
		Close:  s.Abandon,
	}, nil
}

// gets reads the queues in turn in batches of 32, and copies the records if copied is true.
func gets(ctx context.Context, s *rocketstore.Store, trust commitlog.Trust, copied bool) func(int) error {
	var sink []byte
	req := rocketstore.GetRequest{Topic: "Bench", Max: 32, Trust: trust}
	return func(int) error {
		res, err := s.Get(ctx, req)
		if err != nil {
			return err
		}
		if copied {
			err = mappedfile.Guard("commitlog", func() error {
				for i := range res.Records {
					sink = append(sink[:0], res.Raw(i)...)
				}
				return nil
			})
		}
		req.Offset = res.Next
		if len(res.Records) < req.Max {
			req.Offset, req.QueueID = 0, (req.QueueID+1)%4
		}
		res.Release()
		return err
	}
}

// queries looks up keys in random order. All of them exist.
func queries(ctx context.Context, s *rocketstore.Store, keys uint64) func(int) error {
	var w Workload
	state := uint64(3)
	return func(int) error {
		state = state*6364136223846793005 + 1442695040888963407
		key := w.Key(int64(state >> 33 % keys))
		for _, err := range s.Query(ctx, rocketstore.QueryRequest{Topic: "Bench", Key: key, Max: 1}) {
			return err
		}
		return fmt.Errorf("key %s is not in the index", key)
	}
}

func openTransactions(ctx context.Context, dir string, o *Options) (*Run, error) {
	s, err := openStore(dir, o, forPuts(o, rocketstore.Options{Sync: rocketstore.SyncInterval, Dialect: "3.1"}))
	if err != nil {
		return nil, err
	}
	m := (&Workload{Body: 1 << 10}).Message(0)
	m.SysFlag = message.FlagPrepared
	m.Properties += message.PropertyTransactionPrepared + "\x01true\x02" + message.PropertyProducerGroup + "\x01group\x02"
	noise := workload.Noises(len(m.Body), 1)[0]
	return &Run{
		Step: func(int) error {
			m.Body = noise.Next(len(m.Body))
			r, err := s.Put(ctx, m)
			if err == nil {
				_, err = s.EndTransaction(ctx, rocketstore.TransactionEnd{ProducerGroup: "group", PreparedOffset: r.PhysicalOffset, Number: r.QueueOffset, Commit: true})
			}
			return err
		},
		Finish: dispatched(ctx, s),
		Syncs:  logSyncs(s),
		Close:  s.Abandon,
	}, nil
}
