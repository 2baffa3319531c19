package layout

import "strings"

// MaxSettings is the limit, in bytes, of most files that are read whole.
const MaxSettings = 256 << 20

// The lines of RocketMQ after 3.1, by the names of their dialects.
const v4, v5 = "4.9", "5.3"

const wheelSnapshots = TimerWheel + ".[0-9]*"

// IsWheel reports whether a file is the timer wheel or a snapshot of it.
func IsWheel(name string) bool { return name == TimerWheel || row(name).Name == wheelSnapshots }

// IsKept reports whether a path is a kept file, their list, or the next content of that.
func IsKept(name string) bool {
	return strings.HasPrefix(name, KeptPrefix) && row(name).Known() || strings.TrimSuffix(name, Partial) == KeptList
}

// table lists the files. A folder stands for everything in it, unless it is Listed.
var table = []File{
	{Name: CommitLog, Owner: Both, Traits: Folder | AppendOnly | Offsets | Unsent},
	{Name: KeptPrefix + "[0-9]*", Owner: Ours, Traits: Offsets, What: "kept records"},
	{Name: KeptList, Owner: Ours, Traits: Offsets, Limit: 1 << 30, What: "list of the kept records"},
	{Name: KeptList + Partial, Owner: Ours, Traits: Transient},
	{Name: Queues, Owner: Both, Traits: Folder | AppendOnly | Offsets | Units | Unsent},
	{Name: Extensions, Since: v4, Traits: Folder | AppendOnly | Unsent},
	{Name: BatchQueues, Since: v5, Traits: Folder | AppendOnly | Offsets | Units | Unsent},
	{Name: Index, Owner: Both, Traits: Folder | Offsets | Unsent},
	{Name: Transactions, Owner: Both, Traits: Folder | Offsets | Unsent},
	{Name: StateTable, Owner: Both, Traits: Folder | Offsets},
	{Name: RedoLog, Owner: Both, Traits: Folder | AppendOnly | Offsets | Units},
	{Name: Checkpoint, Owner: Both, Traits: Unsent},
	{Name: Abort, Owner: Both, Traits: Unsent},
	{Name: AbortBackup, Since: v5, Traits: Unsent},
	{Name: Lock, Owner: Both, Since: v4, Traits: Transient},

	{Name: TimerWheel, Owner: Both, Since: v5, Traits: Unsent, What: "timer wheel"},
	{Name: TimerWheel + Partial, Owner: Ours, Traits: Transient},
	{Name: wheelSnapshots, Since: v5, Traits: Cache, What: "snapshot of the timer wheel"},
	{Name: TimerLog, Owner: Both, Since: v5, Traits: Folder | Offsets | Unsent, What: "timer log"},
	{Name: TimerLog + ".[0-9]*" + Partial, Owner: Ours, Traits: Transient},

	{Name: Compaction, Owner: Both, Since: v5, Traits: Folder | Listed | Archive, What: "compacted topics"},
	{Name: CompactionLogs, Owner: Both, Since: v5, Traits: Folder | Rounds},
	{Name: CompactionUnits, Owner: Both, Since: v5, Traits: Folder | Rounds},
	{Name: CompactionPositions, Owner: Both, Since: v5, Traits: Rounds, Limit: MaxSettings},
	{Name: CompactionOwn, Owner: Ours, Traits: Folder | Rounds},
	{Name: TieredIndex, Owner: Both, Since: v5, Traits: Folder | Archive, What: "index of tiered storage"},

	{Name: DLedgerPrefix + "*", Since: v4, Traits: Folder | Offsets | Unsent},
	{Name: QueueDatabase, Since: v5, Traits: Folder | Offsets | Unsent},
	{Name: PopDatabase, Since: v5, Traits: Folder},
	{Name: MessageDatabase, Since: v5, Traits: Folder | Offsets},
	{Name: "epochFileCheckpoint", Since: v5, Traits: Member | Offsets, What: "epochs of controller mode"},
	{Name: "epochFileCheckpoint" + Backup, Since: v5, Traits: Member | Offsets, What: "epochs of controller mode"},
	{Name: "brokerIdentity", Since: v5, Traits: Member, What: "identity of controller mode"},

	{Name: Config, Owner: Both, Traits: Folder | Listed},
	{Name: Topics, Owner: Both, Traits: Outlives, Limit: MaxSettings},
	{Name: Groups, Owner: Both, Limit: MaxSettings},
	{Name: ConsumerOffsets, Owner: Both, Traits: Outlives, Limit: MaxSettings},
	{Name: LMQOffsets, Owner: Both, Since: v4, Traits: Outlives, Limit: MaxSettings},
	{Name: DelayOffsets, Owner: Both, Limit: MaxSettings},
	{Name: RequestModes, Owner: Both, Since: v5, Limit: MaxSettings},
	{Name: OrderInfo, Owner: Both, Since: v5, Limit: MaxSettings},
	{Name: ConsumerFilters, Since: v4, Limit: MaxSettings},
	{Name: QueueMappings, Since: v5, Limit: MaxSettings},
	{Name: TieredMetadata, Owner: Both, Since: v5, Traits: Outlives | Archive, Limit: MaxSettings, What: "metadata of tiered storage"},
	{Name: TimerCheckpoint, Owner: Both, Since: v5, Traits: Restless, What: "checkpoint of the timer wheel"},
	{Name: Config + "/timermetrics", Since: v5, Traits: Cache, What: "counters of the timer wheel"},
	{Name: Config + "/transactionMetrics", Since: v5, Traits: Cache},
	{Name: TopicsDatabase, Since: v5, Traits: Folder},
	{Name: GroupsDatabase, Since: v5, Traits: Folder},
	{Name: OffsetsDatabase, Since: v5, Traits: Folder},
	{Name: SettingsDatabase, Since: v5, Traits: Folder},
	{Name: SingleDatabase, Since: v5, Traits: Folder},
	{Name: UsersDatabase, Since: v5, Traits: Folder},
	{Name: RulesDatabase, Since: v5, Traits: Folder},

	{Name: Reserve, Owner: Ours, Traits: Transient},
	{Name: Marker, Owner: Ours, Traits: Offsets, Limit: 1 << 20},
	{Name: Ends, Owner: Ours, Traits: Outlives, Limit: MaxSettings},
	{Name: Creators, Owner: Ours, Limit: MaxSettings},
	{Name: QueueLocks, Owner: Ours, Traits: Unsent, Limit: MaxSettings},
	{Name: Catalog, Owner: Ours, Traits: Outlives | Offsets, Limit: 1 << 30, What: "values and deleted topics from expired segments"},
	{Name: CatalogCache, Owner: Ours, Traits: Cache | Offsets, Limit: 1 << 30, What: "cache of the trims, deleted topics and values"},
	{Name: TimerCache, Owner: Ours, Traits: Cache | Offsets, What: "cache of the waiting timers"},
	{Name: TimerSource, Owner: Ours},
	{Name: Beginnings, Owner: Ours, Traits: Archive, Limit: MaxSettings},
	{Name: Losses, Owner: Ours, Limit: MaxSettings},
	{Name: Missed, Owner: Ours, Traits: Outlives, Limit: MaxSettings},
	{Name: Restored, Owner: Ours, Traits: Offsets, Limit: MaxSettings},
	{Name: PartialCopy, Owner: Ours, Limit: MaxSettings},
	{Name: TieredFloors, Owner: Ours, Traits: Outlives, Limit: MaxSettings},
	{Name: DeletedTopics, Owner: Ours, Traits: Offsets, Limit: MaxSettings},
	{Name: Skipped, Owner: Ours, Limit: 1 << 10},
	{Name: Moved, Owner: Ours, Traits: Offsets},
	{Name: AccessRules, Owner: Ours, Limit: 16 << 20, What: "accounts and rights from ACL 2.0"},
	{Name: Begun, Owner: Ours, Traits: Transient},
	{Name: Backups, Owner: Ours, Traits: Transient, Limit: 1 << 20},
	{Name: Identity, Owner: Ours, Traits: Transient, Limit: 1 << 20},
	{Name: EraseJournal, Owner: Ours, Limit: 1 << 30},

	{Name: LostAndFound, Owner: Ours, Traits: Folder | Unsent},
	{Name: OwnLostAndFound, Owner: Ours, Traits: Folder | Unsent},
	{Name: Import, Owner: Ours, Traits: Folder | Unsent},
	{Name: Import + ".done", Owner: Ours, Traits: Folder | Transient},
	{Name: Restore, Owner: Ours, Traits: Unsent},
	{Name: AsidePrefix + "*", Owner: Ours, Traits: Transient},

	{Name: Raft, Owner: Ours, Traits: Folder | Listed | Member},
	{Name: MemberIdentity, Owner: Ours, Traits: Member, Limit: 1 << 20},
	{Name: Raft + "/*.wal", Owner: Ours, Traits: Member},
	{Name: Raft + "/wal-meta.db", Owner: Ours, Traits: Member},
	{Name: Raft + "/snapshots", Owner: Ours, Traits: Folder | Member},
	{Name: Witness, Owner: Ours, Traits: Member},
	{Name: RulesVersion, Owner: Ours, Traits: Member},
	{Name: Protected, Owner: Ours, Traits: Member},
	{Name: Scrub, Owner: Ours, Traits: Member},
	{Name: Probe, Owner: Ours, Traits: Member},
	{Name: CatalogWanted, Owner: Ours, Traits: Member},
	{Name: CompactionWanted, Owner: Ours, Traits: Member},
	{Name: CompactionFiles, Owner: Ours, Traits: Member, Limit: MaxSettings},
	{Name: CompactedTopics, Owner: Ours, Traits: Member},
}
