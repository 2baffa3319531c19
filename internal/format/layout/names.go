package layout

// The folders at the top of a store.
const (
	CommitLog       = "commitlog"
	Queues          = "consumequeue"
	Extensions      = "consumequeue_ext"
	QueueDatabase   = "consumequeue_rocksdb"
	BatchQueues     = "batchconsumequeue"
	Index           = "index"
	Transactions    = "transaction"
	TimerLog        = "timerlog"
	Compaction      = "compaction"
	TieredIndex     = "tiered_index_file"
	PopDatabase     = "kvStore"
	MessageDatabase = "rocksdbstore"
	Config          = "config"
	Raft            = "raft"
	LostAndFound    = "lost+found"
	OwnLostAndFound = LostAndFound + ".rocketstore" // used instead of a LostAndFound that belongs to root
	Import          = "import.partial"              // holds an unfinished import
)

// The files at the top of a store, and the starts of names there.
const (
	Checkpoint    = "checkpoint"
	Abort         = "abort"
	AbortBackup   = Abort + Backup
	Lock          = "lock"
	Reserve       = "rocketstore.reserve"
	Restore       = "restore.partial"
	TimerWheel    = "timerwheel"
	DLedgerPrefix = "dledger-"
	// AsidePrefix starts the name of a segment that is being created. Such a file may also lie in a top-level folder, or
	// there in a folder of its own name.
	AsidePrefix = "rocketstore.new."
)

// The files in CommitLog that hold live records from before its first segment.
const (
	KeptPrefix = CommitLog + "/kept-" // a number follows
	KeptList   = CommitLog + "/kept.list"
)

// The endings that the siblings of a small file have.
const (
	Backup     = ".bak"         // the previous content
	Partial    = ".tmp"         // the next content, while it is written
	Damaged    = ".damaged"     // content that a member has replaced by that of a peer
	Unreadable = ".unreadable-" // content that a save has replaced; a checksum follows
)

// The parts of Transactions and of Compaction.
const (
	StateTable = Transactions + "/statetable"
	RedoLog    = Transactions + "/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0"

	CompactionLogs      = Compaction + "/compactionLog"
	CompactionUnits     = Compaction + "/compactionCq"
	CompactionPositions = Compaction + "/position-checkpoint"
	CompactionOwn       = Compaction + "/rocketstore"
)

// RocketMQ's files and databases in Config.
const (
	Topics          = Config + "/topics.json"
	Groups          = Config + "/subscriptionGroup.json"
	ConsumerOffsets = Config + "/consumerOffset.json"
	LMQOffsets      = Config + "/lmqConsumerOffset.json"
	DelayOffsets    = Config + "/delayOffset.json"
	RequestModes    = Config + "/messageRequestMode.json"
	OrderInfo       = Config + "/consumerOrderInfo.json"
	ConsumerFilters = Config + "/consumerFilter.json"
	QueueMappings   = Config + "/topicQueueMapping.json"
	TieredMetadata  = Config + "/tieredStoreMetadata.json"
	TimerCheckpoint = Config + "/timercheck"

	TopicsDatabase   = Config + "/topics"
	GroupsDatabase   = Config + "/subscriptionGroups"
	OffsetsDatabase  = Config + "/consumerOffsets"
	SettingsDatabase = Config + "/rdb"
	SingleDatabase   = Config + "/metadata"
	UsersDatabase    = Config + "/users"
	RulesDatabase    = Config + "/acls"
)

// Our own files in Config.
const (
	Marker        = Config + "/rocketstore.json"
	Ends          = Config + "/rocketstoreQueues.json"
	Creators      = Config + "/rocketstoreCreators.json"
	QueueLocks    = Config + "/rocketstoreLocks.json"
	Catalog       = Config + "/rocketstoreCatalog"
	CatalogCache  = Catalog + ".cache"
	TimerCache    = Config + "/rocketstoreTimers"
	TimerSource   = TimerCheckpoint + ".source" // a rebuild's copy of the checkpoint that it read; it shows a swap whether the timer has run since
	Beginnings    = Config + "/rocketstoreCompacted"
	Losses        = Config + "/rocketstoreLost.txt"
	Missed        = Config + "/rocketstoreMissed.json"
	Restored      = Config + "/rocketstoreRestored.json"
	PartialCopy   = Config + "/rocketstorePartial.txt"
	TieredFloors  = Config + "/rocketstoreTiered.json"
	DeletedTopics = Config + "/rocketstoreDeleted.json"
	Begun         = Config + "/rocketstoreBegun"
	Skipped       = Config + "/rocketstoreSkipped"
	Moved         = Config + "/rocketstoreMoved"
	EraseJournal  = Config + "/rocketstoreErase" // exists while the verb erase has blanked only some copies of its messages
	Backups       = Config + "/rocketstoreBackups.txt"
	Identity      = Config + "/rocketstoreIdentity.json"
	AccessRules   = Config + "/rocketstoreAcl.yml"
)

// The files in Raft that this module writes itself.
const (
	MemberIdentity   = Raft + "/member.json"
	Witness          = Raft + "/witness"
	Protected        = Raft + "/protected"
	RulesVersion     = Raft + "/rules-version.json"
	Scrub            = Raft + "/scrub.json"
	Probe            = Raft + "/probe"
	CatalogWanted    = Raft + "/catalog-wanted"
	CompactionWanted = Raft + "/compaction-wanted"
	CompactionFiles  = Raft + "/compaction-files.json"
	CompactedTopics  = Raft + "/compacted.json"
)
