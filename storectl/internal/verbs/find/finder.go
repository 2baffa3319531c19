package find

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

var errNoRecord = errors.New("no such record")

// defaultScan bounds the bytes of the log that are searched when the index has no match.
const defaultScan = 8 << 30

type matches = iter.Seq2[read.LogRecord, error]

// finder finds the chosen messages for get, why and trace. It uses the index or a queue where a flag allows that, and tests the
// other flags on what those lead to.
type finder struct {
	flags.Choice
	named                 *find.Filter // the message that the arguments name
	offsets, queueOffsets flags.Several[int64]
	byTime                bool
	time                  int64
	maxScan               int64

	looked find.Looked // the last scan
	loss   string      // why the only lookup has found nothing, if its message is lost
}

// lookup holds the searches for one value of a flag.
type lookup struct {
	value    any
	searches []matches
}

// way returns the flag that leads to the records, or "" if the whole log must be read.
func (f *finder) way() string {
	switch keys := len(f.Chosen.AllKeys); {
	case f.named != nil:
		return "arguments"
	case len(f.offsets) > 0:
		return "offset"
	case len(f.queueOffsets) > 0:
		return "queue-offset"
	case f.byTime:
		return "time"
	case len(f.Spec.IDs) > 0:
		return "id"
	case keys > 0 && (keys <= selection.FewKeys || len(f.Spec.KeyFiles) == 0):
		return "key"
	}
	return ""
}

// lookups returns one lookup for each value of the leading flag.
func (f *finder) lookups(ctx context.Context, a *cli.App, d *read.Dir) (all []lookup) {
	way, o := f.way(), find.Options{MaxScan: f.maxScan, Looked: &f.looked, Unpack: true}
	add := func(value any, searches ...matches) {
		all = append(all, lookup{value, searches})
	}
	inPlaces := func(want find.Filter) (searches []matches) {
		for _, p := range f.Places() {
			want.Topic, want.Queue = p.Topic, p.Queue
			searches = append(searches, find.Anywhere(ctx, d, want, o, a.Finding))
		}
		return searches
	}
	fields := f.Chosen.Filter
	fields.Where = nil // it runs once, on the results
	switch way {
	case "arguments":
		add("", find.Anywhere(ctx, d, *f.named, o, a.Finding))
	case "offset":
		for _, offset := range f.offsets {
			add(offset, recordAt(a, d, offset))
		}
	case "queue-offset":
		for _, offset := range f.queueOffsets {
			add(offset, inPlaces(find.Filter{FromQueueOffset: offset, ToQueueOffset: offset + 1})...)
		}
	case "id":
		for _, id := range f.Spec.IDs {
			add(id, inPlaces(find.Filter{ID: id})...)
		}
	case "key":
		for _, key := range f.Chosen.AllKeys {
			add(key, inPlaces(find.Filter{Key: key})...)
		}
	case "time":
		fields.Since = f.time
		add("", find.WithArchived(ctx, d, find.FromTime(ctx, d, f.time, fields, a.Finding), find.ArchiveOptions{Filter: fields, ByTime: true}, a.Finding))
	default:
		log := find.Narrow(d, &fields).Log(ctx, f.Chosen.Range, a.Finding)
		add("", find.WithArchived(ctx, d, log, find.ArchiveOptions{Filter: fields, Range: f.Chosen.Range}, a.Finding))
	}
	return all
}

// narrow yields the results of a search that pass the other flags. Only --offset, --time and its own id find a batch as a whole.
func (f *finder) narrow(d *read.Dir, found matches) matches {
	way := f.way()
	rest := f.Chosen.Bounded(way)
	ofMessages := slices.ContainsFunc(f.Given(), func(flag string) bool { return flag != "topic" && flag != "queue" && flag != way })
	unpacks := way == "" || ofMessages
	return func(yield func(read.LogRecord, error) bool) {
		for r, err := range found {
			if err == nil && unpacks && r.SysFlag.Has(message.FlagInnerBatch) {
				for _, m := range find.Messages(d, &rest, &r) {
					if !yield(m, nil) {
						return
					}
				}
				continue
			}
			passes := err != nil || find.Match(d, &rest, &r)
			if passes && !yield(r, err) {
				return
			}
		}
	}
}

// search yields each match once, if keep accepts it. Among several keys, ids or offsets, it names those without a match.
func (f *finder) search(ctx context.Context, a *cli.App, d *read.Dir, keep func(*read.LogRecord) bool) matches {
	return func(yield func(read.LogRecord, error) bool) {
		type place struct {
			file                        string
			physicalOffset, queueOffset int64
		}
		seen, lookups := map[place]bool{}, f.lookups(ctx, a, d)
		for _, l := range lookups {
			empty := true
			for _, search := range l.searches {
				before := f.looked
				for r, err := range f.narrow(d, search) {
					if err == nil && !keep(&r) {
						continue
					}
					empty = false
					at := (place{r.File, r.PhysicalOffset, r.QueueOffset})
					if err == nil && len(lookups) > 1 {
						if seen[at] {
							continue
						}
						seen[at] = true
					}
					f.Chosen.CountKeysIn(d, &r)
					if !yield(r, err) {
						return
					}
				}
				if !f.looked.Scanned() {
					f.looked = before
				}
			}
			if empty && len(lookups) > 1 {
				a.Missing(fmt.Errorf("--%s %v: %w", f.way(), l.value, noRecord(f.lossOf(ctx, d, l))))
			} else if empty {
				f.loss = f.lossOf(ctx, d, l)
			}
		}
		f.reportUnmetKeys(ctx, a)
	}
}

// lossOf returns a sentence if a lookup names a message that is lost.
func (f *finder) lossOf(ctx context.Context, d *read.Dir, l lookup) (loss string) {
	switch way := f.way(); {
	case way == "offset":
		return d.LossAt(ctx, l.value.(int64))
	case way == "id":
		return d.LossOfID(ctx, l.value.(string))
	case way == "arguments" && f.named.ID != "":
		return d.LossOfID(ctx, f.named.ID)
	case way == "arguments":
		return d.LossIn(ctx, f.named.Topic, *f.named.Queue, f.named.FromQueueOffset)
	case way == "queue-offset":
		for _, p := range f.Places() {
			if loss == "" && p.Queue != nil {
				loss = d.LossIn(ctx, p.Topic, *p.Queue, l.value.(int64))
			}
		}
	}
	return loss
}

// noRecord returns errNoRecord with its cause, which may be empty.
func noRecord(loss string) error {
	if loss == "" {
		return errNoRecord
	}
	return fmt.Errorf("%w; %s", errNoRecord, loss)
}

// reportUnmetKeys names the keys without a match at the end of a search.
func (f *finder) reportUnmetKeys(ctx context.Context, a *cli.App) {
	switch f.way() {
	case "key": // each has had its own lookup
	case "":
		for _, key := range f.Chosen.AllKeys {
			if ctx.Err() == nil && !f.Chosen.IsMet(key) {
				a.Missing(fmt.Errorf("--key %s: %w", key, errNoRecord))
			}
		}
	default: // the keys only narrow what another flag has found
		a.Remarks(f.Chosen.UnmetKeys())
	}
}

// each visits up to limit matches that keep accepts; 0 means all. It then says what was searched, and explains an empty answer.
func (f *finder) each(ctx context.Context, a *cli.App, d *read.Dir, limit int64,
	keep func(*read.LogRecord) bool, visit func(*read.LogRecord) error,
) error {
	n := int64(0)
	for r, err := range f.search(ctx, a, d, keep) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			a.Trouble(err)
			continue
		}
		if err := visit(&r); errors.Is(err, transfer.ErrLeftOut) {
			continue
		} else if err != nil {
			return err
		}
		n++
		if n == limit {
			break
		}
	}
	if l := &f.looked; l.Scanned() && a.JSON {
		a.RemarkJSON(map[string]*find.Looked{"looked": l})
	} else if l.Scanned() {
		fmt.Fprintln(a.Err, "looked:", l)
	}
	if ctx.Err() == nil {
		f.conclude(ctx, a, d, n > 0, n > 0 && n == limit)
	}
	return ctx.Err()
}

func (f *finder) conclude(ctx context.Context, a *cli.App, d *read.Dir, found, enough bool) {
	if !found && a.Status() < cli.StatusTrouble { // after a read error, the record may still exist
		a.Missing(noRecord(f.loss))
	}
	if f.loss != "" {
		return
	}
	// A key or a time can have further matches. The other ways name one message, so they are complete once it is found.
	way := f.way()
	open := way == "key" || way == ""
	var elsewhere []string
	mayHaveMore := open && !enough && !selection.IsBackup(d)
	mayHaveMissed := !found && (open || way == "id")
	if mayHaveMore || mayHaveMissed {
		elsewhere = f.Chosen.Elsewhere(ctx, d)
	}
	f.Conclude(ctx, a, d, found, elsewhere)
	if open || way == "time" || a.Status() != cli.StatusFine {
		stores.ReportOmitted(ctx, a, d, &f.Queues, f.Spec.From, max(f.time, f.Spec.Since))
	}
}

// eachMessage visits one record of each chosen message, for a verb that follows a message through its copies by itself.
// It prints a heading before each.
func (f *finder) eachMessage(ctx context.Context, a *cli.App, d *read.Dir, limit int64, tell func(*read.LogRecord) error) error {
	onlyCopies := map[string]bool{} // by unique key; the messages of a batch may share one
	return f.each(ctx, a, d, limit, func(r *read.LogRecord) bool {
		topic, _, _ := read.Destination(&r.Record)
		return f.named != nil || len(f.Topics) > 0 || !names.IsSystem(string(topic)) || string(topic) == names.BenchmarkTopic
	}, func(r *read.LogRecord) error {
		if id := read.UniqueKey(r); id != "" {
			_, _, held := read.Destination(&r.Record)
			isCopy := held || names.OfGroup(r.Topic) || !r.SysFlag.Queued()
			wasCopy, told := onlyCopies[id]
			onlyCopies[id] = isCopy && (wasCopy || !told)
			if told && (isCopy || wasCopy) {
				return transfer.ErrLeftOut
			}
		}
		if !a.JSON {
			heading := fmt.Sprintf("message %s/%d/%d %s", r.Topic, r.QueueID, r.QueueOffset, message.Lookup(r.Properties, message.PropertyKeys))
			fmt.Fprintf(a.Out, "%s:\n", cli.Printable(strings.TrimSpace(heading)))
		}
		return tell(r)
	})
}

// recordAt yields the record at a physical offset, unless there is none, or only a filler in the place of a lost one.
func recordAt(a *cli.App, d *read.Dir, offset int64) matches {
	return func(yield func(read.LogRecord, error) bool) {
		r, ok, err := d.RecordAt(offset, a.Finding)
		if found := ok && !derive.StandsForLoss(&r.Record); found || err != nil {
			yield(r, err)
		}
	}
}
