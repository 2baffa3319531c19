package find

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

// logProbe implements archived.Log. It treats what it cannot read as missing, because the walk reports that.
type logProbe struct {
	dir       *read.Dir
	records   read.RecordReader
	start     int64
	firstTime int64 // store time of the first intact record
	// firstOffsets holds the lowest offset of each queue among the records with that time. It is nil if they are too many.
	firstOffsets map[archived.Name]int64
	queue        archived.Name // of units
	units        unitfile.Reader
	entry        archived.Entry
}

// maxFirstRecords limits the records with one store time that a logProbe reads.
const maxFirstRecords = 1 << 16

func newLogProbe(ctx context.Context, d *read.Dir) *logProbe {
	p := &logProbe{dir: d, records: d.RecordReader(), firstTime: math.MaxInt64, firstOffsets: map[archived.Name]int64{}}
	segs, _ := d.LogSegments(finding.Ignore)
	p.start = storefs.StartOf(segs)
	if first, ok := d.FirstRecord(); ok {
		d = Narrow(d, &Filter{Until: first.StoreTimestamp})
	}
	n := 0
	d.WalkLog(ctx, read.LogRange{}, finding.Ignore, func(r *read.LogRecord, err error) bool {
		if err != nil || r.Damaged != "" {
			return true
		}
		if r.StoreTimestamp > p.firstTime {
			return false
		}
		p.firstTime = r.StoreTimestamp
		name := archived.Name{Topic: string(r.Topic), QueueID: r.QueueID}
		if _, seen := p.firstOffsets[name]; !seen {
			p.firstOffsets[name] = r.QueueOffset
		}
		n++
		if n == maxFirstRecords {
			p.firstOffsets = nil
		}
		return n < maxFirstRecords
	})
	return p
}

func (p *logProbe) close() {
	p.records.Close()
	p.units.Close()
	p.queue = archived.Name{}
}

func (p *logProbe) Start() int64 { return p.start }

func (p *logProbe) Predates(r *commitlog.Record) bool {
	if r.StoreTimestamp != p.firstTime || p.firstOffsets == nil {
		return r.StoreTimestamp < p.firstTime
	}
	first, inLog := p.firstOffsets[archived.Name{Topic: string(r.Topic), QueueID: r.QueueID}]
	return !inLog || r.QueueOffset < first
}

func (p *logProbe) unitsOf(q archived.Name) *unitfile.Reader {
	if q != p.queue {
		p.units.Close()
		segs, _ := p.dir.QueueSegments(derive.QueueDir, q.Topic, q.QueueID)
		p.queue, p.units = q, p.dir.UnitReader(segs)
	}
	return &p.units
}

func (p *logProbe) Unit(q archived.Name, queueOffset int64) (consumequeue.Unit, bool) {
	u, ok, err := p.unitsOf(q).Unit(queueOffset)
	return u, ok && err == nil && u.Valid() && !u.IsFiller()
}

func (p *logProbe) Record(physical int64) *archived.Entry {
	r, ok, err := p.records.Read(physical, finding.Ignore)
	if !ok || err != nil || r.Damaged != "" {
		return nil
	}
	p.entry = archived.Entry{Record: r.Record, File: r.File}
	return &p.entry
}

func (p *logProbe) OffsetAt(q archived.Name, physical int64) (int64, bool) {
	first, end, err := p.dir.QueueBounds(q.Topic, q.QueueID)
	at := first
	if err == nil {
		at, err = p.unitsOf(q).Search(first, end, physical)
	}
	if at == first && physical < p.start {
		return 0, true // messages without units may lie on either side
	}
	return at, err == nil && at < end
}
