package identify

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/txstate"
)

// Identity summarizes a store: which line of RocketMQ wrote it, whether it stopped cleanly, and what its files hold.
type Identity struct {
	// Line is "3.1", "4.x" or "5.x".
	Line string `json:"line"`
	// Dialect is the line's dialect: "3.1", "4.9" or "5.3".
	Dialect string `json:"dialect"`
	// Why is the evidence for the line.
	Why string `json:"why"`
	// Clean is false if the abort file exists, which means that a broker is running or was killed.
	Clean bool       `json:"clean"`
	Sizes read.Sizes `json:"sizes"`
	// BrokerConf holds the sizes that RocketMQ needs to open the store, under the names of its settings.
	BrokerConf map[string]int64 `json:"brokerConf"`
	// Checkpoint is nil if the file is missing or damaged.
	Checkpoint *Checkpoint    `json:"checkpoint"`
	CommitLog  LogSummary     `json:"commitLog"`
	Queues     []QueueSummary `json:"queues"`
	Index      IndexSummary   `json:"index"`
	// Transactions is nil unless the store has 3.1 transaction files.
	Transactions *TransactionSummary `json:"transactions"`
	// Modes lists the parts that are in another form or place than usual, such as a DLedger log.
	Modes []read.Recognised `json:"modes,omitempty"`
	// Recognised lists data of known kinds that is not summarized here.
	Recognised []read.Recognised `json:"recognised"`
	// Other lists the top-level names that no RocketMQ version uses.
	Other    []string          `json:"other"`
	Findings []finding.Finding `json:"findings"`
}

// Checkpoint is the checkpoint file: store times in ms, then two fields of 5.x.
type Checkpoint struct {
	Physic        int64 `json:"physicTimestamp"`
	Logics        int64 `json:"logicsTimestamp"`
	Index         int64 `json:"indexTimestamp"`
	MasterFlushed int64 `json:"masterFlushedOffset"`
	ConfirmOffset int64 `json:"confirmOffset"`
}

// LogSummary summarizes the commit log.
type LogSummary struct {
	Files int   `json:"files"`
	Bytes int64 `json:"bytes"` // of all files
	// Start is the physical offset of the first segment. End is the end of the last record.
	Start   int64 `json:"start"`
	End     int64 `json:"end"`
	Records int64 `json:"records"` // those with a wrong CRC included
	Damaged int64 `json:"damaged"` // records with a wrong CRC, and damaged or missing ranges
	// FirstStoreTime and LastStoreTime are the store times in ms of the first and last intact record, or 0.
	FirstStoreTime int64 `json:"firstStoreTime"`
	LastStoreTime  int64 `json:"lastStoreTime"`
}

// QueueSummary summarizes the records and units of one queue.
type QueueSummary struct {
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	// Records counts the queue's intact records, including prepared and rolled-back 3.1 records, which have no unit.
	Records int64 `json:"records"`
	Batch   bool  `json:"batch,omitempty"` // true for a batch queue
	Units   int64 `json:"units"`           // on disk, without fillers
	// The queue offsets on disk are [Min, Max), without those below [removal.Catalog.Floors].
	Min int64 `json:"min"`
	Max int64 `json:"max"`
	// Deleted is true if the queue has had no message since its topic was deleted.
	Deleted bool `json:"deleted,omitempty"`
}

// IndexSummary summarizes the index files.
type IndexSummary struct {
	Files   int   `json:"files"`
	Bytes   int64 `json:"bytes"`
	Entries int64 `json:"entries"` // as the headers count them
	// FirstStoreTime and LastStoreTime are the bounds that the headers state, in ms; 0 without an entry.
	FirstStoreTime int64 `json:"firstStoreTime"`
	LastStoreTime  int64 `json:"lastStoreTime"`
}

// TransactionSummary summarizes the 3.1 transaction files.
type TransactionSummary struct {
	Records   int64 `json:"records"`  // of the state table
	Prepared  int64 `json:"prepared"` // records of open transactions
	RedoUnits int64 `json:"redoUnits"`
}

// Run reports which line of RocketMQ wrote the store, how it stopped and what its files hold. It reads the commit log, the queues and
// the index headers. Damage and read errors become findings in the result. Run fails only if ctx ends or the directory cannot be listed.
func Run(ctx context.Context, d *read.Dir) (*Identity, error) {
	s := &survey{dir: d, id: &Identity{Recognised: []read.Recognised{}, Other: []string{}, Findings: []finding.Finding{}}, queues: make(map[names.Queue]*QueueSummary), seen: make(map[finding.Finding]bool)}
	if err := finding.RunSteps(ctx, s.root, s.log, s.units, s.removals, s.index, s.transactions, s.line); err != nil {
		return nil, err
	}
	s.sort()
	s.id.Sizes, _ = d.Sizes() // read errors are already findings
	s.id.BrokerConf = s.brokerConf()
	return s.id, nil
}

// survey builds an Identity.
type survey struct {
	dir    *read.Dir
	id     *Identity
	queues map[names.Queue]*QueueSummary
	seen   map[finding.Finding]bool // findings already recorded
}

func (s *survey) report(f finding.Finding) {
	if s.seen[f] {
		return // several steps read the same file
	}
	switch n := len(s.id.Findings); {
	case n < finding.MaxKept:
		s.id.Findings = append(s.id.Findings, f)
		s.seen[f] = true
	case n == finding.MaxKept:
		f = finding.Finding{Kind: finding.More, Severity: finding.Error, File: f.File, Text: "there are more findings than are kept here"}
		s.id.Findings = append(s.id.Findings, f)
	}
}

// queue returns the summary of a queue, creating it if needed.
func (s *survey) queue(topic []byte, id int32) *QueueSummary {
	q := s.queues[names.Queue{Topic: string(topic), ID: id}] // in this form, the lookup allocates nothing
	if q == nil {
		q = &QueueSummary{Topic: string(topic), QueueID: id}
		s.queues[names.Queue{Topic: q.Topic, ID: id}] = q
	}
	return q
}

// sort puts the queues into the result, by topic and id.
func (s *survey) sort() {
	s.id.Queues = []QueueSummary{}
	for _, name := range slices.SortedFunc(maps.Keys(s.queues), names.Queue.Compare) {
		s.id.Queues = append(s.id.Queues, *s.queues[name])
	}
}

// log reads the commit log.
func (s *survey) log(ctx context.Context) error {
	segs, _, err := s.dir.Segments(finding.Ignore)
	if err != nil {
		return finding.Tolerate(ctx, derive.CommitLogDir, err, s.report)
	}
	l := &s.id.CommitLog
	l.Files = len(segs)
	for _, seg := range segs {
		l.Bytes += seg.Length
	}
	l.Start, l.End = storefs.StartOf(segs), storefs.StartOf(segs)
	report := func(f finding.Finding) {
		if f.Severity == finding.Error && f.From < f.To && f.Kind != finding.BadCRC {
			l.Damaged++
		}
		s.report(f)
	}
	for r := range finding.Readable(ctx, derive.CommitLogDir, s.dir.Log(ctx, read.LogRange{}, report), s.report) {
		s.record(&r)
	}
	return ctx.Err()
}

func (s *survey) record(r *read.LogRecord) {
	if read.IsKept(r) {
		if r.Damaged == "" {
			s.queue(r.Topic, r.QueueID).Records++
		}
		return
	}
	l := &s.id.CommitLog
	l.Records++
	l.End = r.PhysicalOffset + int64(r.Size)
	if r.Damaged != "" {
		l.Damaged++
		return
	}
	l.FirstStoreTime = cmp.Or(l.FirstStoreTime, r.StoreTimestamp)
	l.LastStoreTime = r.StoreTimestamp
	s.queue(r.Topic, r.QueueID).Records++
}

// units reads the queues.
func (s *survey) units(ctx context.Context) error {
	for u := range finding.Readable(ctx, derive.QueueDir, s.dir.Queues(ctx, read.QueueFilter{}, s.report), s.report) {
		s.unit(&u)
	}
	for range finding.Readable(ctx, derive.ExtensionDir, s.dir.Extensions(ctx, read.QueueFilter{}, s.report), s.report) { // only the findings count
	}
	return ctx.Err()
}

func (s *survey) unit(u *read.QueueUnit) {
	if u.IsFiller() {
		return
	}
	q := s.queue([]byte(u.Topic), u.QueueID)
	q.Batch = q.Batch || u.Batch != nil
	first, end := u.Offsets()
	if q.Units == 0 {
		q.Min = first
	}
	q.Units++
	q.Max = end
}

// removals takes the removed messages out of the queues' bounds.
func (s *survey) removals(ctx context.Context) error {
	c, err := removal.ReadCatalog(ctx, s.dir, s.report)
	for _, q := range s.queues {
		k := s.dir.KeptOf(q.Topic, q.QueueID)
		if q.Units > 0 {
			q.Min = k.Lower(q.Min)
		} else {
			q.Min, q.Max = k.Lower(k.End()), k.End()
		}
		q.Min = max(q.Min, min(q.Max, c.Floors(q.Topic)[q.QueueID]))
		if at := c.DeletedAt(q.Topic); at > 0 && q.Min == q.Max {
			last, ok, _ := s.dir.UnitAt(q.Topic, q.QueueID, q.Max-1)
			q.Deleted = ok && last.PhysicalOffset < at
		}
	}
	return finding.Tolerate(ctx, derive.CommitLogDir, err, s.report)
}

// index reads the headers of the index files.
func (s *survey) index(ctx context.Context) error {
	x := &s.id.Index
	for f := range finding.Readable(ctx, derive.IndexDir, indexfile.All(ctx, s.dir.Tree, s.report), s.report) {
		x.Files++
		x.Bytes += f.Size
		if n := int64(f.Keys()); n > 0 {
			x.Entries += min(n, f.Size/index.EntrySize)
			x.FirstStoreTime = cmp.Or(x.FirstStoreTime, f.BeginTimestamp)
			x.LastStoreTime = f.EndTimestamp
		}
	}
	return ctx.Err()
}

// transactions reads the state table and the redo log.
func (s *survey) transactions(ctx context.Context) error {
	if !s.dir.Exists(derive.TransactionDir) {
		return nil
	}
	t := &TransactionSummary{}
	s.id.Transactions = t
	for r := range finding.Readable(ctx, derive.TransactionDir, transactions.StateTable(ctx, s.dir, s.report), s.report) {
		t.Records++
		if r.State == txstate.Prepared {
			t.Prepared++
		}
	}
	for range finding.Readable(ctx, derive.TransactionDir, transactions.RedoLog(ctx, s.dir, s.report), s.report) {
		t.RedoUnits++
	}
	return ctx.Err()
}

// line sets the line that wrote the store.
func (s *survey) line(ctx context.Context) error {
	id, err := s.dir.Line()
	if err != nil {
		id = &derive.Identity{Line: dialect.V49().Name, Why: "the evidence could not be read"}
	}
	s.id.Dialect, s.id.Why = id.Line, id.Why
	s.id.Line = read.LineName(s.id.Dialect)
	return finding.Tolerate(ctx, ".", err, s.report)
}
