package recovery

import (
	"cmp"
	"log/slog"
)

// OnDamage selects what happens when good records follow damage in the log. CutAndKeep and Skip also accept a log
// that has lost its end or several segments.
type OnDamage int

// Values of [OnDamage].
const (
	// Refuse changes nothing and returns an error that describes the damage.
	Refuse OnDamage = iota
	// CutAndKeep ends the log before the damage and saves the rest in lost+found.
	CutAndKeep
	// Skip keeps the good records after the damage. It saves the damaged bytes in lost+found and replaces them with a
	// blank or with rolled-back records of the topic LOST_AND_FOUND, which every reader skips.
	Skip
)

// Options configure recovery. The zero value works.
type Options struct {
	// OnDamage is the choice when the log is damaged in the middle. Default Refuse.
	OnDamage OnDamage
	// StartAnew opens a store that has lost all records of its log, and drops its queues and its index. By default such a store
	// is refused. Set it for one opening only, or the next unmounted volume passes for an empty store.
	StartAnew bool
	// VerifyBytes is the least amount at the end of the log that is compared with queues and index, unless this library
	// stopped the store cleanly. Default 1 GiB, and never less than the last segment.
	VerifyBytes int64
	// IndexSafe also considers the checkpoint's index time when choosing where to start. Java: messageIndexSafe.
	IndexSafe bool
	// ReplayMemory limits, in bytes, the cache that saves the replay from decoding records again. Default 128 MiB,
	// enough for about 2 million records. A negative value disables the cache.
	ReplayMemory int64
	// DelayLevels is the messageDelayLevel of the stored messages. Opening is refused if a waiting message contradicts
	// it. Default: the levels in the store's marker, then those that waiting messages show, then the dialect's.
	DelayLevels string
	// Undelete names topics that RocketMQ has deleted. Their queues are rebuilt from the whole log. Opening is refused if such a
	// topic has had messages since.
	Undelete []string
	// Foresee makes [Plan] include the warnings and the losses of the replay, as far as they can be predicted.
	Foresee bool
	// Progress is called periodically with the bytes done and the total of the phase "check" or "replay".
	Progress func(phase string, done, total int64)
	// Logger receives the decisions. Default: discard.
	Logger *slog.Logger
}

func (o *Options) withDefaults() Options {
	var c Options
	if o != nil {
		c = *o
	}
	c.ReplayMemory = cmp.Or(c.ReplayMemory, 128<<20)
	c.VerifyBytes = cmp.Or(c.VerifyBytes, 1<<30)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c
}
