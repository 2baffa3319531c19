package convert

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// compareQueues lists the queues in which the source has a message that the result lacks at the same offset.
func (c *conversion) compareQueues(ctx context.Context, queues *consumequeue.Table) {
	var firsts []read.QueueUnit
	missing := make(map[names.Queue]int)
	for u, err := range c.source.Queues(ctx, read.QueueFilter{}, finding.Ignore) {
		if err != nil {
			continue // surveyQueues has reported the error
		}
		inKeptLog := c.logStart <= u.PhysicalOffset && u.PhysicalOffset < c.keepBefore
		if u.Batch != nil || u.IsFiller() || !inKeptLog {
			continue
		}
		if q := queues.Lookup(u.Topic, u.QueueID); q != nil {
			got, err := q.Get(u.Index)
			placeAgrees := c.report.Moved || got.PhysicalOffset == u.PhysicalOffset
			if err == nil && got.Size == u.Size && placeAgrees {
				continue
			}
		}
		if r, ok, _ := c.source.RecordAt(u.PhysicalOffset, finding.Ignore); ok && r.Damaged == "" && derive.IsClaim(c.deriver, &r.Record, u.Topic, u.QueueID) {
			continue // the claim was false, and the message is in its own queue
		}
		id := names.Queue{Topic: u.Topic, ID: u.QueueID}
		missing[id]++
		if missing[id] == 1 {
			firsts = append(firsts, u)
		}
	}
	for _, u := range firsts {
		c.lostf("units of %s/%d without a usable record: %d, the first at queue offset %d",
			u.Topic, u.QueueID, missing[names.Queue{Topic: u.Topic, ID: u.QueueID}], u.Index)
	}
}

// compare reads the result back, compares its records with the source, and checks the other files against its log.
func (c *conversion) compare(ctx context.Context) error {
	if err := c.compareLogs(ctx); err != nil {
		return err
	}
	for f, err := range check.Run(ctx, c.result, check.Options{}) {
		if err != nil {
			return err
		}
		misleadsRocketMQ := f.Severity == finding.Warning && f.Kind == finding.WrongTimer // RocketMQ trusts the timer files
		if f.Severity == finding.Error || misleadsRocketMQ {
			c.lostf("the result fails a check: %s", f)
		}
	}
	return nil
}

var errDiffers = errors.New("the result differs from the source; if a broker is writing to the source, stop it")

func (c *conversion) compareLogs(ctx context.Context) error {
	next, stop := iter.Pull2(c.result.Log(ctx, read.LogRange{}, finding.Ignore))
	defer stop()
	var wantBytes, gotBytes []byte
	var compared int64
	for want, err := range c.source.Log(ctx, read.LogRange{}, finding.Ignore) {
		if err != nil {
			return err
		}
		if !c.keeps(&want) {
			continue
		}
		got, err, ok := next()
		if err != nil {
			return err
		}
		if c.report.Moved {
			got.PhysicalOffset, got.PreparedTransactionOffset = want.PhysicalOffset, want.PreparedTransactionOffset
		}
		if read.IsKept(&want) && c.origins[placeOf(&got.Record)] == placeOf(&want.Record) {
			got.QueueOffset = want.QueueOffset
		}
		c.dropHiddenClaims(&want)
		wantBytes, gotBytes = read.Encode(wantBytes, &want.Record), read.Encode(gotBytes, &got.Record)
		if !ok || got.Damaged != "" || !bytes.Equal(wantBytes, gotBytes) {
			return fmt.Errorf("record at %d: %w", want.PhysicalOffset, errDiffers)
		}
		compared++
	}
	var added int64
	for _, _, more := next(); more; _, _, more = next() {
		added++
	}
	if added != c.added || compared != c.report.Records {
		return errDiffers
	}
	return nil
}
