package diff

import (
	"bytes"
	"context"
	"encoding/binary"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// item is one message, unit, entry or state record, reduced to a hash.
type item struct {
	queue  string
	number int64 // queue offset, index of the unit, number of the record
	hash   uint64
	bytes  int64
	file   string
	offset int64
}

// structure is a comparable part of a store, such as its messages or its index.
type structure struct {
	name  string
	items func(context.Context, *read.Dir, func(item)) error
	has   func(*read.Dir) bool
}

// logMessages is the structure that is compared first.
const logMessages = "messages"

// messages returns the structure of the records in the log and in the archives.
func messages(report func(*read.Dir) func(finding.Finding)) structure {
	var h xxhash.Digest
	var head []byte
	return structure{logMessages, func(ctx context.Context, d *read.Dir, f func(item)) error {
		for r, err := range find.WithArchived(ctx, d, d.Log(ctx, read.LogRange{}, report(d)), find.ArchiveOptions{}, report(d)) {
			if err != nil {
				return err
			}
			if r.Damaged != "" {
				continue
			}
			head = head[:0]
			for _, n := range []int64{int64(r.Flag), int64(r.SysFlag), r.BornTimestamp, int64(r.ReconsumeTimes), int64(r.BodyCRC), int64(len(r.Body))} {
				head = binary.BigEndian.AppendUint64(head, uint64(n))
			}
			p := withoutCRC(r.Properties)
			h.Reset()
			_, _ = h.Write(head)
			_, _ = h.Write(r.Body)
			_, _ = h.Write(p)
			file, offset := read.PlaceOf(&r)
			f(item{read.QueueOf(&r), r.QueueOffset, h.Sum64(), int64(r.Size), file, offset})
		}
		return nil
	}, func(d *read.Dir) bool { return d.HasLog() }}
}

// withoutCRC strips the trailing CRC property, which depends on the record's physical offset.
func withoutCRC(p []byte) []byte {
	if n := len(p) - commitlog.PropertyCRCSize; n >= 0 && bytes.HasPrefix(p[n:], []byte(message.PropertyCRC32+"\x01")) {
		return p[:n]
	}
	return p
}

func hashOf(numbers ...int64) uint64 {
	var b [64]byte
	buf := b[:0]
	for _, n := range numbers {
		buf = binary.BigEndian.AppendUint64(buf, uint64(n))
	}
	return xxhash.Sum64(buf)
}

// offsetIf returns off if physical offsets are compared, and 0 otherwise.
func offsetIf(places bool, off int64) int64 {
	if places {
		return off
	}
	return 0
}

func queueUnits(places bool) structure {
	return structure{"queue units", func(ctx context.Context, d *read.Dir, f func(item)) error {
		for u, err := range d.Queues(ctx, read.QueueFilter{}, finding.Ignore) {
			if err != nil {
				return err
			}
			if u.IsFiller() {
				continue
			}
			hash := hashOf(offsetIf(places, u.PhysicalOffset), int64(u.Size), u.TagsCode)
			if u.Batch != nil {
				hash += hashOf(u.Batch.BaseOffset, int64(u.Batch.BatchSize), u.Batch.StoreTime)
			}
			f(item{u.Topic + "/" + strconv.Itoa(int(u.QueueID)), u.Index, hash, int64(u.Size), u.File, u.Offset})
		}
		return nil
	}, func(d *read.Dir) bool { return d.Exists(derive.QueueDir) || d.Exists(derive.BatchQueueDir) }}
}

// hasTransactions returns a test for whether to compare a store's 3.1 transactions. With inLog, a log is enough.
func hasTransactions(inLog bool) func(*read.Dir) bool {
	return func(d *read.Dir) bool { return d.Exists(derive.TransactionDir) || inLog && d.HasLog() }
}

func stateRecords(places, inLog bool) structure {
	return structure{"state records", func(ctx context.Context, d *read.Dir, f func(item)) error {
		for r, err := range transactions.StateTable(ctx, d, finding.Ignore) {
			if err != nil {
				return err
			}
			hash := hashOf(offsetIf(places, r.CommitOffset), int64(r.Size), int64(r.GroupHash), int64(r.State))
			f(item{"state table", r.Number, hash, 24, r.File, r.Offset})
		}
		return nil
	}, hasTransactions(inLog)}
}

func redoUnits(places, inLog bool) structure {
	return structure{"redo units", func(ctx context.Context, d *read.Dir, f func(item)) error {
		for u, err := range transactions.RedoLog(ctx, d, finding.Ignore) {
			if err != nil {
				return err
			}
			tags := u.TagsCode
			if at, ends := u.Resolves(); ends {
				tags = offsetIf(places, at)
			}
			f(item{"redo log", u.Index, hashOf(offsetIf(places, u.PhysicalOffset), int64(u.Size), tags), 20, u.File, u.Offset})
		}
		return nil
	}, hasTransactions(inLog)}
}
