package rocketstore

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Retention decides which messages a store keeps. Most programs set MaxAge and MaxDisk, and perhaps Topic.
// The zero value deletes only what [Store.Trim] and [Store.DeleteTopic] have removed, and finished copies of jobs and timers.
// A RocketMQ broker keeps 72 hours by default. The rules work in the background. [Store.Expire] deletes on request.
//
// No rule but force takes a job that a group of package workqueue has not finished, unless that group lets its jobs expire.
// At a limit on size, puts fail instead. The directory may then take 1.5 times the limit, while the jobs are retried.
//
// Retention deletes whole segments, oldest first, but never the one that is being written. It first copies what must stay into
// kept files: the messages that no rule takes, and anything [Owed], such as a delayed message that still waits. Those keep their
// ids, queue offsets and keys. So the directory takes at most about twice the live bytes and six segments.
//
// It stops where a copy would free too little, and logs that once if something is owed there. Only ForceRatio overrides this.
type Retention struct {
	// MaxAge is how long a message is kept, by its store time. 0 means no limit. A segment goes once its youngest record has that age.
	// A quiet store begins a new segment once the first record has it, so no message stays much longer than twice MaxAge.
	// A store with a backup, live copies or a broker group trims the old messages of its last segment instead. So does one whose limit
	// on size has no room for another segment. Java: fileReservedTime, 72 h.
	MaxAge time.Duration
	// MaxDisk limits the disk space of the whole directory, in bytes. 0 means no limit. At the limit, the oldest messages go at once.
	// If that is not enough, puts fail with [ErrDiskFull]; what is [Owed] is still delivered.
	// No put is refused while timers, jobs, ids, values, compacted topics and the files of queues take at most a third of it, unless
	// something that cannot be copied holds the oldest segment. [Store.Err] names that.
	//
	// A new store chooses the sizes of its files to fit the limit and its volume, unless the options give them. A segment then has up to
	// a sixteenth of the limit, and a message must fit into one. Open refuses a limit that the sizes cannot meet, and names the smallest.
	MaxDisk int64
	// Topic returns the rules of one topic. It is not asked about compacted topics. Rounds and puts call it, possibly at the same time.
	// It may read [Store.Value], but must not change or close the store, or wait for anyone who does.
	// While it is set, `storectl expire --older-than` needs --all-topics, because a tool cannot know these rules.
	Topic func(topic string) TopicRules

	// KeepUnconsumed keeps a message past every age until every group with an offset in its topic has passed it.
	// MaxBytes, MaxDisk and the ratios still delete it, unless RefuseWhenFull is set. [GroupStatus].Missed counts those messages.
	// Opening for writing records the value in the store, and storectl obeys it.
	KeepUnconsumed bool
	// RefuseWhenFull protects all groups like work queues. MaxBytes, MaxDisk and DiskRatio then keep a message until every group with an offset in
	// its topic has finished it. At MaxBytes or MaxDisk, puts fail with [ErrDiskFull] instead, and [Store.Err] names the groups.
	// A [Batch] that finishes a message of such a group is still stored. Only ForceRatio and ExpireOptions.Force override it.
	// Dead letters stay too, until they are redriven, cancelled or older than MaxAge.
	// It implies KeepUnconsumed, and is recorded in the same way.
	RefuseWhenFull bool

	// NoKeptFiles lets RocketMQ take the directory over at any time, without `storectl convert`. Retention then copies nothing:
	// the oldest live message of any topic, and anything [Owed], holds its segment and all later ones. It is recorded like
	// KeepUnconsumed. Kept files that exist already are read until their messages have gone.
	NoKeptFiles bool

	// RetentionDetails has what few programs need. Set its fields like the others, as in Retention{MaxAge: day, Hours: []int{4}}.
	RetentionDetails
}

// TopicRules are the rules of one topic; see [Retention].Topic. The zero value leaves the topic to the rules of the store.
// The store's limits on size count all topics, and take the oldest messages whatever their topic's age.
type TopicRules = struct {
	// MaxAge replaces the store's MaxAge, and ExpireOptions.OlderThan. It may be shorter or longer, or [Forever].
	MaxAge time.Duration
	// MaxBytes limits the size of the topic's records, over all its queues. The oldest go, and puts never get more than an eighth
	// ahead of that. If a group keeps them, as a work queue does, puts to this topic fail with [ErrDiskFull], and other topics go on.
	// Timed messages and transactions count from their delivery. It has no effect on the topics of retries and dead letters.
	MaxBytes int64
	// DropFinished drops each message in the round after all groups of the topic have finished it. A topic without a group keeps
	// its messages. A work queue counts from its opening, and any other group from its first stored offset in the topic.
	DropFinished bool
}

// Forever is the [TopicRules].MaxAge of a topic whose messages no age takes.
const Forever time.Duration = math.MaxInt64

// RetentionDetails is the part of [Retention] that few programs need: RocketMQ's hours and disk ratios, the pace, and hooks.
type RetentionDetails = struct {
	// MaxBytes limits the total length of the commit log with its kept files, at any hour. 0 means no limit. It acts as soon as a put exceeds
	// it, and slows puts down if they outrun deletion. If you set FilesPerRound or Interval, they come first.
	MaxBytes int64
	// TopicAge is the older form of [TopicRules].MaxAge, for the topics to which Topic gives no age. An age above MaxAge has no effect.
	// It has the same limits as Topic on what it may call.
	TopicAge func(topic string) time.Duration
	// Hours are the hours of the day, 0 to 23, in which MaxAge applies. Default: every hour. What is overdue by a day goes at
	// any hour, and so does all that is due on a full disk. Java: deleteWhen, 4 o'clock.
	Hours []int
	// Location is the time zone of Hours. Default time.Local.
	Location *time.Location
	// IgnoreUploads lets the rules delete messages that RocketMQ has yet to upload to tiered storage. Set it once RocketMQ will
	// not return: it destroys the tiered copy of a queue whose next message is gone.
	IgnoreUploads bool

	// The ratios are the used share of the log's file system, from 0 to 1. A ratio acts only when it is set, and 1 means
	// never. Those that are set must be in ascending order. They have no effect on a file layer that does not know its disk use.

	// Above DiskRatio, MaxAge applies at any hour; without MaxAge any segment is deleted. Java: diskMaxUsedSpaceRatio, 0.75.
	DiskRatio float64
	// Above ForceRatio, segments are deleted whatever their age, even if pending messages cannot be copied. Java: 0.85.
	ForceRatio float64
	// Above RefuseRatio, puts fail with [ErrDiskFull]. Java: 0.90.
	RefuseRatio float64
	// Usage returns how full the log's disk is. Default: mappedfile.FolderUsage. It runs under locks, so it must not call the store.
	Usage func() (mappedfile.Usage, error)

	// Every is the time between two rounds; the first comes a second after Open, or after a minute with live copies or no rule.
	// If a store closes sooner, Close applies the ages. Default 10 s. Java: cleanResourceInterval.
	Every time.Duration
	// FilesPerRound limits the segments that one round deletes. Default 10. Java: deleteFileBatchMax.
	FilesPerRound int
	// Interval is the pause between deleting two segments. Default 100 ms. Java: deleteCommitLogFilesInterval.
	Interval time.Duration
	// KeepQueues keeps the last file of a queue whose records are all deleted. By default such queues are removed once an
	// hour, or when MaxDisk needs the room, and those of deleted topics at once.
	// They continue at their old offset with the next message. A real broker
	// restarts them at 0, as it does after its own cleanup.
	KeepQueues bool
	// OnDelete receives the deleted files and folders after each step, as paths in the store.
	// It runs under retention's lock, so it must not call the store.
	OnDelete func(names []string)
}

// EveryHour returns all hours of the day, which is the default of [Retention].Hours.
func EveryHour() []int {
	hours := make([]int, 24)
	for h := range hours {
		hours[h] = h
	}
	return hours
}

// Retention returns the rules in force.
func (s *Store) Retention() Retention {
	r := Retention(*s.core().Retention().Rules())
	r.Hours = slices.Clone(r.Hours)
	return r
}

// SetRetention replaces all rules of [Options].Retention until the store closes. To change one, begin with [Store.Retention].
// It waits for a deletion in progress, so the old rules delete nothing after it has returned. The first round of the new rules
// starts at once, in the background. It works on a full disk. After an error, the old rules stay.
//
// The store keeps the sizes of its files, and refuses a MaxDisk that they cannot meet. A member of a broker group changes only
// its own rules, and keeps its Usage.
func (s *Store) SetRetention(ctx context.Context, r Retention) error {
	return s.core().SetRetention(ctx, retention.Rules(r))
}
