package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// CopiedTransaction is the result of exporting one open transaction.
type CopiedTransaction struct {
	PhysicalOffset int64  `json:"physicalOffset"` // in the source
	Group          string `json:"group"`
	Topic          string `json:"topic"`
	QueueID        int32  `json:"queueId"`
	MsgID          string `json:"msgId"`
	Result         string `json:"result"`
	HalfOffset     int64  `json:"halfOffset"`      // physical offset of the half message, or -1
	HalfQueue      int64  `json:"halfQueueOffset"` // queue offset of the half message, or -1
}

// The values of CopiedTransaction.Result.
const (
	TxWouldCopy = "would be exported"
	TxCopied    = "exported"
	TxPresent   = "there already"
	TxNoGroup   = "left out: no producer group"
)

// preparedSet holds the physical offsets of the prepared messages of 3.1 that have no outcome yet.
type preparedSet map[int64]bool

func (open preparedSet) fold(r *commitlog.Record) {
	switch r.SysFlag.Transaction() {
	case message.FlagPrepared:
		if !names.HasRealTopic(r.Topic) {
			open[r.PhysicalOffset] = true
		}
	case message.FlagCommit, message.FlagRollback:
		delete(open, r.PreparedTransactionOffset)
	}
}

// OpenTransactions returns the physical offsets of the unresolved prepared messages, in log order.
func OpenTransactions(ctx context.Context, s *rocketstore.Store) ([]int64, error) {
	open := preparedSet{}
	start, _ := s.Bounds()
	n := 0
	for r, err := range (*assembly.Store)(s).Records(start) {
		if err != nil {
			return nil, err
		}
		n++
		if n%4096 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		open.fold(r)
	}
	return slices.Sorted(maps.Keys(open)), nil
}

// CopyTransactions puts the prepared messages at the physical offsets open into target, as half messages. A dry run puts nothing,
// and its target may be nil. After an error, the result lists what was done before. All listed copies are durable.
func CopyTransactions(ctx context.Context, source, target *rocketstore.Store, open []int64, dryRun bool) ([]CopiedTransaction, error) {
	rows, err := copyEach(ctx, source, target, open, dryRun)
	if dryRun {
		return rows, err
	}
	if syncErr := target.Sync(); syncErr != nil {
		return nil, errors.Join(err, syncErr)
	}
	return rows, err
}

func copyEach(ctx context.Context, source, target *rocketstore.Store, open []int64, dryRun bool) (rows []CopiedTransaction, _ error) {
	for _, offset := range open {
		row, err := copyTransaction(ctx, source, target, offset, dryRun)
		if err != nil {
			return rows, fmt.Errorf("transaction at %d: %w", offset, err)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// copyTransaction puts one transaction into the target, unless the target already has it.
func copyTransaction(ctx context.Context, source, target *rocketstore.Store, offset int64, dryRun bool) (CopiedTransaction, error) {
	m, err := (*assembly.Store)(source).MessageAt(offset)
	if err != nil {
		return CopiedTransaction{}, err
	}
	group, _ := m.Properties.Get(message.PropertyProducerGroup)
	row := CopiedTransaction{offset, group, m.Topic, m.QueueID, message.OffsetID(m.StoreHost, offset), TxWouldCopy, -1, -1}
	if group == "" {
		row.Result = TxNoGroup
		return row, nil
	}
	unique, ok := m.Properties.Get(message.PropertyUniqueKey)
	if !ok {
		unique = row.MsgID
	}
	for _, p := range [][2]string{{message.PropertyUniqueKey, unique}, {message.PropertyTransactionPrepared, "true"}} {
		if m.Properties, err = m.Properties.Set(p[0], p[1]); err != nil {
			return row, err
		}
	}
	if target != nil {
		for r, err := range target.Query(ctx, rocketstore.QueryRequest{Topic: names.HalfTopic, Key: unique}) {
			if err != nil {
				return row, err
			}
			if string(message.Lookup(r.Properties, message.PropertyProducerGroup)) == group && r.BodyCRC == message.CRC(m.Body) {
				row.Result, row.HalfOffset, row.HalfQueue = TxPresent, r.PhysicalOffset, r.QueueOffset
				return row, nil
			}
		}
	}
	if dryRun {
		return row, nil
	}
	res, err := target.PutLoose(ctx, m)
	if err == nil {
		row.Result, row.HalfOffset, row.HalfQueue = TxCopied, res.PhysicalOffset, res.QueueOffset
	}
	return row, err
}
