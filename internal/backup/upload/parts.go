package upload

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

// maxWaiting limits the bytes of parts that wait in memory.
const maxWaiting = 8 << 20

// parts stores each large part of a file once. New parts wait, because their state may turn out to be unchanged.
type parts struct {
	opts    *Options
	time    int64 // of the state that is being read, in ms
	byHash  map[pack.Hash]*part
	waiting int // bytes
}

type part struct {
	name   string
	object []byte // nil once the bucket has it
}

// adopt records which parts of a state the bucket has.
func (p *parts) adopt(listed []history.Object, s *saved.State) {
	used := objectsOf(s)
	for _, o := range listed {
		if used[o.String()] {
			p.byHash[o.Hash] = &part{name: o.String()}
		}
	}
}

// adoptOrphans records the parts whose state has not followed. If the clock is behind, the next state would give them the same names.
// Pruning leaves them, because they are later than the newest state.
func (p *parts) adoptOrphans(l *history.Listing) {
	newest := history.Newest(l.States).Time
	for _, o := range l.Files {
		if o.Time > newest {
			p.byHash[o.Hash] = &part{name: o.String()}
		}
	}
}

// add returns the name of the object with some content.
func (p *parts) add(ctx context.Context, content []byte) (string, error) {
	if p.waiting > maxWaiting {
		if err := p.flush(ctx); err != nil {
			return "", err
		}
	}
	name, object, err := p.opts.Keys.SealFile(content)
	if err != nil {
		return "", err
	}
	name.Time = p.time
	if p.byHash[name.Hash] == nil {
		p.byHash[name.Hash], p.waiting = &part{name.String(), object}, p.waiting+cap(object)
	}
	return p.byHash[name.Hash].name, ctx.Err()
}

func (p *parts) flush(ctx context.Context) error {
	for _, part := range p.byHash {
		if part.object == nil {
			continue
		}
		if err := p.opts.Bucket.Put(ctx, part.name, part.object); err != nil {
			return err
		}
		part.object, p.waiting = nil, p.waiting-cap(part.object)
	}
	return nil
}

// stored returns the names of the parts that have been uploaded.
func (p *parts) stored() map[string]bool {
	names := map[string]bool{}
	for _, part := range p.byHash {
		if part.object == nil {
			names[part.name] = true
		}
	}
	return names
}

// keep forgets the parts that some states do not use, because pruning may delete those.
func (p *parts) keep(states ...*saved.State) {
	used := objectsOf(states...)
	for hash, part := range p.byHash {
		if !used[part.name] {
			delete(p.byHash, hash)
			p.waiting -= cap(part.object)
		}
	}
}

func objectsOf(states ...*saved.State) map[string]bool {
	names := map[string]bool{}
	for _, s := range states {
		if s != nil {
			for name := range s.Objects() {
				names[name] = true
			}
		}
	}
	return names
}
