package listing

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Unlist takes a deleted topic and its retry topics from the table, unless they have messages again. sharesRetries reports whether another
// group may use the retry topic of a group. The groups of the topic must stand still.
func (ts *Tables) Unlist(topic string, sharesRetries func(pops.Key) bool) error {
	ts.opts.Lock.Lock()
	defer ts.opts.Lock.Unlock()
	if ts.isInUse(topic) {
		return nil
	}
	defer ts.ReloadTables()
	topics, groups, err := ts.loadBoth(ts.opts.Files)
	if err != nil {
		return err
	}
	before := topics.Table.Len()
	topics.Table.Delete(topic)
	for name := range groups.Table.All() { // the group table lacks the groups that were closed without a job
		k := pops.Key{Topic: topic, Name: name}
		_, clashes := groups.Table.Get(name + "_" + topic)
		for _, from := range []pops.From{pops.FromRetry, pops.FromRetryV2} {
			retries := k.TopicOf(from)
			if _, listed := topics.Table.Get(retries); !listed || ts.isInUse(retries) {
				continue
			}
			shared := false
			if from == pops.FromRetry { // only the name with "_" is ambiguous
				shared = clashes || sharesRetries(k)
			}
			if !shared {
				topics.Table.Delete(retries)
			}
		}
	}
	if topics.Table.Len() == before {
		return nil
	}
	return ts.opts.Files.SaveTable(topics)
}

// UnlistRetries takes the retry topics of a deleted group from the table. isKnown reports whether a group is in use.
func (ts *Tables) UnlistRetries(name string, isKnown func(name string) bool) error {
	if ts.lister.Load() != nil || isKnown(name) {
		return nil
	}
	if ts.isInUse(pops.Key{Name: name}.DeadLetters()) { // a redrive makes retries of them
		return nil
	}
	ts.opts.Lock.Lock()
	defer ts.opts.Lock.Unlock()
	topics, groups, err := ts.loadBoth(ts.opts.Files)
	if err != nil {
		return err
	}
	isOtherGroup := func(other string) bool {
		_, listed := groups.Table.Get(other)
		return other != name && (listed || isKnown(other))
	}
	removed := topics.Table.DeleteFunc(func(topic string) bool {
		_, isOwn := names.CutPopRetry(topic, name)
		if !isOwn || ts.store.Encoder().Compacted.Has(topic) { // the entry of a compacted topic holds its policy
			return false
		}
		return !slices.ContainsFunc(possibleOwners(topic), isOtherGroup)
	})
	if removed == 0 {
		return nil
	}
	defer ts.entries.Outdate()
	return ts.opts.Files.SaveTable(topics)
}

// isInUse reports whether a topic has had a message or a policy since it was last deleted.
func (ts *Tables) isInUse(topic string) bool {
	for q := range ts.store.Reader().Queues(topic) {
		if !ts.opts.IsDeleted(q) {
			return true
		}
	}
	return ts.store.Encoder().Compacted.Has(topic)
}

// possibleOwners returns the groups that may use a retry topic. For example, %RETRY%a_b serves the group a in the topic b, and the
// pull consumers of the group a_b.
func possibleOwners(retryTopic string) (groups []string) {
	joined := strings.TrimPrefix(retryTopic, names.RetryPrefix)
	for i, c := range joined {
		if c == '_' || c == '+' {
			groups = append(groups, joined[:i])
		}
	}
	return append(groups, joined)
}
