package transactions

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// IsPart reports whether a record of the log begins, continues or ends one transaction. An op message may end several, and is not.
func IsPart(r *read.LogRecord) bool {
	if r.Archive != "" || r.Damaged != "" || derive.StandsForLoss(&r.Record) {
		return false
	}
	return r.SysFlag.Transaction() != 0 || names.OfHalves(string(r.Topic)) || string(r.Topic) == names.GiveUpTopic
}

// Of returns the history of the transaction that a record is part of. It returns nil if there is none, or if only its end is left.
//
// The index, the op queue and the redo log tell Of which records to read. If they show no end, it reads the rest of the log, because
// they may lag or be lost. maxScan is as in [find.Options].
func Of(ctx context.Context, d *read.Dir, r *read.LogRecord, maxScan int64) (found *History, _ error) {
	if !IsPart(r) {
		return nil, nil
	}
	b := NewBuilder(ctx, d, finding.Ignore, func(h *History) error {
		if h.Has(r.PhysicalOffset) {
			found = h
		}
		return nil
	})
	defer b.Close()
	err := b.Err()
	if err != nil {
		return nil, err
	}
	s := &search{dir: d, log: &b.judge.log, records: []read.LogRecord{read.Clone(r)}}
	if r.SysFlag.Transaction() != message.FlagPrepared && !names.OfHalves(string(r.Topic)) {
		s.addAt(r.PreparedTransactionOffset, func(m *read.LogRecord) bool {
			return m.SysFlag.Transaction() == message.FlagPrepared && r.SysFlag.Transaction() != 0 || IsPart(m) && m.BornTimestamp == r.BornTimestamp
		})
	}
	var from int64
	if first := &s.records[0]; first.SysFlag.Transaction() == message.FlagPrepared {
		at := first.PhysicalOffset
		b.accepts = func(h *History) bool { return h.At == at }
		from, err = s.followPrepared(ctx, at)
	} else {
		key := halves.KeyOf(&first.Record)
		b.accepts = func(h *History) bool { return h.half.Key == key }
		from, err = s.followHalf(ctx, maxScan)
	}
	if err != nil {
		return nil, err
	}
	for i := range s.records {
		if s.records[i].PhysicalOffset < from {
			err = cmp.Or(err, b.Add(&s.records[i]))
		}
	}
	if from != math.MaxInt64 && err == nil {
		_ = b.walk(ctx, from, finding.Ignore, func(failed error) bool { err = failed; return false }) // it ends with err or ctx
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	err = b.Finish()
	return found, err
}

// search collects the records of one transaction.
type search struct {
	dir     *read.Dir
	log     *read.RecordReader
	records []read.LogRecord // in log order
}

func (s *search) add(r *read.LogRecord) {
	i, known := slices.BinarySearchFunc(s.records, r.PhysicalOffset, func(r read.LogRecord, at int64) int { return cmp.Compare(r.PhysicalOffset, at) })
	if !known {
		s.records = slices.Insert(s.records, i, read.Clone(r))
	}
}

// addAt adds the record at a physical offset, and reports whether it is intact and fits.
func (s *search) addAt(at int64, fits func(*read.LogRecord) bool) bool {
	r, ok, _ := s.log.Read(at, finding.Ignore) // without the record, the search reads the log and meets the error there
	if !ok || r.Damaged != "" || !fits(&r) {
		return false
	}
	s.add(&r)
	return true
}

// followPrepared adds the ends that the redo log names. It returns the physical offset from which the log may have others.
func (s *search) followPrepared(ctx context.Context, prepared int64) (from int64, _ error) {
	ended, last := false, prepared
	for u, err := range RedoLog(ctx, s.dir, finding.Ignore) {
		if err != nil {
			return prepared, ctx.Err()
		}
		if at, ends := u.Resolves(); ends && at == prepared && s.addAt(u.PhysicalOffset, IsPart) {
			ended = true
		}
		last = max(last, u.PhysicalOffset)
	}
	switch {
	case !ended:
		return prepared, nil
	case s.dir.Clean():
		return math.MaxInt64, nil
	}
	return last, nil
}

// followHalf adds the records with the same unique key, and their op messages. It returns the physical offset from which the log may
// have others.
func (s *search) followHalf(ctx context.Context, maxScan int64) (from int64, _ error) {
	first := s.records[0]
	unique := read.UniqueKey(&first)
	if unique == "" {
		return s.findOriginal(), nil
	}
	for r, err := range find.CopiesOf(ctx, s.dir, unique, string(first.Topic), find.Options{MaxScan: maxScan}, finding.Ignore) {
		if err != nil {
			return 0, err
		}
		if IsPart(&r) {
			s.add(&r)
		}
	}
	copies := slices.DeleteFunc(slices.Clone(s.records), func(r read.LogRecord) bool { return !halves.Is(&r.Record) })
	if len(copies) == 0 {
		return s.records[0].PhysicalOffset, nil
	}
	newest := halves.Of(&copies[len(copies)-1].Record)
	isEnded, last, err := s.addOps(ctx, copies, &newest)
	switch {
	case !isEnded:
		return min(newest.PhysicalOffset, last), err
	case !slices.ContainsFunc(s.records, func(r read.LogRecord) bool { return halves.IsOutcome(&r.Record) }):
		return math.MaxInt64, s.addOutcomes(ctx, newest.PhysicalOffset)
	}
	// An operator may have dismissed a given-up transaction, and no index has that rollback.
	if i := slices.IndexFunc(s.records, func(r read.LogRecord) bool { return halves.IsGivenUp(&r.Record) }); i >= 0 {
		return s.records[i].PhysicalOffset, err
	}
	return math.MaxInt64, err
}

// findOriginal returns the physical offset of the first half message of a transaction without a unique key.
func (s *search) findOriginal() int64 {
	first := &s.records[0]
	if h := halves.Of(&first.Record); halves.Is(&first.Record) && h.First >= 0 {
		if u, ok, _ := s.dir.UnitAt(names.HalfTopic, 0, h.First); ok && u.Valid() && !u.IsFiller() { // else it has expired
			return min(u.PhysicalOffset, first.PhysicalOffset)
		}
	}
	return first.PhysicalOffset
}

// addOps adds the op messages that name one of the copies, up to the one that ends the newest. It reports whether there is one, and
// up to which physical offset the queue has shown them.
func (s *search) addOps(ctx context.Context, copies []read.LogRecord, newest *halves.Half) (isEnded bool, last int64, _ error) {
	last = copies[0].PhysicalOffset
	namesCopy := func(op *read.LogRecord) (named bool) {
		for number := range halves.Ended(&op.Record) {
			isEnded = isEnded || op.PhysicalOffset > newest.PhysicalOffset && (number == newest.Number || number == newest.First)
			named = named || number == newest.First || slices.ContainsFunc(copies, func(c read.LogRecord) bool { return c.QueueOffset == number })
		}
		return named
	}
	for u, err := range s.dir.Queues(ctx, read.QueueFilter{Topic: names.OpTopic}, finding.Ignore) {
		if err != nil {
			return false, 0, err
		}
		if u.IsFiller() || u.PhysicalOffset < last {
			continue
		}
		last = u.PhysicalOffset
		if s.addAt(last, namesCopy) && isEnded {
			break
		}
	}
	return isEnded, last, nil
}

// addOutcomes reads the log from the newest copy to its op message. Only that proves a rollback, because the index may lack a commit.
func (s *search) addOutcomes(ctx context.Context, from int64) error {
	between := read.LogRange{From: from, To: s.records[len(s.records)-1].PhysicalOffset}
	born := s.records[0].BornTimestamp
	damaged := func(f finding.Finding) {
		if f.To > f.From && f.From > from {
			s.add(&read.LogRecord{Damaged: read.DamagedCRC, PhysicalOffset: f.From})
		}
	}
	for r, err := range s.dir.Log(ctx, between, damaged) {
		if err != nil {
			return err
		}
		if r.BornTimestamp == born && IsPart(&r) || r.Damaged != "" || derive.StandsForLoss(&r.Record) {
			s.add(&r)
		}
	}
	return nil
}
