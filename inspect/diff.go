package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/diff"
)

// The kinds that [Diff] reports.
const (
	// OnlyHere: an item is missing from the second store. File and Offset refer to the first store.
	OnlyHere Kind = diff.OnlyHere
	// OnlyThere: an item is missing from the first store. File and Offset refer to the second store.
	OnlyThere Kind = diff.OnlyThere
	// Differs: an item has different content in the two stores. File and Offset refer to the first store.
	Differs Kind = diff.Differs
	// ConfigDiffers: a config file has different values in the two stores.
	ConfigDiffers Kind = diff.ConfigDiffers
	// CheckpointDiffers: the checkpoints hold different times.
	CheckpointDiffers Kind = diff.CheckpointDiffers
)

// DiffOptions configure [Diff].
//
// Its fields:
//
//	// Max limits the listed differences of each kind. A finding of kind [finding.More] counts the rest. Default 1000; negative
//	// means 1048576.
//	Max int
//	// FingerprintsOnly skips the search for the single items that differ. They are then neither reported nor counted as findings.
//	FingerprintsOnly bool
type DiffOptions = diff.Options

// Fingerprint summarizes the content of one queue. Equal fingerprints mean equal content.
//
// Its fields:
//
//	Queue string // "topic/id", or the name of another structure
//	Count int64
//	Bytes int64
//	First int64 // lowest queue offset or item number
//	End   int64 // one past the highest
//	// Sum is the sum of the xxhash of each item's content, so that the order in the log does not matter.
//	Sum uint64
type Fingerprint = diff.Fingerprint

// DiffResult summarizes the comparison of two stores.
//
// Its fields:
//
//	At    int64 // time of the comparison in ms
//	Equal int
//	// Different are the fingerprints that differ, in the first store and in the second.
//	Different [][2]Fingerprint
//	// Compared names the structures that both have.
//	Compared []string
//	// Findings counts the differences, without those of severity Info.
//	Findings int64
//	// Files lists the differences in config files and the checkpoint.
//	Files []FileDiff
type DiffResult = diff.Result

// Diff compares the content of two stores. It reports the differences and any damage in either log.
//
// Messages are matched by queue and queue offset; their physical offset, store time and hosts are ignored. Queue units,
// index entries, state records and redo units are compared if both stores have them. Their physical offsets count too,
// unless the two logs hold the messages at different positions. Config files and the checkpoint are compared by value.
// Differences in consumer progress and the checkpoint have severity [Info], because they change constantly.
//
// Diff compares fingerprints first, and single items only where those differ. It needs a few hundred bytes per queue
// and per such item, for up to 1048576 items.
func Diff(ctx context.Context, a, b *Dir, o DiffOptions, report func(Finding)) (*DiffResult, error) {
	first, second := a.configured(), b.configured()
	if a == b {
		second = first // so that its damage is reported once
	}
	return diff.Run(ctx, first, second, o, report)
}

// FileDiff describes a config file or checkpoint that differs between two stores.
//
// Its fields:
//
//	File string
//	// Only is "first" or "second" if just that store has the file, and empty otherwise.
//	Only string
//	// Values lists up to 100 differing values, sorted by path. Count is their total, or 0 if a file could not be parsed.
//	Values []ValueDiff
//	Count  int
type FileDiff = diff.File

// ValueDiff is one differing value. First or Second is empty if that store lacks the value.
//
// Its fields:
//
//	Path   string
//	First  string
//	Second string
type ValueDiff = diff.Value
