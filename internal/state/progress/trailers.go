package progress

import (
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// trailersKey is the entry of the table that holds NextTrailer. As part of that table, it is saved and copied with the offsets.
const trailersKey = names.BatchTopic + "@" + names.BatchGroup

// NextTrailer returns the queue offset of the first trailer of a batch that the groups' offsets lack.
func (p *Tables) NextTrailer() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.nextTrailer()
}

func (p *Tables) nextTrailer() (next int64) {
	if marks, ok := p.offsets.Table.Get(trailersKey); ok {
		next, _ = marks.Get(batchlog.TrailerQueue)
	}
	return next
}

// ApplyTrailer sets offsets and moves NextTrailer in one step. It does nothing unless NextTrailer is still from.
func (p *Tables) ApplyTrailer(from, to int64, offsets []batchlog.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nextTrailer() != from {
		return
	}
	for _, o := range offsets {
		if !p.isNewer(o) {
			p.apply(o)
		}
	}
	if marks, ok := p.offsets.Table.Get(trailersKey); ok {
		marks.Set(batchlog.TrailerQueue, to)
	} else {
		p.offsets.Set(names.BatchTopic, names.BatchGroup, batchlog.TrailerQueue, to)
	}
	p.offsets.Sign = true
	p.MarkUnsaved()
}

// Replay calls apply, which applies the trailers that the loaded file lacks. If RocketMQ or an operator has written the file
// since the store did, an offset that they have moved is newer than those trailers, and stays. stop comes from the store's marker.
//
// The offset before a batch cannot show that alone, because the store's own program may have moved it after the last save.
// So the store signs the file. Earlier releases, whose markers lack Settled, did not.
func (p *Tables) Replay(stop *ownfile.CleanStop, apply func() error) error {
	p.KeepSignature()
	if stop != nil && stop.Settled != nil && !p.offsets.Signed() && p.offsets.Table.Len() > 0 {
		p.newer = map[batchlog.Offset]bool{}
		defer func() { p.newer = nil }()
	}
	return apply()
}

// KeepSignature makes saves sign the file if it was signed when it was loaded.
func (p *Tables) KeepSignature() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.offsets.Signed() {
		p.offsets.Sign = true
		p.signed.Store(true)
	}
}

// isNewer reports whether another program has moved an offset. The first trailer that names the offset decides.
func (p *Tables) isNewer(o batchlog.Offset) bool {
	if p.newer == nil {
		return false
	}
	key := batchlog.Offset{Topic: o.Topic, Group: o.Group, QueueID: o.QueueID}
	if _, known := p.newer[key]; !known {
		at, ok := p.offsets.At(o.Topic, o.Group, o.QueueID)
		moved, removed := ok && at >= 0 && at != o.Before, !ok && o.Before >= 0
		p.newer[key] = moved || removed
	}
	return p.newer[key]
}

// SignNext makes sure that the file is signed before the next record is stored. Call it before each trailer with offsets.
func (p *Tables) SignNext() {
	if p.signed.Load() {
		return
	}
	p.saveMu.Lock()
	defer p.saveMu.Unlock()
	if p.signed.Load() { // by the save that held saveMu
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offsets.Sign = true
	p.Postponed.Add(postponed.Progress)
	p.MarkUnsaved()
}

// UndoTrailer takes back an offset of a batch that is cut. If the cut is interrupted, the file lacks a trailer that stays in the log.
// So the next save signs the file, and [Tables.Replay] does not take this change for that of another program.
func (p *Tables) UndoTrailer(o batchlog.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offsets.Sign = true
	at, ok := p.offsets.At(o.Topic, o.Group, o.QueueID)
	setBack := at < o.Before && at != o.Offset
	overruled := !ok || setBack // since the batch
	if o.Offset >= 0 && overruled {
		return
	}
	o.Offset = o.Before
	p.apply(o)
	p.MarkUnsaved()
}

// apply sets or removes one offset of a batch.
func (p *Tables) apply(o batchlog.Offset) {
	if o.Offset >= 0 {
		p.set(o.Topic, o.Group, o.QueueID, o.Offset)
		return
	}
	p.OnChange(o.Topic, o.Group, o.QueueID)
	key := o.Topic + "@" + o.Group
	if queues, ok := p.offsets.Table.Get(key); ok {
		queues.Delete(o.QueueID)
		if queues.Len() == 0 {
			p.offsets.Table.Delete(key)
		}
	}
}
