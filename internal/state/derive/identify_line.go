package derive

import (
	"bytes"
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// The lines of RocketMQ, by the names of their dialects. They sort by age.
const line31, line49, line53 = "3.1", "4.9", "5.3"

// StateTableEngine is the name of the state table's engine in the store's marker.
const StateTableEngine = "stateTable"

// sign is a line with the evidence for it. The zero value is no evidence.
type sign struct{ line, why string }

// raise replaces the sign with that of a later line.
func (s *sign) raise(other sign) {
	if other.line > s.line {
		*s = other
	}
}

// evidence is what the files of a store show about their writer.
type evidence struct {
	files   sign // files that prove 5.x, whatever the marker says
	broker  sign // files that only a real broker of that line writes; a conversion may have copied them
	records sign // what no broker of 3.1 stores
	client  sign // UNIQ_KEY, which the clients of 4.x also send to 3.1
	region  sign // what 5.x adds to every message; a copy of that message has it too

	table       bool   // there is a folder of transaction files
	prepared    string // describes a prepared record, which needs a state table
	halves      bool   // there are half messages
	signedHash  bool   // only 3.1 writes a negative hash
	sharedSlots bool   // an index counts fewer slots than keys, which 3.1 never does
	since55     bool   // 5.5 or later has written the store
	misspelt    bool   // a table has the field timestatmp

	// Records of a producer's own host whose properties end as 3.1 and 5.x write them, and the other records with properties.
	ended, others int

	proven string // another line that the caller may ask for
	engine bool   // the store has a state table
}

// findLine determines the line and the transaction engine. With a marker it seeks only what outranks the marker.
func (id *Identity) findLine(fsys mappedfile.FS, top map[string]bool) error {
	e := &id.seen
	if err := e.addFiles(fsys, id, top); err != nil {
		return err
	}
	marker, err := ownfile.LoadMarker(fsys)
	hasMarker := err == nil // loading the marker again reports an error
	marked55 := hasMarker && marker.Since55
	e.since55 = top[layout.MessageDatabase] || marked55
	filesProveNothing := !e.table && e.files.line == ""
	needsGuess := !hasMarker && e.broker.line != line53
	if filesProveNothing || needsGuess {
		if err := e.sampleLog(fsys); err != nil {
			return err
		}
	}
	if !hasMarker && e.needsWholeLog(top[QueueDir]) {
		if err := e.searchLog(fsys); err != nil {
			return err
		}
	}
	found := e.proof()
	id.Certain = found.line != ""
	if !hasMarker {
		hadStateTable := e.table || e.prepared != ""
		e.engine = hadStateTable && !e.takenOver()
		if likely := e.likely(); likely.line != found.line {
			e.proven, found = found.line, likely
			id.Certain = id.Certain || e.engine
		}
	}
	id.Line, id.Why = cmp.Or(found.line, line49), cmp.Or(found.why, "nothing tells otherwise")
	return nil
}

// takenOver reports whether a broker of 4.x or later has run, which leaves the transactions of 3.1 alone.
func (e *evidence) takenOver() bool { return e.halves || e.broker.line != "" }

// proof returns the line by the evidence that outranks a marker, the strongest first.
func (e *evidence) proof() sign {
	var table, hash sign
	if e.table {
		table = sign{line31, "there is a folder transaction"}
	}
	if e.signedHash {
		hash = sign{line31, "the index holds a negative key hash"}
	}
	return cmp.Or(table, e.files, e.records, e.client, hash)
}

// likely returns the line of a store without a marker, by all the evidence.
func (e *evidence) likely() sign {
	latest := e.files
	for _, s := range []sign{e.records, e.broker, e.region} {
		latest.raise(s)
	}
	switch {
	case latest.line != "":
		return latest
	case e.halves:
		return cmp.Or(e.client, sign{line49, "there are half messages"})
	case e.prepared != "" && !e.table:
		return sign{line31, e.prepared}
	case e.proof().line != "" || e.sharedSlots:
		return e.proof()
	case e.misspelt:
		return sign{line31, layout.Topics + " has the field timestatmp"}
	case e.ended > 0 && e.others == 0:
		return sign{line31, "the records lack UNIQ_KEY, and their properties end as 3.1 writes them"}
	}
	return sign{}
}

// needsWholeLog reports whether a prepared record outside the sample could change the result. A store that still has its
// queues is spared the search if it cannot be of 3.1; recovery warns of the prepared records that it meets there.
func (e *evidence) needsWholeLog(hasQueues bool) bool {
	if e.table || e.takenOver() {
		return false
	}
	if !hasQueues { // they would show half messages
		return true
	}
	shows31 := e.prepared != "" || e.signedHash
	showsLater := e.files.line != "" || e.records.line != "" || e.sharedSlots
	return !shows31 && !showsLater
}

// addFiles examines the names of the files, the checkpoint and the topics.
func (e *evidence) addFiles(fsys mappedfile.FS, id *Identity, top map[string]bool) error {
	e.table = top[TransactionDir]
	halves, _ := fsys.ReadDir(path.Join(QueueDir, names.HalfTopic)) // opening the queues reports an error
	e.halves = len(halves) > 0
	settings, _ := fsys.ReadDir(ConfigDir) // so does loading the settings
	all := slices.Sorted(maps.Keys(top))
	for _, entry := range settings {
		all = append(all, path.Join(ConfigDir, entry.Name()))
	}
	for _, name := range all {
		if f := layout.Of(name); f.Owner == layout.RocketMQ {
			e.broker.raise(sign{f.Since, "there is " + name})
		}
	}
	const offsetsStart, offsetsEnd = 24, 40 // the checkpoint fields that 5.x added
	checkpoint, err := safefile.ReadPrefix(fsys, CheckpointFile, offsetsEnd)
	topics, topicsErr := safefile.ReadPrefix(fsys, layout.Topics, 1<<20)
	has := func(text string) bool { return bytes.Contains(topics, []byte(text)) }
	e.misspelt = has(`"timestatmp"`)
	switch {
	case top[layout.TimerWheel] && isRocketMQsWheel(fsys):
		e.files = sign{line53, "there is " + layout.TimerWheel}
	case top[layout.AbortBackup]:
		e.files = sign{line53, "there is " + layout.AbortBackup}
	case id.BatchQueues:
		e.files = sign{line53, "there is " + BatchQueueDir}
	case id.RocksDB || id.RocksDBConfig != "":
		e.files = sign{line53, "the store uses RocksDB"}
	case len(checkpoint) == offsetsEnd && !mappedfile.AllZero(checkpoint[offsetsStart:]):
		e.files = sign{line53, "the checkpoint holds a confirm offset"}
	case has(`"attributes"`) && has(`"stateVersion"`): // this module's broker also writes attributes in a 4.9 store
		e.files = sign{line53, "a topic in " + layout.Topics + " has attributes"}
	case !e.table:
		return cmp.Or(err, topicsErr)
	}
	return nil
}

// isRocketMQsWheel reports whether RocketMQ wrote the timer's files. This module writes them in every dialect.
func isRocketMQsWheel(fsys mappedfile.FS) bool {
	if c, err := timerlog.ReadCheckpoint(fsys); err == nil {
		return !c.Own && !c.Carried
	}
	marker, _ := safefile.ReadPrefix(fsys, layout.Marker, 1) // loading the marker reports an error
	return len(marker) == 0
}

// Weigh reconciles Line with the dialect in the store's marker; stateTable is true if the marker names that engine. The
// marker wins in three cases: the files prove nothing; they suggest 4.9, whose records 5.3 also writes; or they
// suggest 3.1 only through an empty folder, a state table that the store chose, or one that a later broker has left behind.
func (id *Identity) Weigh(saved string, stateTable bool) {
	if saved == "" {
		return
	}
	emptyFolder := id.StateTable.Bytes == 0 && id.Redo.Bytes == 0
	tableProvesNothing := stateTable || emptyFolder || id.seen.takenOver()
	onlyLooks31 := id.Line == line31 && tableProvesNothing
	onlyLooks49 := id.Line == line49 && saved == line53
	if !id.Certain || onlyLooks31 || onlyLooks49 {
		id.Line, id.Why, id.Certain = saved, "the note config/rocketstore.json says so", true
	}
}

// DialectOf returns the dialect of a line for a store. A store of 5.5 keeps what that release has added to 5.3.
func DialectOf(id *Identity, line string) (*dialect.Dialect, error) {
	d, err := dialect.Parse(line)
	if line == line53 && id.seen.since55 {
		d.IndexesTags, d.KeepsDispatched = true, true
	}
	return d, err
}

// InCheckpoint returns the checkpoint's field for the physical offset up to which the queues are durable.
func InCheckpoint(d *dialect.Dialect, dispatched int64) int64 {
	if d.KeepsDispatched {
		return dispatched
	}
	return 0
}

// ShownEngine reports whether a store keeps its transactions in a state table, apart from what its dialect demands. known is
// false if the store leaves the choice open.
func ShownEngine(id *Identity, marker *ownfile.Marker) (stateTable, known bool) {
	if marker.TransactionEngine != "" {
		return marker.TransactionEngine == StateTableEngine, true
	}
	return id.seen.engine, id.seen.engine || id.seen.halves
}
