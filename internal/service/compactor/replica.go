package compactor

import (
	"errors"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

var errPolicyUnknown = errors.New("old segments stay until the master has said which of their topics are compacted")

// KnowUpTo keeps the log of a replica from a physical offset on, because it may hold topics whose policy has not arrived.
func (s *Service) KnowUpTo(physical int64) { s.knownUpTo.Store(&physical) }

// partialFile names, one on each line, the compacted topics of which a replica has missed the beginning.
// It exists until the replica has fetched what outlives the log.
const partialFile = layout.PartialCopy

// MarkPartial records durably that topics lack the messages from before the log's start.
func (s *Service) MarkPartial(topics []string) error {
	return safefile.Replace(s.opts.FS, partialFile, []byte(strings.Join(topics, "\n")+"\n"), 0o640)
}

// IsPartial reports whether the mark of [Service.MarkPartial] exists.
func (s *Service) IsPartial() bool {
	marked, _ := safefile.Exists(s.opts.FS, partialFile) // the next call tries again
	return marked
}

// MarkWhole removes that mark.
func (s *Service) MarkWhole() error { return safefile.Remove(s.opts.FS, partialFile) }

// Partial returns a warning about the marked topics, if some are still compacted. A mark without topics stands for the values and the kept files.
func (s *Service) Partial() []compactlog.Notice {
	text, _ := s.readFile(partialFile) // most stores have none
	if string(text) == "\n" {
		return []compactlog.Notice{{File: partialFile, Loss: true, Text: "the store may lack old values, timers and messages" + partialAdvice}}
	}
	topics := slices.DeleteFunc(strings.Fields(string(text)), func(topic string) bool { return !s.Has(topic) })
	if len(topics) == 0 {
		return nil
	}
	return []compactlog.Notice{{File: partialFile, Loss: true, Text: "the compacted topics " + strings.Join(topics, ", ") + " may lack old keys" + partialAdvice}}
}

const partialAdvice = ", because this copy began after its master had deleted a part of the log; " +
	"`follow` fetches them from a current rocketstore master; else begin again from `storectl snapshot` of the master, or delete this file to accept that"
