package rocketstore

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Stats holds the sizes and counters of a store, for health pages and metrics.
type Stats struct {
	// Timers counts the timed messages that wait.
	Timers int64
	// OldestTimer is how long ago the oldest of them was put.
	OldestTimer time.Duration
	// TimerLag is how long the earliest timer is overdue, including those of work queues. It stays near 0 while delivery keeps up.
	TimerLag time.Duration
	// Jobs counts the jobs in flight, of all work queues and of RocketMQ's POP. It includes those whose retry is not due yet,
	// but not the messages that wait behind a key: those count as unread.
	Jobs int64
	// OldestJob is how long ago the oldest of them was handed out.
	OldestJob time.Duration
	// Queues counts the queues, without those in which the store keeps its own records and waiting messages.
	Queues int64
	// Messages counts the readable messages in those queues, consumed or not. It is the sum of their Max minus Min, so it
	// includes offsets whose messages were lost.
	Messages int64
	// Disk is the used and total bytes of the log's file system, or zero where they are unknown.
	Disk mappedfile.Usage
	// Stale reports that the fields above could not be read in time. They are then those of an earlier call, or zero.
	// The fields below are always current.
	Stale bool

	// LogBytes is the length of the log, from its first byte to the end of its last record.
	LogBytes int64
	// LogEnd is the physical offset after the last record. It grows with each stored byte, so its rate is the throughput.
	LogEnd int64
	// Segments counts the files of the log.
	Segments int64
	// Unsynced is how many bytes of the log are not on this machine's disk yet.
	Unsynced int64
	// Undispatched is how many bytes of the log are not in queues and index yet.
	Undispatched int64
	// Records counts the records that were stored and dispatched since Open, including the store's own.
	Records int64
	// Syncs counts the syncs of the log since Open.
	Syncs int64
	// JobCounts has an entry for each group and topic in which an attempt at a job has ended since Open.
	JobCounts []JobCounts `json:",omitzero"`
	// Backup describes the upload of [Options].Backup.
	Backup BackupStats `json:",omitzero"`
}

// JobCounts counts what became of the jobs of one group in one topic since Open, in work queues and in RocketMQ's POP.
// The counts outlast a closed queue and a change of leader. They end when the group or the topic is deleted.
type JobCounts struct {
	Topic, Group string
	// Finished counts the acknowledged jobs.
	Finished int64
	// Failed counts the attempts that ended with Fail or Retry, or whose invisible time ran out.
	// Postpone, Release and Reject do not count.
	Failed int64
	// Dead counts the jobs that became dead letters, after their last attempt or by Reject.
	Dead int64
}

// BackupStats describes a continuous backup.
type BackupStats struct {
	// Active reports that the store uploads. It is false for a follower in a group.
	Active bool
	// Uploaded is the physical offset up to which the bucket is known to hold the log.
	Uploaded int64
	// Behind is how many bytes of the log follow Uploaded.
	Behind int64
	// Lag is the time since the bucket last held everything. It stays near one interval or below while the upload keeps up.
	Lag time.Duration
	// Failures counts the failed rounds of the upload since Open.
	Failures int64
	// Missed counts the bytes of the log that were found deleted before their upload, since Open.
	Missed int64
	// Incomplete reports that bytes were missed, that the bucket has lost some that the store no longer has, that a record was
	// damaged before its upload, or that the store's tiered storage was not found.
	Incomplete bool
	// Warning says what is wrong: a failure, a lag of six intervals and at least a minute, an incomplete backup, or another writer.
	// For a day, it also reports a log that has gone back or changed since its upload, or an emptied bucket. It is empty if all is well.
	Warning string
}

// statsPatience is how long Stats waits for the dispatch of earlier puts.
const statsPatience = time.Second

// Stats returns the present figures, or zeros after Close. It logs what it cannot read. It does not hold up puts, and
// its cost grows with the number of queues and jobs. On a hung disk it returns after about three seconds; see [Stats].Stale.
func (s *Store) Stats() Stats {
	ctx, cancel := context.WithTimeout(context.Background(), statsPatience)
	defer cancel()
	_ = s.core().WaitReadable(ctx)
	if s.core().IsClosed() { // a stalled store has figures too
		return Stats{}
	}
	c := s.core().Contents()
	stats := Stats{
		Timers: c.Timers, OldestTimer: c.OldestTimer, TimerLag: c.TimerLag, Jobs: c.Jobs, OldestJob: c.OldestJob,
		Queues: c.Queues, Messages: c.Messages, Disk: c.Disk, Stale: c.Stale,
	}
	files := s.core().Log().Queue().Stats()
	start, _ := s.core().Log().Bounds()
	end := max(start, s.core().Log().Queue().Written())
	stats.LogBytes, stats.LogEnd, stats.Segments, stats.Syncs = end-start, end, int64(files.Segments), files.Syncs
	stats.Unsynced, stats.Undispatched = max(0, end-s.core().Log().Flushed()), max(0, end-s.core().Dispatch().Offset.Load())
	stats.Records = s.core().Dispatch().Records.Load()
	for _, c := range s.core().Jobs().Counts() {
		stats.JobCounts = append(stats.JobCounts, JobCounts{c.Topic, c.Name, c.Finished, c.Failed, c.Dead})
	}
	if s.core().Backup() != nil {
		if stats.Backup = BackupStats(s.core().Backup().Status()); stats.Backup.Active {
			stats.Backup.Behind = max(0, end-max(start, stats.Backup.Uploaded))
		}
	}
	return stats
}
