package selection

import (
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/message"
)

// CountKeys takes in a chosen message for UnmetKeys. It does nothing unless the selection has several keys.
func (s *Selection) CountKeys(r *commitlog.Record) {
	if len(s.AllKeys) < 2 {
		return
	}
	if s.unmet == nil {
		s.unmet = make(map[string]bool, len(s.AllKeys))
		for _, key := range s.AllKeys {
			s.unmet[key] = true
		}
	}
	for name, value := range message.Properties(r.Properties).All() { // a message that was sent in a batch has two unique keys
		switch name {
		case message.PropertyKeys:
			for key := range message.Keys(value) {
				delete(s.unmet, key)
			}
		case message.PropertyUniqueKey:
			delete(s.unmet, value)
		}
	}
}

// CountKeysIn is CountKeys for a chosen record of d. It also takes in the chosen messages inside a batch of 5.x.
func (s *Selection) CountKeysIn(d *read.Dir, r *read.LogRecord) {
	s.CountKeys(&r.Record)
	if len(s.AllKeys) > 1 && r.SysFlag.Has(message.FlagInnerBatch) {
		for _, m := range find.Messages(d, &s.Filter, r) {
			s.CountKeys(&m.Record)
		}
	}
}

// IsMet reports whether a counted message has had a key of the list.
func (s *Selection) IsMet(key string) bool { return s.unmet != nil && !s.unmet[key] }

// UnmetKeys returns sentences that name each key which no chosen message has had. It returns nil if no message was chosen, because
// Explain then gives the reason.
func (s *Selection) UnmetKeys() (sentences []string) {
	const keysInALine = 10
	unmet := slices.DeleteFunc(slices.Clone(s.AllKeys), func(key string) bool { return !s.unmet[key] })
	for keys := range slices.Chunk(unmet, keysInALine) {
		sentences = append(sentences, fmt.Sprintf("%d of the %d keys match no chosen message: %q", len(unmet), len(s.AllKeys), keys))
	}
	return sentences
}
