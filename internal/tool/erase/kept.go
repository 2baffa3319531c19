package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// A kept file never changes while the list has it. So erase writes its live records into a new file, and commits a new list. The
// old file is then left over, with all its dead records, and is deleted. After a crash the next run deletes it.

// findKept marks the kept files that the list has.
func (p *Plan) findKept(context.Context) (err error) {
	if p.shelf, err = kept.Open(p.fsys); err != nil { // nothing is read through it, so it needs no closing
		return err
	}
	list := p.shelf.List()
	for _, f := range p.files {
		if i := slices.IndexFunc(list.Files, func(k kept.File) bool { return k.Name() == f.name }); i >= 0 {
			f.kept, f.raw = &list.Files[i], true
		}
	}
	return nil
}

// replaceKept removes the chosen pieces of a kept file from the store.
func (p *Plan) replaceKept(ctx context.Context, f *file) error {
	if f.kept == nil { // it was left over, and Apply has deleted it
		return nil
	}
	err := p.view(f, func(c contents) error {
		if err := p.commitSuccessor(ctx, f, c.b); err != nil {
			return err
		}
		return p.scrubKept(f, c.b)
	})
	_, failure := p.shelf.Tidy()
	return errors.Join(err, failure)
}

// commitSuccessor writes the live records of a kept file again, and lists them there. The old records are in b.
func (p *Plan) commitSuccessor(ctx context.Context, f *file, b []byte) error {
	list := p.shelf.List()
	var w *kept.Writer
	var next kept.File
	err := p.shelf.Create(func(to io.Writer, number int64) (err error) {
		w = kept.NewWriter(to, number)
		if err := p.copyLive(ctx, list, f, b, w); err != nil {
			return err
		}
		next, err = w.Finish()
		return err
	})
	if err != nil {
		return err
	}
	return p.shelf.Commit(list.With(next, w.Runs, nil))
}

// copyLive adds the records that the list names in a file to w. A damaged record stays damaged.
func (p *Plan) copyLive(ctx context.Context, list *kept.List, f *file, b []byte, w *kept.Writer) error {
	deriver, err := p.deriver()
	if err != nil {
		return err
	}
	h, err := p.fsys.OpenFile(f.name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = h.Close() }() // only read
	old := &kept.Content{File: *f.kept, ReaderAt: h}
	slices.SortFunc(f.chosen, func(a, b span) int { return a.at - b.at })
	var m kept.Message
	add := func(q names.Queue, at, number int64) error {
		row, raw, damage := old.Record(number, m.Record)
		if len(raw) == 0 {
			return fmt.Errorf("%w: put the file back from a backup, and erase again", damage)
		}
		if err := p.blankWithin(f, b, raw, int(row.Position)); err != nil {
			return err
		}
		m = kept.Message{Queue: q, Offset: at, Unit: row.Unit, Record: raw, Damaged: damage != nil}
		if r, err := commitlog.Decode(raw); err == nil {
			m.Keys = derive.IndexKeys(deriver, &r)
		}
		return cmp.Or(ctx.Err(), w.Add(&m))
	}
	for _, q := range list.SortedQueues() {
		for _, run := range list.Queues[q].Runs {
			for at := run.From; at < run.To && run.File == old.Number; at++ {
				if err := add(q, at, run.Row+at-run.From); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// deriver returns the rules by which the store finds the keys of a record.
func (p *Plan) deriver() (*derive.Deriver, error) {
	id, err := derive.Identify(p.fsys)
	if err != nil {
		return nil, err
	}
	rules, err := dialect.Parse(id.Line)
	if err != nil {
		return nil, err
	}
	return derive.New(rules, "")
}

// blankWithin applies the changes of a file to raw, a copy of b from a position on. A damaged piece may cross the bounds of records.
func (p *Plan) blankWithin(f *file, b, raw []byte, position int) error {
	i := sort.Search(len(f.chosen), func(i int) bool { return f.chosen[i].at+f.chosen[i].size > position })
	for _, s := range f.chosen[i:] {
		if s.at >= position+len(raw) {
			break
		}
		fresh, err := p.blanked(s.read(b[s.at:][:s.size]))
		if err != nil {
			return err
		}
		copy(raw[max(0, s.at-position):], fresh.raw[max(0, position-s.at):])
	}
	return nil
}

// scrubKept makes the changes in a file that has left the list, so that the blocks that it frees lack the text too.
func (p *Plan) scrubKept(f *file, b []byte) error {
	if inode(f.info) == 0 || isLinked(p.fsys, f.name) {
		return nil
	}
	old, err := p.fsys.OpenFile(f.name, os.O_RDWR, 0)
	if err != nil {
		return nil //nolint:nilerr // a read-only file can still be deleted
	}
	if err = p.patch(f, b, old); err == nil {
		err = old.Sync()
	}
	return errors.Join(err, old.Close())
}
