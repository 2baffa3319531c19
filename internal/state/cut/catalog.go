package cut

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// addCachedRemovals takes the removals in unreadable records from the catalog's cache.
func (p *Plan) addCachedRemovals() {
	cache, err := catalog.Read(p.Log.FS, catalog.CacheFile)
	if err != nil {
		return // [Loss.TakenBack] reports the records that nothing explains
	}
	for _, e := range cache.Removals() {
		if p.At <= e.At && e.At < p.End && !slices.Contains(p.removals, e) {
			p.removals = append(p.removals, e)
		}
	}
	slices.SortStableFunc(p.removals, func(a, b catalog.Entry) int { return cmp.Compare(a.At, b.At) })
}

// deletions returns the topics whose deletion is cut.
func (p *Plan) deletions() map[string]bool {
	topics := map[string]bool{}
	for _, e := range p.removals {
		if e.Kind == catalog.DeleteTopic {
			topics[e.Name] = true
		}
	}
	return topics
}

// Loss describes the records that a cut or a skip gives up.
type Loss struct {
	Log    state.Log
	End    int64 // of the log, before the loss
	Covers func(physical int64) bool
	// Catalog is how many units of the catalog's queue lose their records.
	Catalog int64
}

// maxTakenBack keeps a journal or a report small.
const maxTakenBack = 1000

// TakenBack describes the trims, deletions of topics and changes of values that go with the lost records. It also reports
// whether the catalog's cache rests on such a record.
func (l Loss) TakenBack(ctx context.Context) (texts []string, staleCache bool, _ error) {
	cache, err := catalog.Read(l.Log.FS, catalog.CacheFile)
	if staleCache = err == nil && cache.Last.At >= l.Log.Start() && l.Covers(cache.Last.At); l.Catalog == 0 && !staleCache {
		return nil, false, nil
	}
	before, _, err := Loss{Log: l.Log, End: l.End, Covers: func(int64) bool { return false }}.table(ctx)
	if err != nil {
		return nil, false, err
	}
	if staleCache && cache.Last.At > before.Last.At {
		before = cache // it knows what the damaged records held
	}
	after, readable, err := l.table(ctx)
	if err != nil {
		return nil, false, err
	}
	texts = l.describe(before, after)
	if more := len(texts) - maxTakenBack; more > 0 {
		texts = append(texts[:maxTakenBack], fmt.Sprintf("%d more removals and values", more))
	}
	if l.Catalog > readable {
		texts = append(texts, fmt.Sprintf(
			"unreadable records of the catalog: %d; removed messages may be served again, and values may be out of date", l.Catalog-readable))
	}
	return texts, staleCache, nil
}

// table returns the catalog that the next opening has, and how many of the lost records are readable.
func (l Loss) table(ctx context.Context) (t *catalog.Table, readable int64, err error) {
	if t, err = l.load(); err != nil {
		return nil, 0, err
	}
	err = l.Log.Walk(ctx)(max(t.Last.At, 0), l.End, func(r *commitlog.Record) {
		if !catalog.Is(r) {
			return
		}
		if decoded, err := catalog.Decode(r); err == nil && l.Covers(r.PhysicalOffset) {
			readable++
		} else if err == nil {
			t.Apply(decoded)
		}
	})
	return t, readable, err
}

// load returns what the catalog's files know without the lost records.
func (l Loss) load() (*catalog.Table, error) {
	t, _, err := catalog.Load(l.Log.FS, l.Log.Start(), func(physical int64) (catalog.Record, error) {
		r, err := l.Log.RecordAt(physical)
		if r == nil || l.Covers(physical) {
			return catalog.Record{}, cmp.Or(err, catalog.ErrInvalid)
		}
		return catalog.Decode(r)
	})
	if errors.Is(err, mappedfile.ErrCorrupt) { // a damaged file needs a repair of its own
		return catalog.NewTable(), nil
	}
	return t, err
}

func (l Loss) describe(before, after *catalog.Table) (texts []string) {
	kept := map[catalog.Entry]bool{}
	for _, e := range after.Removals() {
		kept[e] = true
	}
	for _, e := range before.Removals() {
		if !kept[e] && l.Covers(e.At) {
			texts = append(texts, e.String()+": the messages that stay in the log are served again")
		}
	}
	for _, key := range before.ChangedValues(after) {
		result := "is gone"
		if old, ok := after.Value(key); ok {
			result = fmt.Sprintf("goes back to that of the record at %d", old.At)
		}
		texts = append(texts, `value "`+key+`" `+result)
	}
	return texts
}
