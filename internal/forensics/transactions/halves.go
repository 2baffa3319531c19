package transactions

import (
	"context"
	"iter"
	"strconv"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// OpenHalves yields the open 4.x transactions by queue offset. A half message is open if it is not before the
// stored progress, has no later copy and no commit, and no op message names it or its original. HalfTransactions reads the whole
// log. It reports the same findings as [read.Dir.Log], and a damaged offsets file.
func OpenHalves(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		offsets := &config.ConsumerOffsets{}
		unsettled, err := d.Unsettled(ctx)
		if err == nil {
			err = d.LoadTable(offsets, report) // if the file is damaged, all half messages count
		}
		if err != nil {
			yield(Transaction{}, err)
			return
		}
		var saved halves.Progress
		saved.Half, _ = offsets.At(names.HalfTopic, names.TransactionGroup, 0)
		saved.Op, _ = offsets.At(names.OpTopic, names.TransactionGroup, 0)
		open, foreign := halves.NewSet(), new(halves.Foreign)
		for r, err := range d.Log(ctx, read.LogRange{}, report) {
			if err != nil && !yield(Transaction{}, err) {
				return
			}
			if err == nil && r.Damaged == "" {
				open.Fold(&r.Record, saved, unsettled)
				foreign.Fold(&r.Record)
			}
		}
		var places []int64
		for _, h := range foreign.Open() {
			places = append(places, h.PhysicalOffset)
		}
		for h := open.From(0); h != nil; h = open.From(h.Number + 1) {
			places = append(places, h.PhysicalOffset)
		}
		log := d.RecordReader()
		defer log.Close()
		for _, at := range places {
			r, ok, err := log.Read(at, finding.Ignore)
			if !ok && err == nil {
				continue // a running store has deleted it
			}
			if !yield(OfHalf(&r), err) {
				return
			}
		}
	}
}

// OfHalf returns the transaction of a half message.
func OfHalf(r *read.LogRecord) (t Transaction) {
	t.describe(&r.Record)
	t.Number, t.Record, t.File = r.QueueOffset, derive.StateRecord(&r.Record), r.File
	t.Topic, t.Half = string(message.Lookup(r.Properties, message.PropertyRealTopic)), true
	if n, err := strconv.ParseInt(string(message.Lookup(r.Properties, message.PropertyRealQueueID)), 10, 32); err == nil {
		t.QueueID = int32(n)
	}
	return t
}
