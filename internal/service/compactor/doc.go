// Package compactor is the service behind compacted topics. It copies their messages into compaction logs (package compactlog), runs
// the rounds that drop the older records of each key, and serves the reads.
//
// # Copying
//
// A compacted queue is its compaction log, followed by the keyed messages of the consume queue. Readers get the newest messages
// from the commit log. So copying can follow dispatch at a distance, and never delays a put or a reader.
//
// Only durable records are copied, so a power cut never leaves a copy without its original. Two things wait for the copies.
// [Service.Secure] precedes each deletion of a segment, which may hold the only record of a key. [Service.Checkpoint] precedes the store's
// checkpoint, because RocketMQ copies only what follows that.
//
// The service appends nothing to the commit log. So each member of a group and each replica compacts by itself, and the store calls
// [Service.Run] by name. Lead would run only while the store leads.
//
// # Rounds
//
// A queue may have more keys than fit in memory. So a round sorts the hashes of the keys on the disk (package keyindex), and keeps only
// one bit for each queue offset in memory. The sorted file then stays as the index of [Service.Last].
//
// A query asks for one word of a key, or for a UNIQ_KEY, and wants the older values too. So a second index has an entry for each word
// of each copy; see [Service.Candidates]. It follows the copies at a distance, and is built again after a round has dropped some.
//
// Compaction logs are read, not mapped. Readers get copies of the bytes, so a round can replace files while readers hold records.
//
// # Becoming compacted
//
// Compaction would lose a message without a key or one that is too large, and the jobs of a work queue. A single check would miss what
// arrives during it. So [Service.Admit] announces the topic, which makes new puts follow the rules, and waits for the running puts.
// Then it checks jobs, transactions, timers, delays and queues, in the order in which a message passes through them.
package compactor
