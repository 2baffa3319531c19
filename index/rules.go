package index

import (
	"math"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/message"
)

// Indexed reports whether the keys of a record with these flags are indexed: plain and prepared messages always, commits
// depending on the dialect, rollbacks never. [Index.Put] must be called for the other records too, without their keys.
func Indexed(d *dialect.Dialect, flags message.SysFlag) bool {
	switch flags.Transaction() {
	case message.FlagCommit:
		return d.IndexesCommits
	case message.FlagRollback:
		return false
	}
	return true
}

// rules are the rules of a line of RocketMQ for one entry.
type rules struct {
	signedHash   bool // the hash is stored with its sign
	countsAll    bool // the slot count grows with each entry
	uniqueKey    bool // UNIQ_KEY is indexed, before KEYS
	tag          bool // TAGS is indexed, after KEYS
	clampsMillis bool // a time difference is limited in milliseconds, before the division; otherwise in seconds, after it
	countsEmpty  bool // a clean stop writes the index count 1 into a file without entries
}

// rulesOf returns the rules of a dialect.
func rulesOf(d *dialect.Dialect) rules {
	return rules{
		signedHash: d.KeepsSignedKeyHash, countsAll: d.CountsEveryIndexEntry, uniqueKey: d.IndexesUniqueKey, tag: d.IndexesTags,
		clampsMillis: d.ClampsIndexMillis, countsEmpty: d.CountsEmptyIndex,
	}
}

// stored returns the hash in the form of an entry. Slot returns the same slot for both forms.
func (r *rules) stored(hash int32) int32 {
	if r.signedHash && hash != math.MinInt32 {
		return hash
	}
	return message.AbsHash(hash)
}

// maxDiffMillis is the greatest time difference, in seconds, if the difference is limited in milliseconds.
const maxDiffMillis = math.MaxInt32 / 1000

// timeDiff returns an entry's TimeDiff: whole seconds from begin to storeTime, both in ms, and at least 0.
func (r *rules) timeDiff(storeTime, begin int64) int32 {
	diff, most := (storeTime-begin)/1000, int64(math.MaxInt32)
	if r.clampsMillis {
		most = maxDiffMillis
	}
	if begin <= 0 {
		return 0
	}
	return int32(min(max(diff, 0), most))
}

// clockSlack is how far a file's times may be wrong, in ms, because the clock was set back while the file was written.
const clockSlack = 3_600_000

// excludes reports whether the times of the file are in order, and far from those between begin and end.
func (h Header) excludes(begin, end int64) bool {
	lo, hi := h.BeginTimestamp, h.EndTimestamp
	inOrder := 0 < lo && lo <= hi
	farAfter := lo > end && lo-end > clockSlack
	farBefore := begin > hi && begin-hi > clockSlack
	return inOrder && (farAfter || farBefore)
}

// endsBefore reports whether an entry shows that the end time of the file is wrong.
func (h Header) endsBefore(e Entry) bool {
	return int64(e.TimeDiff)*1000 > h.EndTimestamp-h.BeginTimestamp+clockSlack
}

// mayMatch reports whether an entry may belong to a message stored from begin to end, as far as its seconds tell. It never
// returns false for one that does: entry 1 has the header's own time whatever its difference says, and at either limit the
// difference shows only on which side the time lies.
func (h Header) mayMatch(number int32, e Entry, begin, end int64) bool {
	if number == 1 {
		return begin <= h.BeginTimestamp && h.BeginTimestamp <= end
	}
	if h.BeginTimestamp <= 0 || h.BeginTimestamp > math.MaxInt64/2 {
		return true
	}
	from := h.BeginTimestamp + int64(e.TimeDiff)*1000
	after := e.TimeDiff > 0 && from > end
	before := e.TimeDiff < maxDiffMillis && from+999 < begin
	return !after && !before
}
