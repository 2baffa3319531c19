package contexts_test

import (
	"context"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

var writeRows = []row{
	{"rocketstore.Store.Put", waits, inShop(putsWith((*rocketstore.Store).Put))},
	{"rocketstore.Store.Put on a disk", records, inShop(putsWith((*rocketstore.Store).Put), syncEachPut)},
	{"assembly.Store.Put again", waits, inShop(putsWith(func(s *rocketstore.Store, ctx context.Context, m *message.Message) (rocketstore.PutResult, error) {
		res, err := (*assembly.Store)(s).Put(ctx, m, assembly.Again)
		return rocketstore.PutResult(res), err
	}))},
	{"rocketstore.Store.PutLoose", waits, inShop(putsWith((*rocketstore.Store).PutLoose))},
	{"rocketstore.Store.PutBatch", waits, inShop(func(s *shop) trial {
		batch := []*message.Message{newMessage("T", "d"), newMessage("T", "e")}
		return does(func(ctx context.Context) error { return errOf(s.PutBatch(ctx, batch)) }, s.has("T", "a b c d e"))
	})},
	{"rocketstore.Store.CancelTimer", refuses, inShop(func(s *shop) trial {
		m := newMessage("T", "d")
		m.SetDeliverAt(time.Now().Add(time.Hour))
		at := s.put(m).PhysicalOffset
		end := s.end()
		return does(func(ctx context.Context) error { return s.CancelTimer(ctx, at) }, func() bool { return s.end() > end })
	})},
	{"rocketstore.Store.EndTransaction", records, inShop(func(s *shop) trial {
		half := s.prepareTransaction()
		end := rocketstore.TransactionEnd{ProducerGroup: "p", PreparedOffset: half.PhysicalOffset, Number: half.QueueOffset, Commit: true}
		return does(func(ctx context.Context) error { return errOf(s.EndTransaction(ctx, end)) }, s.afterRestart(s.has("T", "a b c d")))
	}, syncEachPut)},
	{"rocketstore.Batch.Commit with messages", refuses, inShop(func(s *shop) trial {
		return does(s.commit(func(b *rocketstore.Batch) { b.Put(newMessage("T", "d")) }), s.has("T", "a b c d"))
	})},
	{"rocketstore.Batch.Commit with a value", refuses, inShop(func(s *shop) trial {
		return does(s.commit(func(b *rocketstore.Batch) { b.SetValue("k", []byte("v")) }), s.hasValue)
	})},
	{"rocketstore.Batch.Commit with SetOffset", records, inShop(func(s *shop) trial {
		fill := func(b *rocketstore.Batch) {
			b.Put(newMessage("Results", "A"))
			b.SetValue("k", []byte("v"))
			b.SetOffset("T", "g", 0, 1)
		}
		stored := func() bool { return s.Cursor("T", "g", 0).Offset() == 1 && s.has("Results", "A")() && s.hasValue() }
		return does(s.commit(fill), s.afterRestart(stored))
	}, syncEachPut)},
	{"rocketstore.Batch.Commit with AckIn", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		fill := func(b *rocketstore.Batch) {
			b.Put(newMessage("Results", "A"))
			job.AckIn(b)
		}
		return does(s.commit(fill), func() bool { return s.jobsAfterRestart(time.Minute, "b c")() && s.has("Results", "A")() })
	}, syncEachPut)},
	{"rocketstore.Store.Close", records, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		s.must(job.Ack(s.t.Context()))
		s.SetConsumerOffset("T", "reader", 0, 2)
		return does(s.Close, func() bool {
			return s.jobsAfterRestart(time.Minute, "b c")() && s.Cursor("T", "reader", 0).Offset() == 2
		})
	})},
}

func putsWith(put func(*rocketstore.Store, context.Context, *message.Message) (rocketstore.PutResult, error)) func(*shop) trial {
	return func(s *shop) trial {
		return does(func(ctx context.Context) error { return errOf(put(s.Store, ctx, newMessage("T", "d"))) }, s.has("T", "a b c d"))
	}
}

// commit returns a call that fills and commits a new batch.
func (s *shop) commit(fill func(*rocketstore.Batch)) func(context.Context) error {
	return func(ctx context.Context) error {
		b := s.NewBatch()
		fill(b)
		return errOf(b.Commit(ctx))
	}
}

func (s *shop) afterRestart(effect func() bool) func() bool {
	return func() bool {
		s.restart()
		return effect()
	}
}

func (s *shop) setValue() {
	commit := s.commit(func(b *rocketstore.Batch) { b.SetValue("k", []byte("v")) })
	s.must(commit(s.t.Context()))
}

func (s *shop) hasValue() bool {
	_, ok, err := s.Value(s.t.Context(), "k")
	s.must(err)
	return ok
}

var readRows = []row{
	{"rocketstore.Store.Get", waits, inShop(func(s *shop) trial {
		return reads(func(ctx context.Context) (bool, error) {
			res, err := s.Get(ctx, rocketstore.GetRequest{Topic: "T", Max: 3})
			defer res.Release()
			return len(res.Records) == 3, err
		})
	})},
	{"rocketstore.Store.Message", waits, inShop(func(s *shop) trial {
		return reads(func(ctx context.Context) (bool, error) {
			r, err := s.Message(ctx, "T", 0, 1)
			return string(r.Body) == "b", err
		})
	})},
	{"rocketstore.Store.Last", refuses, inShop(func(s *shop) trial {
		s.must(s.SetCompacted("T"))
		return reads(func(ctx context.Context) (bool, error) {
			r, _, err := s.Last(ctx, "T", 0, "k")
			return string(r.Body) == "c", err
		})
	})},
	{"assembly.Store.LastRecord", refuses, inShop(func(s *shop) trial {
		last := s.put(newMessage("T", "d"))
		return reads(func(ctx context.Context) (bool, error) {
			at, err := (*assembly.Store)(s.Store).LastRecord(ctx)
			return at == last.PhysicalOffset, err
		})
	})},
	{"rocketstore.Store.OffsetAt", waits, inShop(func(s *shop) trial {
		return reads(func(ctx context.Context) (bool, error) {
			at, err := s.OffsetAt(ctx, "T", 0, time.Now().Add(time.Hour).UnixMilli())
			return at == 3, err
		})
	})},
	{"rocketstore.Store.Value", waits, inShop(func(s *shop) trial {
		s.setValue()
		return reads(func(ctx context.Context) (bool, error) {
			value, _, err := s.Value(ctx, "k")
			return string(value) == "v", err
		})
	})},
	{"rocketstore.Store.Values", waits, inShop(func(s *shop) trial {
		s.setValue()
		return reads(func(ctx context.Context) (bool, error) {
			values, err := s.Values(ctx, "")
			return len(values) == 1, err
		})
	})},
	{"rocketstore.Store.Query", waits, inShop(func(s *shop) trial {
		return yields(func(ctx context.Context) iter.Seq2[commitlog.Record, error] {
			return s.Query(ctx, rocketstore.QueryRequest{Topic: "T", Key: "k"})
		})
	})},
	{"rocketstore.Store.Queues", waits, inShop(func(s *shop) trial { return yields(s.Queues) })},
	{"rocketstore.Store.OpenTransactions", waits, inShop(func(s *shop) trial {
		s.prepareTransaction()
		return yields(s.OpenTransactions)
	})},
	{"rocketstore.Store.Tail", refuses, inShop(func(s *shop) trial {
		return yields(func(ctx context.Context) iter.Seq2[commitlog.Record, error] { return s.Tail(ctx, "T", 0, 0) })
	})},
	{"rocketstore.Store.Poll", refuses, inShop(func(s *shop) trial {
		requests := []rocketstore.GetRequest{{Topic: "T"}}
		poll := func(ctx context.Context) error {
			results, err := s.Poll(ctx, requests)
			for i := range results {
				results[i].Release()
			}
			return err
		}
		return does(poll, func() bool { return requests[0].Offset > 0 })
	})},
	{"assembly.Store.WaitAppended", waits, inShop(waitsWith(func(s *rocketstore.Store, ctx context.Context, upTo int64) error {
		return (*assembly.Store)(s).WaitAppended(ctx, upTo)
	}))},
	{"rocketstore.Store.WaitDispatched", waits, inShop(waitsWith((*rocketstore.Store).WaitDispatched))},
	{"rocketstore.Store.WaitDurable", waits, inShop(func(s *shop) trial {
		s.must(s.Sync())
		return reads(func(ctx context.Context) (bool, error) { return true, s.WaitDurable(ctx, 0) })
	})},
}

func waitsWith(wait func(*rocketstore.Store, context.Context, int64) error) func(*shop) trial {
	return func(s *shop) trial {
		tr := reads(func(ctx context.Context) (bool, error) { return true, wait(s.Store, ctx, s.end()) })
		tr.blocked = func(ctx context.Context) error { return wait(s.Store, ctx, s.end()+1) }
		return tr
	}
}

var groupRows = []row{
	{"rocketstore.Cursor.Tail", refuses, inShop(func(s *shop) trial { return yields(s.Cursor("T", "g", 0).Tail) })},
	{"rocketstore.Store.PollCursors", refuses, inShop(func(s *shop) trial {
		return yields(func(ctx context.Context) iter.Seq2[rocketstore.Polled, error] {
			return s.PollCursors(ctx, s.Cursor("T", "g", 0))
		})
	})},
	{"rocketstore.Cursor.Lag", waits, inShop(func(s *shop) trial {
		return reads(func(ctx context.Context) (bool, error) {
			lag, err := s.Cursor("T", "g", 0).Lag(ctx)
			return lag == 3, err
		})
	})},
	{"rocketstore.ConsumerGroup.Status", refuses, inShop(func(s *shop) trial {
		return reads(func(ctx context.Context) (bool, error) {
			status, err := s.ConsumerGroup("g").Status(ctx, "T")
			return status.Unread == 3, err
		})
	})},
	{"rocketstore.ConsumerGroup.Reset", refuses, inShop(func(s *shop) trial {
		s.SetConsumerOffset("T", "g", 0, 0)
		skip := func(ctx context.Context) error {
			return s.ConsumerGroup("g").Reset(ctx, "T", time.Now().Add(time.Hour))
		}
		return does(skip, func() bool { return s.status().Unread == 0 })
	})},
	{"rocketstore.ConsumerGroup.Pause", refuses, inShop(func(s *shop) trial {
		s.SetConsumerOffset("T", "g", 0, 0)
		return does(s.ConsumerGroup("g").Pause, func() bool { return s.status().Paused })
	})},
	{"rocketstore.ConsumerGroup.Resume", refuses, inShop(func(s *shop) trial {
		s.SetConsumerOffset("T", "g", 0, 0)
		s.must(s.ConsumerGroup("g").Pause(s.t.Context()))
		return does(s.ConsumerGroup("g").Resume, func() bool { return !s.status().Paused })
	})},
	{"rocketstore.ConsumerGroup.SetRate", refuses, inShop(func(s *shop) trial {
		s.SetConsumerOffset("T", "g", 0, 0)
		return does(func(ctx context.Context) error { return s.ConsumerGroup("g").SetRate(ctx, 5) }, func() bool { return s.status().Rate == 5 })
	})},
	{"rocketstore.ConsumerGroup.Redrive", refuses, inShop(func(s *shop) trial {
		_, job := s.takeJob()
		s.must(job.Reject(s.t.Context()))
		redrive := func(ctx context.Context) error { return errOf(s.ConsumerGroup("g").Redrive(ctx, "T")) }
		return does(redrive, func() bool { return s.status().DeadLetters == 0 })
	})},
	{"rocketstore.ConsumerGroup.DropOrder", refuses, inShop(func(s *shop) trial {
		q, err := workqueue.Open(s.Store, "T", "g", &workqueue.Options{Ordered: true})
		s.must(err)
		s.must(q.Close(s.t.Context()))
		return does(func(ctx context.Context) error { return s.ConsumerGroup("g").DropOrder(ctx, "T") }, func() bool {
			return errOf(workqueue.Open(s.Store, "T", "g", &workqueue.Options{Priority: true})) == nil
		})
	})},
	{"rocketstore.ConsumerGroup.Delete", refuses, inShop(func(s *shop) trial {
		s.SetConsumerOffset("T", "g", 0, 1)
		return does(s.ConsumerGroup("g").Delete, func() bool { return len((*assembly.Store)(s.Store).ConsumedTopics("g")) == 0 })
	})},
}

var upkeepRows = []row{
	{"rocketstore.OpenContext", refuses, inShop(func(s *shop) trial {
		s.must(s.Abandon())
		return reads(func(ctx context.Context) (bool, error) {
			store, err := rocketstore.OpenContext(ctx, "", &s.opts)
			if err != nil {
				return false, err
			}
			s.Store = store
			return true, nil
		})
	})},
	{"rocketstore.Plan", refuses, inShop(func(s *shop) trial {
		s.must(s.Abandon())
		return reads(func(ctx context.Context) (bool, error) {
			decision, _, err := rocketstore.Plan(ctx, "", &s.opts)
			return decision != nil, err
		})
	})},
	{"rocketstore.Store.Checkpoint", waits, inShop(func(s *shop) trial {
		s.SetConsumerOffset("T", "g", 0, 1)
		return does(s.Checkpoint, exists(filepath.Join(s.dir, "config", "consumerOffset.json")))
	}, onDisk)},
	{"rocketstore.Store.Trim", refuses, inShop(func(s *shop) trial {
		return does(func(ctx context.Context) error { return s.Trim(ctx, "T", 0, 2) }, s.has("T", "c"))
	})},
	{"rocketstore.Store.DeleteTopic", refuses, inShop(func(s *shop) trial {
		return does(func(ctx context.Context) error { return s.DeleteTopic(ctx, "T") }, s.has("T", ""))
	})},
	{"rocketstore.Store.Compact", refuses, inShop(func(s *shop) trial {
		s.must(s.SetCompacted("T"))
		return does(func(ctx context.Context) error { return s.Compact(ctx, "T") }, s.has("T", "c"))
	})},
	{"rocketstore.Store.Expire", refuses, inShop(func(s *shop) trial {
		s.fillSegments()
		return does(func(ctx context.Context) error { return errOf(s.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})) }, s.has("T", ""))
	})},
	{"rocketstore.Store.SetRetention", refuses, inShop(func(s *shop) trial {
		set := func(ctx context.Context) error { return s.SetRetention(ctx, rocketstore.Retention{MaxAge: time.Hour}) }
		return does(set, func() bool { return s.Retention().MaxAge == time.Hour })
	})},
	{"rocketstore.Store.Snapshot", refuses, inShop(func(s *shop) trial {
		dir := filepath.Join(golden.TempDir(s.t), "copy")
		return does(func(ctx context.Context) error { return s.Snapshot(ctx, dir) }, exists(dir))
	})},
	{"rocketstore.Store.Truncate", refuses, inShop(func(s *shop) trial {
		end := s.end()
		s.put(newMessage("T", "d"))
		return does(func(ctx context.Context) error { return s.Truncate(ctx, end) }, s.has("T", "a b c"))
	}, holdDelayed)},
}

// exists returns the effect that a path of the operating system exists.
func exists(path string) func() bool {
	return func() bool {
		_, err := os.Stat(path)
		return err == nil
	}
}
