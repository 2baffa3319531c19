package inspect

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/beyond"
)

// logProbe implements beyond.Log. It treats what it cannot read as missing, because the walk reports that.
type logProbe struct {
	records   recordReader
	start     int64
	firstTime int64 // store time of the first intact record
	// firstOffsets holds the lowest offset of each queue among the records with that time. It is nil if they are too many.
	firstOffsets map[beyond.Name]int64
	queue        beyond.Name // of units
	units        unitFile
	entry        beyond.Entry
}

// maxFirstRecords limits the records with one store time that a logProbe reads.
const maxFirstRecords = 1 << 16

func (d *Dir) newLogProbe(ctx context.Context) *logProbe {
	p := &logProbe{records: recordReader{dir: d}, firstTime: math.MaxInt64, firstOffsets: map[beyond.Name]int64{}}
	if segs, _ := d.segmentsIn(commitLogDir, func(Finding) {}); len(segs) > 0 {
		p.start = segs[0].Start
	}
	n := 0
	d.walkLog(ctx, LogRange{}, func(Finding) {}, func(r *LogRecord, err error) bool {
		if err != nil || r.Damaged != "" {
			return true
		}
		if r.StoreTimestamp > p.firstTime {
			return false
		}
		p.firstTime = r.StoreTimestamp
		name := beyond.Name{Topic: string(r.Topic), QueueID: r.QueueID}
		if _, seen := p.firstOffsets[name]; !seen {
			p.firstOffsets[name] = r.QueueOffset
		}
		if n++; n == maxFirstRecords {
			p.firstOffsets = nil
		}
		return n < maxFirstRecords
	})
	return p
}

func (p *logProbe) close() {
	p.records.close()
	p.units.close()
	p.queue = beyond.Name{}
}

func (p *logProbe) Start() int64 { return p.start }

func (p *logProbe) Predates(r *commitlog.Record) bool {
	if r.StoreTimestamp != p.firstTime || p.firstOffsets == nil {
		return r.StoreTimestamp < p.firstTime
	}
	first, inLog := p.firstOffsets[beyond.Name{Topic: string(r.Topic), QueueID: r.QueueID}]
	return !inLog || r.QueueOffset < first
}

func (p *logProbe) unitsOf(q beyond.Name) *unitFile {
	if q != p.queue {
		p.units.close()
		segs, _ := p.records.dir.queueSegments(queueDir, q.Topic, q.QueueID)
		p.queue, p.units = q, unitFile{dir: p.records.dir, segs: segs}
	}
	return &p.units
}

func (p *logProbe) Unit(q beyond.Name, queueOffset int64) (consumequeue.Unit, bool) {
	u, ok, err := p.unitsOf(q).unit(queueOffset)
	return u, ok && err == nil && u.Valid() && !u.IsFiller()
}

func (p *logProbe) Record(physical int64) *beyond.Entry {
	r, ok, err := p.records.read(physical, func(Finding) {})
	if !ok || err != nil || r.Damaged != "" {
		return nil
	}
	p.entry = beyond.Entry{Record: r.Record, File: r.File}
	return &p.entry
}

func (p *logProbe) OffsetAt(q beyond.Name, physical int64) (int64, bool) {
	first, end, err := p.records.dir.queueBounds(q.Topic, q.QueueID)
	at := first
	if err == nil {
		at, err = p.unitsOf(q).search(first, end, physical)
	}
	if at == first && physical < p.start {
		return 0, true // messages without units may lie on either side
	}
	return at, err == nil && at < end
}
