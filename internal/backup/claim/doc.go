// Package claim gives the URL of a backup one writer.
//
// Some buckets refuse to overwrite, so each write of the claim is a new object with the next number, and the last name counts. The
// holder renews the claim, and each renewal has other bytes. So another uploader needs neither a conditional write nor the holder's
// clock: it reads the claim, and watches it for the term that the claim states. A claim that changes is live. One that stays the same
// has lapsed. A clean stop writes that the claim is free.
//
// The holder deletes all but the last two claims, if its keys allow that. The single claim of v0.5.0 counts until there is a numbered one.
//
// For example, with an interval of 10 s the holder renews every 30 s, and states a term of 90 s. Its machine dies at 12:00:00. A restored
// store first reads the claim at 12:20:00, still finds the same bytes at 12:21:30, and takes it. Had the holder been alive, the bytes
// would have changed by 12:20:30.
//
// # Successors
//
// A restart should not wait for a term. So a run takes the claim of its own store at once, if it has the same seat and knows that the
// earlier run has ended. The seat is the host and the directory. The knowledge comes from the store's lock, or from package presence.
// A group's new leader also takes the claim of its group at once.
//
// A clone of a whole machine passes that test too. So the successor names the run that it follows. If that run still lives, it finds its
// name there and marks the claim as disputed. Both then stop, because neither can tell which is the original.
//
// # What the claim does not promise
//
// Reading and writing the claim are two requests, so two uploaders may both take it. The one with the lower name notices at its next read,
// and [Holder.Guard] reads before it changes the bucket. A request that is already on its way may still arrive. That is harmless, because
// no object is overwritten, and no uploader deletes what another builds on; see package upload.
//
// This package says whether the claim is vacant. Whether a store has the right to continue the backup is for package upload to decide.
package claim
