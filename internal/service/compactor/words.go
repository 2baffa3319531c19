package compactor

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/keyindex"
	"github.com/rocketstore/rocketstore/message"
)

// The index of words is extended when it lacks this many records or bytes. Each query reads the copies that it lacks.
const (
	wordsEveryRecords = 2048
	wordsEveryBytes   = 4 << 20
)

// anyWord stands for the words of a damaged record, which every query must report.
const anyWord keyindex.Word = 0

// Candidates returns the queue offsets below end at which a record may have a word of KEYS, or that UNIQ_KEY. Nothing is known
// of the records from end on. Without a usable index, end is 0.
func (s *Service) Candidates(of *consumequeue.Queue, word string) (offsets []int64, end int64) {
	q := s.queueOf(of)
	if q.checkComplete() != nil || q.checkWhole() != nil { // the caller's read reports that
		return nil, 0
	}
	offsets, end, err := q.words.WithAny(keyindex.WordOf([]byte(word)), anyWord)
	if errors.Is(err, keyindex.ErrDamaged) {
		q.staleWords.Store(true)
	}
	return offsets, end
}

// extendWords adds the newer copies to the index of words, if they are many. It builds a stale index again, which serves the
// queries until then. The caller holds rewriting.
func (q *queue) extendWords(ctx context.Context) (err error) {
	from, stale := q.words.End(), q.staleWords.Swap(false)
	if stale {
		from = 0
	}
	if records, bytes := copiesFrom(q.log.Files(), from); records >= wordsEveryRecords || bytes >= wordsEveryBytes {
		err = q.indexWords(ctx, from, q.copied())
	} else if from < q.words.End() {
		err = q.words.Truncate(from)
	}
	if err != nil && stale || errors.Is(err, keyindex.ErrDamaged) {
		q.staleWords.Store(true)
	}
	return err
}

// indexWords puts the copies between two queue offsets into the index of words.
func (q *queue) indexWords(ctx context.Context, from, to int64) (err error) {
	b := q.words.NewBuilder()
	defer b.Discard()
	scanErr := q.log.Scan(from, to, 0, func(e *compactlog.Entry) bool {
		err = cmp.Or(addWords(b, e), q.stopped(ctx))
		return err == nil
	})
	if err = cmp.Or(err, scanErr); err != nil {
		return err
	}
	if q.copied() < to { // a failed write has removed copies; the next tick finds the rest
		return nil
	}
	run, err := b.Finish(ctx, keyindex.Span{From: from, To: to, Witness: q.witness(to)})
	if err != nil {
		return err
	}
	return q.words.Add(run)
}

// addWords adds all that a query by key can ask of a record.
func addWords(b *keyindex.Builder, e *compactlog.Entry) error {
	if e.Err != nil {
		return b.AddWord(anyWord, e.QueueOffset)
	}
	for word := range bytes.SplitSeq(message.Lookup(e.Record.Properties, message.PropertyKeys), []byte{' '}) {
		if err := b.AddWord(keyindex.WordOf(word), e.QueueOffset); err != nil {
			return err
		}
	}
	if id := message.Lookup(e.Record.Properties, message.PropertyUniqueKey); len(id) > 0 {
		return b.AddWord(keyindex.WordOf(id), e.QueueOffset)
	}
	return nil
}
