package recovery

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/redolog"
)

// Decision describes what recovery will do.
type Decision struct {
	Report
	Refused *RefusedError // not nil: opening for writing is refused

	replayFrom    int64
	lastTime      int64
	queues        []queuePlan
	indexFrom     int64        // records from here on go into the index
	indexKeep     int          // number of oldest index files that stay
	indexProof    *index.Proof // where the last kept file is cut; nil leaves it whole
	redoCut       int64        // units of the redo log from this index on are cut
	redoLacks     bool         // the replay adds units to it
	rebuildStates bool         // the state table is rebuilt
	early         bool         // the replay covers records that the checkpoint calls durable
	dropDerived   bool
	folderless    map[string]bool              // topics without a folder of their own, or nil; see claimFolders
	addedUnits    []Change                     // queues that the replay adds to
	recreated     map[names.Queue]int64        // physical offsets at which the queues of recreated topics begin
	deleted       deletedTopics                // see plan_queues_deleted.go
	lacking       map[*consumequeue.Queue]Lost // messages of which only the units are left, see findUnitsPastEnd
	readable      int64                        // offset after the last readable record, even past damage
	lastReadable  int64                        // physical offset of that record
	lostOwn       []Lost                       // see omitBatchRecords
	lacksUnits    int64                        // physical offset of the first record that a queue may lack
	redoUnits     []redolog.Unit               // that the replay adds; only Plan collects them
	lastHead      int64                        // physical offset of the last batch head that the walk saw, even past damage, or -1
	batch         *unfinishedBatch             // ends the log and is cut, or nil
	keep          pastEnd                      // the cut bytes that go to lost+found
	keepIfRoom    bool                         // a full disk opens without that copy
	mayBeSound    bool                         // but not if only their store times speak against the cut records
	damaged       []damagedRange               // skipped damage
	mayLoseJobs   bool                         // it may have held records about jobs
	cutPlan       *cut.Plan                    // nil unless the saved progress may rest on records that go
	staleCatalog  bool                         // the cache of the catalog does
	cutsArchives  bool                         // the compaction logs are cut too
	caches        []*segmentCache              // digests for the replay
}

// queuePlan describes how one queue is changed before the replay.
type queuePlan struct {
	queue     *consumequeue.Queue
	end       int64   // units from here on are cut, or missing
	cut       bool    // the queue is truncated at end
	rebuild   bool    // files are missing, so the cut takes good units too; see planRebuild
	walkedEnd int64   // after the last unit that the replay writes or confirms
	formerEnd int64   // where a rebuilt queue continues, if the log does not show that; otherwise 0
	dangling  []int64 // units that become fillers because the log has no record for them
}

// skippedRanges returns the ranges of the log whose damage is skipped.
func (d *Decision) skippedRanges() (ranges []Gap) {
	for _, h := range d.damaged {
		ranges = append(ranges, Gap{h.from, h.to})
	}
	return ranges
}
