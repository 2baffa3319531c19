package selection

import (
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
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
	for key := range message.Keys(string(message.Lookup(r.Properties, message.PropertyKeys))) {
		delete(s.unmet, key)
	}
	delete(s.unmet, string(message.Lookup(r.Properties, message.PropertyUniqueKey)))
}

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
