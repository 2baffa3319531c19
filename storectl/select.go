package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// selection holds the flags that choose records from the log.
type selection struct {
	queueChoice
	filter          inspect.Filter
	where           condition
	limits          inspect.LogRange
	keys, tags, ids several[string]
	transactions    several[string]
	properties      []string
	limit           int64
	cursor          cursorFile
	archived        inspect.ArchiveProgress // of the cursor
	messagesOnly    bool                    // leaves out heads, notes and an unfinished batch; passes all records of the catalog

	printer *records            // for print; nil if the verb has its own output
	inner   []inspect.LogRecord // the selected messages of the current record, if it is a batch that is printed in parts
}

func (s *selection) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	severalFlag(cmd, &s.topics, "topic", "only records of this topic")
	severalFlag(cmd, &s.queues, "queue", "only records of this queue id")
	f.Int64Var(&s.limits.From, "from", 0, "only records that start at or after this physical offset")
	f.Int64Var(&s.limits.To, "to", 0, "only records that start before this physical offset")
	f.Int64Var(&s.filter.FromQueueOffset, "from-queue-offset", 0, "only records at or after this queue offset")
	f.Int64Var(&s.filter.ToQueueOffset, "to-queue-offset", 0, "only records before this queue offset")
	severalFlag(cmd, &s.keys, "key", "only records with this key: a word of KEYS, or UNIQ_KEY")
	severalFlag(cmd, &s.tags, "tag", "only records with this tag")
	severalFlag(cmd, &s.ids, "id", "only records with this message id, the broker's or the client's (UNIQ_KEY)")
	f.StringArrayVar(&s.properties, "property", nil, "only records with this property or header: NAME or NAME=VALUE; may be given more than once")
	s.where.flags(cmd)
	timeRangeFlags(cmd, &s.filter)
	severalFlag(cmd, &s.transactions, "transaction", "only records with this transaction type: none, prepared, commit or rollback")
	f.Int64Var(&s.limit, "limit", 0, "stop after this many records (0: no limit)")
	f.StringVar((*string)(&s.cursor), "cursor", "", "file that records the position in the log, so that the next call can resume")
}

// prepare builds the filter from the flags and reads the cursor.
func (s *selection) prepare() error {
	f := &s.filter
	if err := s.where.prepare(f); err != nil {
		return err
	}
	s.narrow(f)
	var types []*message.SysFlag
	for _, name := range s.transactions {
		t, err := transactionFlag(name)
		if err != nil {
			return err
		}
		types = append(types, t)
	}
	requireOneOf(f, types, func(t *message.SysFlag) inspect.Filter { return inspect.Filter{Transaction: t} })
	requireOneOf(f, s.keys, func(key string) inspect.Filter { return inspect.Filter{Key: key} })
	requireOneOf(f, s.tags, func(tag string) inspect.Filter { return inspect.Filter{Tag: tag} })
	requireOneOf(f, s.ids, func(id string) inspect.Filter { return inspect.Filter{ID: id} })
	byName := make(map[string][]inspect.Filter)
	for _, p := range s.properties {
		name, value, _ := strings.Cut(p, "=")
		byName[name] = append(byName[name], inspect.Filter{Properties: map[string]string{name: value}}, ofHeader(p))
	}
	f.OneOf = slices.AppendSeq(f.OneOf, maps.Values(byName))
	var c logCursor
	found, err := s.cursor.load(&c)
	if found {
		s.limits.From = max(s.limits.From, c.Next)
	}
	s.archived = inspect.ArchiveProgress{}
	maps.Copy(s.archived, c.Archived)
	return err
}

// each calls f for each selected record. It advances the cursor only after the output has been flushed.
func (s *selection) each(ctx context.Context, a *app, d *inspect.Dir, f func(*inspect.LogRecord, inspect.Batch) error) error {
	a.reportOmitted(ctx, d, &s.queueChoice, s.limits.From, s.filter.Since)
	next, n := s.limits.From, int64(0)
	var failed error
	batches := d.BatchFinder()
	defer batches.Close()
	var batch inspect.Batch
	records := func(yield func(inspect.LogRecord, error) bool) {
		for limits := s.limits; ; limits = (inspect.LogRange{From: next, To: batch.End}) {
			for r, err := range d.Log(ctx, limits, a.finding) {
				if s.limits.To > 0 && r.PhysicalOffset >= s.limits.To || !yield(r, err) {
					return
				}
			}
			// A writer may have finished the last batch in a segment that the walk had not listed.
			if batch.State != inspect.BatchWhole || next >= batch.End || next == limits.From {
				return
			}
		}
	}
	for r, err := range d.WithArchived(ctx, records, inspect.ArchiveOptions{Filter: s.filter, Range: s.limits, Progress: s.archived}, a.finding) {
		if ctx.Err() != nil {
			failed = s.cursor.resumable(ctx.Err())
			break
		}
		if err != nil {
			a.trouble(err)
			continue
		}
		batch = a.batchOf(batches, &r)
		if batch.State == inspect.BatchUnfinished && (s.messagesOnly || s.cursor != "") { // other records may take its place
			a.remark("stopped before the " + batch.String())
			break
		}
		if s.selects(d, &r) {
			s.trimToLimit(n)
			if err := f(&r, batch); err == nil {
				n += s.rows()
			} else if !errors.Is(err, errLeftOut) {
				failed = err
				break
			}
		}
		if r.Archive == "" {
			next = r.PhysicalOffset + int64(r.Size)
		}
		if s.limit > 0 && n >= s.limit {
			s.archived.Pass(&r)
			break
		}
	}
	if (failed == nil || ctx.Err() != nil) && s.cursor != "" {
		err := a.out.Flush()
		if err == nil {
			err = s.cursor.save(logCursor{next, s.archived})
		}
		failed = joinOnce(failed, err)
	}
	return failed
}

func (s *selection) selects(d *inspect.Dir, r *inspect.LogRecord) bool {
	if p := s.printer; p != nil {
		s.inner = nil
		if listsMessages(p.format) && systopic.Added(string(r.Topic)) {
			return false
		}
		if r.SysFlag.Has(message.FlagInnerBatch) && (p.unpacks() || s.where.given) {
			s.inner = d.Messages(&s.filter, r)
			return s.inner != nil
		}
	}
	if s.messagesOnly && systopic.Added(string(r.Topic)) {
		return !isBookkeeping(r)
	}
	return d.Match(&s.filter, r)
}

// print prints the record that selects has just accepted.
func (s *selection) print(r *inspect.LogRecord, batch inspect.Batch) error {
	if s.inner != nil {
		return s.printer.printAll(s.inner, batch)
	}
	return s.printer.print(r, batch)
}

// rows returns the number of rows for the record that selects has just accepted.
func (s *selection) rows() int64 { return max(1, int64(len(s.inner))) }

// trimToLimit drops the messages of a batch beyond --limit. A cursor cannot stop inside a record, so with one they stay.
func (s *selection) trimToLimit(printed int64) {
	if s.limit > 0 && s.cursor == "" && s.rows() > s.limit-printed {
		s.inner = s.inner[:s.limit-printed]
	}
}

func transactionFlag(s string) (*message.SysFlag, error) {
	var t message.SysFlag
	switch s {
	case "":
		return nil, nil
	case "none":
	case "prepared":
		t = message.FlagPrepared
	case "commit":
		t = message.FlagCommit
	case "rollback":
		t = message.FlagRollback
	default:
		return nil, fmt.Errorf("--transaction %s: must be none, prepared, commit or rollback", s)
	}
	return &t, nil
}
