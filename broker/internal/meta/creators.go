package meta

import (
	"net/netip"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// The beginnings of the keys of [ownfile.Creators].
const topicKey, groupKey, lightKey = "topic:", "group:", "light:"

// Creators is config/rocketstoreCreators.json in memory. A topic or group without an entry belongs to nobody.
//
// The periodic save writes it, so that a creation waits for no second file. A crash can then cost the latest entries, and
// their creator gets that much again, from its reserve. At a limit the file is written at once, so this cannot repeat.
type Creators struct {
	table[ownfile.Creators, ownfile.Creator]
}

// NewCreators returns an empty table.
func NewCreators() *Creators {
	file := &ownfile.Creators{}
	return &Creators{table[ownfile.Creators, ownfile.Creator]{file: file, header: &config.Header{}, entries: &file.Content.Creators}} // the file has no version
}

func (c *Creators) record(key string, by share.Owner, inReserve bool) {
	if by == (share.Owner{}) {
		return
	}
	creator := &ownfile.Creator{Account: by.Account, InReserve: inReserve}
	if by.Address.IsValid() {
		creator.Address = by.Address.String()
	}
	c.apply(func() bool {
		c.entries.Set(key, creator)
		return true
	})
}

// take counts a new topic or group in a ledger, and reports whether there was room.
func (c *Creators) take(l *share.Ledger, key string, by share.Owner, limit int, r share.Reserve) bool {
	before := l.Reserved(by)
	if !l.Take(by, 1, int64(limit), r) {
		return false
	}
	c.record(key, by, l.Reserved(by) > before)
	return true
}

// restore counts an existing topic or group in a ledger.
func (c *Creators) restore(l *share.Ledger, key string) {
	var creator ownfile.Creator // nobody, unless it has an entry
	c.ReadEntry(key, func(known *ownfile.Creator) { creator = *known })
	address, _ := netip.ParseAddr(creator.Address) // an account has none
	l.Restore(share.Owner{Account: creator.Account, Address: address}, 1, creator.InReserve)
}

// SaveIf writes the file now if a limit is reached. The periodic save reports a failure.
func (c *Creators) SaveIf(full bool) {
	if full {
		_ = c.SaveEdits()
	}
}

func (c *Creators) forget(key string) {
	c.apply(func() bool {
		_, known := c.entries.Get(key)
		c.entries.Delete(key)
		return known
	})
}

// Prune drops the entries of what a crash or another program has removed.
func (c *Creators) Prune(t *Topics, g *ConsumerGroups) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	g.mu.RLock()
	defer g.mu.RUnlock()
	gone := func(key string) bool {
		if name, isTopic := strings.CutPrefix(key, topicKey); isTopic {
			_, listed := t.entries.Get(name)
			return !listed
		}
		name, isGroup := strings.CutPrefix(key, groupKey)
		_, listed := g.entries.Get(name)
		return isGroup && !listed && !g.unlisted[name]
	}
	c.apply(func() bool { return c.entries.DeleteFunc(gone) > 0 })
}

// ClaimLight records that waiting messages keep the room for a light queue until a time in Unix ms.
func (c *Creators) ClaimLight(name string, until int64) {
	c.apply(func() bool {
		c.entries.Set(lightKey+name, &ownfile.Creator{Until: until})
		return true
	})
}

// KeepLight calls keep for each claim, and drops those for which it returns false.
func (c *Creators) KeepLight(keep func(name string, until int64) bool) {
	c.apply(func() bool {
		ended := map[string]bool{}
		for key, creator := range c.entries.All() {
			if name, isLight := strings.CutPrefix(key, lightKey); isLight && !keep(name, creator.Until) {
				ended[key] = true
			}
		}
		return len(ended) > 0 && c.entries.DeleteFunc(func(key string) bool { return ended[key] }) > 0
	})
}
