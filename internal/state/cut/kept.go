package cut

import (
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// withKept adds the kept messages to the queues of the log. Such a message may wait, or wait again after the cut.
type withKept struct {
	*scannedQueues
	list *kept.List
}

// keptOf returns what is kept of a queue, and the queue offset of its first record in the log, or math.MaxInt64.
func (w withKept) keptOf(name names.Queue) (_ kept.Queue, inLog int64) {
	if q := w.queue(name); q != nil {
		return w.list.Queues[name], q.first
	}
	return w.list.Queues[name], math.MaxInt64
}

func (w withKept) Bounds(topic string, id int32) (first, end int64) {
	first, end = w.scannedQueues.Bounds(topic, id)
	if k, inLog := w.keptOf(names.Queue{Topic: topic, ID: id}); len(k.Runs) > 0 {
		return min(inLog, k.Runs[0].From), max(end, k.End())
	}
	return first, end
}

func (w withKept) SkipGap(topic string, id int32, at int64) int64 {
	k, inLog := w.keptOf(names.Queue{Topic: topic, ID: id})
	if run, ok := k.From(at); ok {
		inLog = min(inLog, run.From)
	}
	if len(k.Runs) == 0 || inLog == math.MaxInt64 {
		return at
	}
	return max(at, inLog)
}

func (w withKept) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	name := names.Queue{Topic: topic, ID: id}
	if k, inLog := w.keptOf(name); at >= inLog || !k.Has(at) {
		return w.scannedQueues.Record(topic, id, at)
	}
	shelf, c := kept.NewShelf(w.log.FS, w.list), new(kept.Chunk)
	defer shelf.Close()
	if err := shelf.Read(name, kept.Span{From: at, To: at + 1}, 1, c); err != nil {
		return nil, err
	}
	raw, err := c.Record(0)
	if err != nil {
		return nil, err
	}
	r, err := commitlog.Decode(raw)
	return &r, err
}

func (w withKept) Oldest(name names.Queue) int64 {
	return w.list.Queues[name].Lower(w.scannedQueues.Oldest(name))
}

// isGone reports whether retention has taken the record at a physical offset. One that cannot be read counts too.
func (p *Plan) isGone(physical int64) bool {
	if physical >= p.Log.Start() {
		return false
	}
	shelf := kept.NewShelf(p.Log.FS, p.list)
	defer shelf.Close()
	return shelf.Find(physical, new(kept.Chunk)) != nil
}
