package progress

import (
	"github.com/rocketstore/rocketstore/internal/batchlog"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// notesKey is the entry of the table that holds NextNote. As part of that table, it is saved and copied with the offsets.
const notesKey = systopic.Batch + "@" + systopic.BatchGroup

// NextNote returns the queue offset of the first note of a batch that the groups' offsets lack.
func (p *Tables) NextNote() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nextNote()
}

func (p *Tables) nextNote() (next int64) {
	if marks, ok := p.offsets.Table.Get(notesKey); ok {
		next, _ = marks.Get(batchlog.NoteQueue)
	}
	return next
}

// ApplyNote sets offsets and moves NextNote in one step. It does nothing unless NextNote is still from.
func (p *Tables) ApplyNote(from, to int64, offsets []batchlog.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nextNote() != from {
		return
	}
	for _, o := range offsets {
		p.offsets.Set(o.Topic, o.Group, o.QueueID, o.Offset)
	}
	if marks, ok := p.offsets.Table.Get(notesKey); ok {
		marks.Set(batchlog.NoteQueue, to)
	} else {
		p.offsets.Set(systopic.Batch, systopic.BatchGroup, batchlog.NoteQueue, to)
	}
	p.MarkUnsaved()
}

// RemoveOffset removes a group's offset in one queue.
func (p *Tables) RemoveOffset(topic, group string, queueID int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := topic + "@" + group
	if offsets, ok := p.offsets.Table.Get(key); ok {
		if offsets.Delete(queueID); offsets.Len() == 0 {
			p.offsets.Table.Delete(key)
		}
		p.MarkUnsaved()
	}
}
