package simulation

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

type record = commitlog.Record

type queue struct {
	topic string
	id    int32
}

func queueOf(r *record) queue { return queue{string(r.Topic), r.QueueID} }

// place is a position in a queue.
type place struct {
	queue
	offset int64
}

// removedSegment is a file of the log as it was when the store removed it.
type removedSegment struct {
	bytes []byte
	licence
}

// model says what the log may and must hold. It reads the log from the disk, accepts each record only with a reason, and
// then takes these records as the truth for all readers. Offsets are physical.
type model struct {
	holdings
	shape *rocketstore.Options
	sent  map[int32]*sent

	log        []*record // all that ever stayed in the log, including deleted records
	end        int64
	acks       map[int64]ack // acknowledged puts that have not appeared yet
	keptEnd    int64         // up to here the log must survive a kill
	durableEnd int64         // and up to here a power cut
	shown      []shownUnit
	offsets    offsets
	strays     strays
	ends       queueEnds
	topics     []string // saved in a table
	crews      []*crew
	keyed      compaction
	drops      drops

	dispossessed []*job // unfinished when a put took their names, as far as the model knew

	batches   []*batch              // those in log, in its order
	pending   []*batch              // committed, and not yet in log
	parts     map[*record][]*record // for each record of a batch, the earlier ones
	skipped   bool                  // a repair has skipped a record
	skippedAt int64                 // the end of the log at the last skip
	wasCut    bool                  // a cut may have left gaps in the queues
	lost      []*record             // those records
	partial   bool                  // an unfinished batch follows end
	unsure    []queue               // where a repair may have left offsets of batches that are gone

	removals []entry // the trims and deletions in log
	values   []entry // the changes of values in log
	asked    []entry // the removals that may still appear
	ages     bool    // TopicAge has been set
	ruled    bool    // Topic has been set
	agesLog  bool    // MaxAge has been set
	mayBeOld func(r *record, age time.Duration, now int64) bool

	removed  map[int64]removedSegment
	commits  []licence   // of the lists that the store has written since the model has read one
	deletes  bool        // a rule or a call has allowed the store to delete segments
	forcing  atomic.Bool // and also pending messages
	troubles int         // faults and unclean stops so far; each may skip queue offsets
	clean    bool        // the store is closed
	ending   bool        // the history is over, and the store must finish what is pending
	onDamage recovery.OnDamage
}

type ack struct {
	number      int32
	queueOffset int64
}

func newModel(shape *rocketstore.Options) *model {
	return &model{
		shape: shape, sent: map[int32]*sent{}, acks: map[int64]ack{}, removed: map[int64]removedSegment{}, offsets: offsets{},
		parts: map[*record][]*record{}, strays: strays{},
	}
}

func endOf(r *record) int64 { return r.PhysicalOffset + int64(r.Size) }

// synced records that the log is durable up to an offset.
func (m *model) synced(end int64) {
	m.durableEnd, m.keptEnd = max(m.durableEnd, end), max(m.keptEnd, end)
}

// scan returns the records between two offsets. The log must have no gap there.
func (m *model) scan(fsys mappedfile.FS, from, to int64) (records []*record) {
	for size := m.shape.SegmentSize; from < to; from += size - from%size {
		start := from - from%size
		name := "commitlog/" + mappedfile.SegmentName(start)
		b := readPrefix(fsys, name, to-start) // the store may write behind that
		if b == nil {
			b = m.removed[start].bytes
		}
		s := commitlog.NewBytesScanner(name, start, b)
		for s.SeekTo(from); s.Next() && s.Offset() < to; {
			if r := s.Record().Clone(); !replacesDamage(&r) {
				records = append(records, &r)
			}
		}
		if s.Offset() < to && s.Ending() != commitlog.EndBlank {
			fail("the log has a hole at %d, before its end at %d: %v", s.Offset(), to, s.Err())
		}
	}
	return records
}

// replacesDamage reports whether a repair has written a record. In a short gap its topic is cut.
func replacesDamage(r *record) bool {
	return r.SysFlag == message.FlagRollback && strings.HasPrefix(derive.LostTopic, string(r.Topic))
}

// observe checks how the log of a running store has changed.
func (m *model) observe(fsys mappedfile.FS, now holdings, end int64) {
	records := m.scan(fsys, m.end, end)
	m.partial = false
	for i, r := range records {
		if batchlog.IsHead(r) && !m.acceptBatch(records[i:]) {
			end, m.partial = r.PhysicalOffset, true
			break
		}
		m.accept(r)
		m.log = append(m.log, r)
		m.keyed.add(r)
	}
	m.end, m.keptEnd = max(m.end, end), max(m.keptEnd, end)
	m.checkShown()
	m.hold(now)
}

// segmentAt returns the removed segment that had a physical offset.
func (m *model) segmentAt(at int64) removedSegment { return m.removed[at-at%m.shape.SegmentSize] }

// recovered checks the log that an opening has found.
func (m *model) recovered(fsys mappedfile.FS, report *recovery.Report, found shelf) {
	start, end := report.LogStart, report.LogEnd
	if last := m.lastEndUpTo(m.keptEnd); end < last {
		fail("acknowledged messages are lost: the log ends at %d, but had to reach %d; %v", end, last, report.Warnings)
	}
	m.cut(end)
	m.observe(fsys, holdings{start, found}, end)
	if m.partial {
		fail("opening has kept the unfinished batch at %d", m.end)
	}
	m.pending, m.asked, m.drops.undelete = nil, nil, false
	for _, c := range m.crews {
		c.asked = nil
	}
	m.keyed.startAt(start)
	m.acks, m.onDamage = map[int64]ack{}, recovery.Refuse
	m.synced(end)
	m.checkFinished(0)
	if got, want := m.scan(fsys, start, end), m.live(); !slices.EqualFunc(got, want, sameRecord) {
		fail("opening has changed the log: it has %v, and had %v", numbers(got), numbers(want))
	}
}

// lastEndUpTo returns the end of the last message that ends at or before an offset. A blank may follow it.
func (m *model) lastEndUpTo(offset int64) (end int64) {
	for _, r := range m.log {
		if endOf(r) <= offset {
			end = endOf(r)
		}
	}
	for at := range m.acks {
		if at < offset {
			end = max(end, at+1)
		}
	}
	return end
}

// cut forgets the records from an offset on.
func (m *model) cut(end int64) {
	m.ends.trailerGap = m.ends.trailerGap || m.hasLost(func(r *record) bool { return r.PhysicalOffset >= end && batchlog.IsTrailer(r) })
	m.cutBatches(end)
	m.ends.cut(end)
	m.offsets.cut(end)
	m.forgetJobs(end)
	m.keyed.cut(end)
	m.drops = m.drops.before(end)
	m.removals, m.values = entriesBefore(m.removals, end), entriesBefore(m.values, end)
	m.log = slices.DeleteFunc(m.log, func(r *record) bool { return r.PhysicalOffset >= end })
	m.end, m.keptEnd, m.durableEnd = min(m.end, end), min(m.keptEnd, end), min(m.durableEnd, end)
}

// live returns the records that the log still has.
func (m *model) live() []*record {
	i, _ := slices.BinarySearchFunc(m.log, m.start, func(r *record, at int64) int { return int(r.PhysicalOffset - at) })
	return m.log[i:]
}

func sameRecord(a, b *record) bool {
	return a.PhysicalOffset == b.PhysicalOffset && bytes.Equal(a.AppendTo(nil), b.AppendTo(nil))
}

func numbers(records []*record) (list []string) {
	for _, r := range records {
		list = append(list, "#"+strconv.Itoa(int(r.Flag))+"@"+strconv.FormatInt(r.PhysicalOffset, 10))
	}
	return list
}

// print lists the records of the log.
func (m *model) print(to io.Writer) {
	for _, r := range m.log {
		fmt.Fprintf(to, "%8d #%d %.30s/%d offset %d %q\n", r.PhysicalOffset, r.Flag, r.Topic, r.QueueID, r.QueueOffset, entriesOf(r))
		if batchlog.IsTrailer(r) {
			fmt.Fprintf(to, "         offsets %v\n", must(batchlog.DecodeTrailer(r.Body)).Offsets)
		} else if string(r.Topic) == names.JobsTopic {
			k, marks, _ := popstate.DecodeMarks(r.Body)
			fmt.Fprintf(to, "         marks of %v: %+v\n", k, marks)
		}
	}
}

// storeProperties are those that the store may add, change or remove.
var storeProperties = []string{
	message.PropertyDelay, message.PropertyRealTopic, message.PropertyRealQueueID, message.PropertyCRC32, message.PropertyTransactionID,
	message.PropertyTransactionCheckTimes, message.PropertyPreparedQueueOffset, message.PropertyMultiQueueOffset, reserved.JobID,
	reserved.JobName,
}

// sentAs returns the message of which r is an undamaged copy.
func (m *model) sentAs(r *record) *sent {
	s := m.sent[r.Flag]
	if s == nil || s.refused {
		fail("the record at %d with the number %d was never accepted", r.PhysicalOffset, r.Flag)
	}
	got, want := message.Properties(r.Properties).Map(), s.Properties.Map()
	for _, name := range storeProperties {
		delete(got, name)
		delete(want, name)
	}
	if s.kind == timed || s.kind == recall || s.naming != nil {
		maps.DeleteFunc(got, func(name, _ string) bool {
			return want[name] == "" && (name == message.PropertyUniqueKey || strings.HasPrefix(name, "TIMER_"))
		})
	}
	if !maps.Equal(got, want) || !bytes.Equal(r.Body, s.Body) && r.SysFlag.Transaction() != message.FlagRollback {
		fail("the record at %d differs from the message %v", r.PhysicalOffset, s)
	}
	for name, value := range s.headers {
		if got, ok := message.Properties(r.Properties).Header(name); !ok || string(got) != value {
			fail("the header %q of %v is %q, want %q", name, s, got, value)
		}
	}
	return s
}

// offsetInResult returns the QueueOffset that the put of a record must return. That of a waiting message names no other job.
func (m *model) offsetInResult(r *record) int64 {
	switch s := m.sent[r.Flag]; {
	case s == nil || s.ofBroker:
	case isTimer(r):
		return jobid.TimedOffset(r.QueueOffset)
	case string(r.Topic) == names.ScheduleTopic:
		return jobid.NoOffset
	}
	return r.QueueOffset
}

// accept checks that there is a reason for a new record.
func (m *model) accept(r *record) {
	if a, ok := m.acks[r.PhysicalOffset]; ok && a != (ack{r.Flag, m.offsetInResult(r)}) {
		fail("%+v was acknowledged at %d, but #%d is there with the queue offset %d", a, r.PhysicalOffset, r.Flag, r.QueueOffset)
	}
	delete(m.acks, r.PhysicalOffset)
	m.checkQueueOffset(r)
	for _, claim := range claimsOf(r) {
		m.checkQueueOffset(claim)
	}
	if string(r.Topic) == names.OpTopic {
		return // checkFinished judges what it ends
	}
	if string(r.Topic) == names.BatchTopic && m.batchOf(r) != nil {
		return
	}
	if catalog.Is(r) && m.batchOf(r) != nil {
		m.acceptEntries(r, m.batchOf(r))
		return
	}
	if isJobRecord(r) && m.batchOf(r) != nil {
		if isJobCopy(r) {
			m.acceptJobCopy(r)
		}
		return
	}
	if r.Flag == 0 && m.inPass(r) { // the done list, or the recall of a cancelled timer
		if isDoneList(r) {
			m.acceptDone(r)
		}
		return
	}
	s := m.sentAs(r)
	if s.naming != nil && !m.inPass(r) {
		m.acceptPut(r, s)
	}
	if s.kind == timed || s.kind == recall {
		m.acceptTimed(r, s)
		return
	}
	if s.batch != nil && (s.kind == plain || waits(r)) && m.batchOf(r) != s.batch {
		fail("%v is stored without its batch", s)
	}
	if waits(r) || string(r.Topic) == names.GiveUpTopic {
		if s.kind == plain || s.kind == delayed != (string(r.Topic) == names.ScheduleTopic) {
			fail("%v waits in %s", s, r.Topic)
		}
		return
	}
	earlier := slices.DeleteFunc(slices.Clone(m.log), func(e *record) bool { return e.Flag != r.Flag || isJobCopy(e) })
	repeats := slices.ContainsFunc(earlier, func(e *record) bool { return !waits(e) && string(e.Topic) != names.GiveUpTopic })
	switch {
	case queueOf(r) != queue{s.Topic, s.QueueID}:
		fail("%v arrived in %v", s, queueOf(r))
	case s.kind == delayed && len(earlier) > 0 && waits(earlier[0]) && m.hides(earlier[0]):
		fail("%v arrived after the deletion of its topic", s)
	case repeats:
		fail("%v arrived twice", s)
	case s.excused:
	case s.kind == prepared && (!s.ended || commits(r.Flag) != (r.SysFlag.Transaction() == message.FlagCommit)):
		fail("%v got an end that its producer did not ask for", s)
	case s.kind == delayed && (len(earlier) == 0 || early(earlier[0], r, s.level)):
		fail("%v arrived before its time", s)
	}
}

// waits reports whether a record holds a message that consumers do not see yet.
func waits(r *record) bool {
	return isTimer(r) || string(r.Topic) == names.ScheduleTopic || string(r.Topic) == names.HalfTopic || r.SysFlag.Transaction() == message.FlagPrepared
}

// early reports whether a delivery came too soon. After the clock has gone back, a message is due at once.
func early(waiting, delivered *record, level int) bool {
	waited := delivered.StoreTimestamp - waiting.StoreTimestamp
	return waited >= 0 && waited < shortestDelays[level-1].Milliseconds()
}

// nextOffset returns the offset after the last message of a queue.
func (m *model) nextOffset(q queue) int64 {
	for _, r := range slices.Backward(m.log) {
		if r.SysFlag.Queued() && queueOf(r) == q && !m.ends.forgotten[r] {
			return r.QueueOffset + 1
		}
	}
	return 0
}

// openTransactions returns the newest record of each transaction that has not ended, in the order of the log.
func (m *model) openTransactions() (open []*record) {
	halves := map[string]int32{}
	for _, r := range m.log {
		number, topic := r.Flag, string(r.Topic)
		switch {
		case topic == names.OpTopic:
			number = halves[string(r.Body)]
		case topic == names.HalfTopic:
			halves[strconv.FormatInt(r.QueueOffset, 10)] = number
		case topic == names.GiveUpTopic && namesTransaction(r):
		case topic == names.GiveUpTopic && len(open) > 0 && open[0].Flag == number && open[0].PhysicalOffset == r.PreparedTransactionOffset:
		case r.SysFlag.Transaction() == 0:
			continue
		}
		open = slices.DeleteFunc(open, func(e *record) bool { return e.Flag == number })
		if waits(r) {
			open = append(open, r)
		}
	}
	return slices.DeleteFunc(open, func(r *record) bool { return !m.has(r) })
}

// namesTransaction reports whether the properties of a record link it to its half message.
func namesTransaction(r *record) bool {
	return message.Lookup(r.Properties, message.PropertyUniqueKey) != nil || message.Lookup(r.Properties, message.PropertyPreparedQueueOffset) != nil
}

// checkFinished checks that nothing is pending for the messages whose newest waiting record is gone, or lies before an offset.
func (m *model) checkFinished(before int64) {
	m.checkTimersKept(before)
	pending, halves := map[int32]*record{}, map[string]int32{}
	for _, r := range m.log {
		switch topic := string(r.Topic); {
		case topic == names.OpTopic:
			if number := halves[string(r.Body)]; !commits(number) && m.sent[number] != nil && m.sent[number].ended {
				delete(pending, number)
			}
		case !waits(r) || isTimer(r):
			delete(pending, r.Flag)
		case topic == names.HalfTopic:
			halves[strconv.FormatInt(r.QueueOffset, 10)] = r.Flag
			if _, stillPending := pending[r.Flag]; stillPending || !m.wasFinished(r) {
				pending[r.Flag] = r
			}
		default:
			pending[r.Flag] = r
		}
	}
	for _, number := range slices.Sorted(maps.Keys(pending)) {
		if r := pending[number]; (r.PhysicalOffset < before || !m.has(r)) && !m.sent[number].excused && !m.hides(r) {
			fail("a message that was pending is lost: %v waited at %d in %s", m.sent[number], r.PhysicalOffset, r.Topic)
		}
	}
}

// wasFinished reports whether the message of a half record has arrived somewhere.
func (m *model) wasFinished(half *record) bool {
	return slices.ContainsFunc(m.log, func(r *record) bool { return r.Flag == half.Flag && !waits(r) && !isJobCopy(r) })
}
