// Package derive holds the rules that the store, recovery and inspection share, so that they cannot disagree:
//
//   - the queue units and index keys of a record: [Deriver]
//   - its redo unit and state table record: [Event], [StateRecord]
//   - whether its queue offset is plausible: [Deriver.Believes]
//   - when a delayed message is due: [Deriver.LearnLevels]
//   - the records of topics that RocketMQ has deleted: [Deletions]
//   - whether zeros in a record are legal or show a crash: [ZeroRules]
//   - which RocketMQ line wrote a store, and with which file sizes: [Identify], [Identity.Weigh], [LineOf]
//
// The rules themselves only read. But the package also has the steps that several writers share, and those change the store:
//
//   - units and fillers: [Deriver.AppendUnit], [Deriver.KeepEnd], [Deriver.MendGaps], [Reclaim], [UnitRun]
//   - small files and folders: [Deletions.Save], [EditDeletions], [SaveSkipSign], [MakeStateDirs], [ReuseBackup]
//   - syncs: [Checkpointer], [FinishLog], [SyncErased]
//
// Package recovery exports several of these types as aliases, so their fields and methods are public API.
package derive
