// Package upload copies a store to a bucket, in rounds.
//
// The bucket holds packs, which are parts of the log, and states, which are the settings, consumer offsets and kept files of one
// moment. A full pack ends at the same place for every uploader. Tail packs hold the log after the last full pack, until a larger
// pack replaces them.
//
// # The order of a round
//
// The store goes on writing during a round. A state that was read after the log could therefore hold consumer offsets past the
// last uploaded message, and a group of the restored store would skip new messages. So Uploader.round reads the state first. It
// then syncs the log, uploads it up to its durable end, and stores the state last. Wherever a round stops, no state in the bucket
// is newer than the bucket's log. If the state cannot be read, the log is uploaded all the same.
//
// # Where an upload continues
//
// The bucket is the only record of progress. A position in a local file would be wrong after a cut, a restore, a change of leader,
// or the loss of an object. So an uploader begins with a listing, and continues after the last full pack that equals its log
// (survey.findBase). Without such a pack, it starts with the log's first byte, or refuses an unrelated log with [ErrOtherStore].
// [Uploader.Needs] asks retention to keep the log of the last full pack, so that the next uploader can compare the two.
//
// # One writer
//
// An uploader changes the bucket only while it holds the claim; package claim says when that is vacant. But a vacant claim is not
// enough. A copy for tests would find it so during the original's restart, and its consumer offsets would become the newest state.
// So Uploader.admit also asks whether the store has ever met another writer there (checkRival), and whether it would hide what
// another has uploaded (checkRight). Only Options.NewHistory overrules these two.
//
// # The audit
//
// A bucket may lose objects, to a lifecycle rule or to a person. So the uploader lists it again after each failure, at a clean stop
// and by the clock. If the present cannot be restored, it continues as after a restart, and so sends what is missing.
//
// # Two uploaders
//
// For a moment, two uploaders may still write to one bucket, such as an old leader and a new one. Each deletes its tail packs as
// soon as it has replaced them. A pack that continued another uploader's tail pack could thus lose its predecessor at any time. So
// an uploader builds only on full packs and on its own tail packs, and deletes only its own. Neither can break the other's history.
// Pruning removes the tail packs that a stopped uploader has left.
//
// # A cut of the log
//
// An open store counts its cuts. But when another process cuts the log of a directory and writes it again, only the bytes show that.
// So each round reads the last uploaded record again (logCopy.checkUnchanged). If it differs, the uploader begins again with a
// listing.
package upload
