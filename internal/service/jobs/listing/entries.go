package listing

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// entries is what the saved tables are known to hold. The zero value knows nothing.
type entries struct {
	queues map[string]int32 // by topic
	groups map[string]bool
}

func entriesOf(topics *config.Topics, groups *config.SubscriptionGroups) entries {
	e := entries{make(map[string]int32, topics.Table.Len()), make(map[string]bool, groups.Table.Len())}
	for name, t := range topics.Table.All() {
		e.queues[name] = t.ReadQueues
	}
	for name := range groups.Table.All() {
		e.groups[name] = true
	}
	return e
}

// missingTopics yields the topics that a listing adds or enlarges, with their numbers of queues.
func (ts *Tables) missingTopics(e *entries, l Listing) iter.Seq2[string, int32] {
	return func(yield func(string, int32) bool) {
		offer := func(name string, queues int32, needed bool) bool {
			if !needed {
				return true
			}
			has, known := e.queues[name]
			keepsQueues := has >= queues || ts.brokered.Load()
			if known && keepsQueues {
				return true
			}
			return yield(name, queues)
		}
		mayHaveRetries := l.Queues > 0 || l.Retries
		_ = offer(l.DeadLetters(), 1, l.Dead) &&
			offer(l.Letters, 1, l.Letters != "") &&
			offer(l.TopicOf(pops.FromRetry), 1, ts.HasRetryTopic(l.Key) && mayHaveRetries) &&
			offer(l.Topic, l.Queues, l.Queues > 0)
	}
}

func (ts *Tables) lacks(e *entries, l Listing) bool {
	for range ts.missingTopics(e, l) {
		return true
	}
	return !e.groups[l.Name]
}

// EnterGroups saves the habits and the listings that are not urgent.
func (ts *Tables) EnterGroups() error {
	if err := ts.SaveHabits(); err != nil {
		return err
	}
	if ts.lister.Load() != nil {
		ts.unentered.Clear()
	}
	if isEmpty(&ts.unentered) {
		return nil
	}
	return ts.Enter()
}

// EnterLater leaves a listing to EnterGroups, so that many groups share one write.
func (ts *Tables) EnterLater(l Listing) { ts.unentered.Store(l.Key, &l) }

// UnenteredKeys returns the groups that wait for EnterGroups.
func (ts *Tables) UnenteredKeys() (keys []pops.Key) {
	for k := range ts.unentered.Range {
		keys = append(keys, k.(pops.Key))
	}
	return keys
}

// HasUnsaved reports whether EnterGroups has work.
func (ts *Tables) HasUnsaved() bool { return !isEmpty(&ts.unentered) || ts.hasUnsavedHabits() }

func isEmpty(m *sync.Map) bool {
	for range m.Range {
		return false
	}
	return true
}

// ForgetUnentered drops what waits for the groups with a matching name, for example after their deletion.
func (ts *Tables) ForgetUnentered(match func(name string) bool) {
	for h := range ts.newHabits.Range {
		if match(h.(habit).group) {
			ts.newHabits.Delete(h)
		}
	}
	for _, k := range ts.UnenteredKeys() {
		if match(k.Name) {
			ts.unentered.Delete(k)
		}
	}
}

// Enter saves some listings, and those that wait. Each write replaces a whole file, so it includes what the other open groups need.
func (ts *Tables) Enter(wanted ...Listing) error {
	ts.opts.Lock.Lock()
	defer ts.opts.Lock.Unlock()
	waiting := map[any]any{}
	for k, value := range ts.unentered.Range {
		waiting[k] = value
		asked := value.(*Listing)
		l := ts.Of(asked.Key, asked.Ordered) // the topic may have been deleted since
		l.Dead = l.Dead || asked.Dead        // the first letter may not be in its queue yet
		l.Letters = asked.Letters
		wanted = append(wanted, l)
	}
	known, _ := ts.entries.Get() // it cannot fail
	if slices.ContainsFunc(wanted, func(l Listing) bool { return ts.lacks(known, l) }) {
		var err error
		// A table that the program keeps has to wait for Close.
		if *known, err = ts.editTables(ts.opts.Files, wanted); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	for k, value := range waiting {
		ts.unentered.CompareAndDelete(k, value)
	}
	return nil
}

// EnterAtClose enters some groups, even into the tables that the program keeps.
func (ts *Tables) EnterAtClose(keys []pops.Key) error {
	var wanted []Listing
	for _, k := range keys {
		wanted = append(wanted, ts.Of(k, false))
	}
	if len(wanted) == 0 {
		return nil
	}
	return ts.opts.Reserve.Do(reserve.State, func() error {
		ts.opts.Lock.Lock()
		defer ts.opts.Lock.Unlock()
		_, err := ts.editTables(ownFiles{ts.opts.FS}, wanted)
		return err
	})
}

// editTables enters some listings and those of the open groups, and returns what the tables then hold. The caller holds the lock.
func (ts *Tables) editTables(files TableFiles, wanted []Listing) (entries, error) {
	topics, groups, err := ts.loadBoth(files)
	if err != nil {
		return entries{}, err
	}
	wanted = slices.Clone(wanted)
	for k, ordered := range ts.OpenGroups {
		wanted = append(wanted, ts.Of(k, ordered))
	}
	slices.SortStableFunc(wanted, func(a, b Listing) int { return a.Compare(b.Key) })
	known, newTopics, newGroups := entriesOf(topics, groups), false, false
	for _, l := range wanted {
		for name, queues := range ts.missingTopics(&known, l) {
			state.ListTopic(topics, name, queues)
			known.queues[name], newTopics = queues, true
		}
		if !known.groups[l.Name] {
			entry := config.NewGroup(l.Name)
			entry.ConsumeMessageOrderly = l.Ordered
			groups.Table.Set(l.Name, entry)
			known.groups[l.Name], newGroups = true, true
		}
	}
	if newTopics {
		err = files.SaveTable(topics)
	}
	if newGroups { // each table is of use without the other
		err = errors.Join(err, files.SaveTable(groups))
	}
	if err != nil {
		return entries{}, err
	}
	return known, nil
}

// editOwnGroups is a GroupsEditor that works even if the program keeps the table.
func (ts *Tables) editOwnGroups(_ context.Context, edit func(*config.SubscriptionGroups) bool) error {
	ts.opts.Lock.Lock()
	defer ts.opts.Lock.Unlock()
	files, t := ownFiles{ts.opts.FS}, &config.SubscriptionGroups{Line: ts.store.Encoder().Dialect.Name}
	if err := files.LoadTable(t); err != nil || !edit(t) {
		return err
	}
	return files.SaveTable(t)
}

// ownFiles loads and saves the tables directly in the store's directory, even if the program keeps them in memory.
type ownFiles struct{ fsys mappedfile.FS }

func (f ownFiles) LoadTable(t config.Table) error {
	_, err := config.Load(f.fsys, t)
	return err
}

func (f ownFiles) SaveTable(t config.Table) error {
	return config.SaveChanges(f.fsys, t)
}
