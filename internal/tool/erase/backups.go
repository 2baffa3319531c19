package erase

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/history"
)

// SearchBackup says what a backup still holds of the messages, or returns "". It also finds those that the store has deleted.
// It reads from the newest object backwards, and stops at the first match. Call it last; it works after Close.
func (p *Plan) SearchBackup(ctx context.Context, l *history.Listing, progress func(done, total int64)) (string, error) {
	if p.opts.Match != nil {
		p.opts.Match = p.opts.Probe // the count of skipped records is about the store
	}
	objects := slices.Concat(l.States, l.Files, l.Packs)
	var done, total int64
	for _, o := range objects {
		total += o.Size
	}
	for _, o := range slices.Backward(objects) {
		c, err := fetch(ctx, l, o)
		if err != nil {
			return "", err
		}
		if p.holdsText(c) {
			return describeHeld(l, o), nil
		}
		done += o.Size
		progress(done, total)
	}
	return "", nil
}

// fetch returns the plain bytes of an object. States and their files hold the records of compaction logs and tiered storage.
func fetch(ctx context.Context, l *history.Listing, o history.Object) (c contents, err error) {
	c = contents{base: -1, nextData: func(at int) int { return at }}
	if o.IsPack() {
		c.base = o.From
		c.b, err = l.Read(ctx, o)
	} else {
		c.b, err = l.Fetch(ctx)(o.String())
	}
	return c, err
}

// holdsText reports whether some bytes hold a message that is chosen or matches, and is not blank yet.
func (p *Plan) holdsText(c contents) (found bool) {
	f := &file{base: c.base}
	for in := range c.pieces() {
		if in.condition == scrap || isBookkeeping(&in.rec) {
			continue
		}
		eachMessage(&in.rec, func(m *record) {
			if found || isErased(m) {
				return
			}
			if found = p.isChosen(in, m); !found && p.opts.Match != nil {
				stored, atHome := p.matches(f, in, m)
				found = stored || atHome
			}
		})
		if found {
			break
		}
	}
	return found
}

// describeHeld says what must go with the newest object that holds a message. Pruning deletes the oldest objects first.
func describeHeld(l *history.Listing, newest history.Object) string {
	const (
		holds = "the backup still holds such a message, and a restore brings it back; backup prune would have to delete "
		or    = "; or back up to a new URL after the erase, and delete this one"
	)
	if !newest.IsPack() {
		return fmt.Sprintf(holds+"%s, and so every state from before the erase"+or, newest)
	}
	var packs, bytes int64
	for _, o := range l.Packs {
		if o.To <= newest.To {
			packs, bytes = packs+1, bytes+o.Size
		}
	}
	return fmt.Sprintf(holds+"the log up to offset %d and %s (packs: %d, bytes: %d), which the store must delete first"+or,
		newest.To, history.TimeText(newest.Time), packs, bytes)
}
