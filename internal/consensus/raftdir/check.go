package raftdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
)

// headerSum returns the checksum that an entry carries in raft's field Extensions. It covers what the checksum of a
// command leaves out. Entries of older releases have none.
func (d *Dir) headerSum(l *raft.Log) []byte {
	data := l.Data
	if l.Type == raft.LogCommand {
		data = data[:min(len(data), d.opts.Commands.HeaderSize)]
	}
	b := append(binary.BigEndian.AppendUint64(make([]byte, 0, 9), l.Term), byte(l.Type))
	return binary.BigEndian.AppendUint32(b[:0], peerrepair.ExtendSum(checksum(b), data))
}

// checkLog returns an error unless l is the intact entry with an index.
func (d *Dir) checkLog(l *raft.Log, index uint64) error {
	wrongSum := len(l.Extensions) > 0 && !bytes.Equal(l.Extensions, d.headerSum(l))
	switch {
	case l.Index != index || l.Type > raft.LogConfiguration || wrongSum:
		return errors.New("damaged header")
	case l.Type == raft.LogCommand:
		return d.opts.Commands.Check(l.Data)
	case l.Type != raft.LogConfiguration && len(l.Data) > 0:
		return errors.New("damaged type")
	}
	return nil
}

// catchPanic turns a panic of f into an error. raft-wal and its database panic on some damage.
func catchPanic(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("damaged file: %v", v)
		}
	}()
	return f()
}

// examine compares raft's files with the witness, before raft uses them. It removes damaged entries, and records a doubt if
// the member has lost any.
func (d *Dir) examine() error {
	snap, err := d.Snapshots.Last()
	if err == nil {
		err = checkSnapshot(snap)
	}
	if err == nil {
		err = d.dropDamage(Position{snap.Term, snap.Index})
	}
	if err != nil {
		return err
	}
	last := Later(d.Last(), Position{snap.Term, snap.Index})
	err = d.witness.updateDurably(func(t *Testimony) {
		t.Doubt = t.Doubt || last.Before(t.Last)
		t.Last = Later(t.Last, last)
	})
	if err != nil {
		return err // any later update would put this boot's id on a testimony that lags
	}
	return d.skipForgottenVote()
}

// dropDamage removes unreadable entries: up to the snapshot with all older entries, and after it with all newer ones.
func (d *Dir) dropDamage(snap Position) error {
	first, err := d.FirstIndex()
	last, lastErr := d.LastIndex()
	if err := errors.Join(err, lastErr); err != nil || last == 0 {
		return err
	}
	var l raft.Log
	var front uint64
	term := snap.Term
	for i := first; i <= last && err == nil; i++ {
		switch damage := d.read(i, &l); {
		case damage == nil:
			term = max(term, l.Term)
		case errors.Is(damage, ErrNewer):
			return fmt.Errorf("entry %d: %w", i, damage)
		case i <= snap.Index:
			front = i
		default:
			if err = d.witness.doubt(Later(d.Last(), Position{term, last})); err == nil {
				err = d.writeAheadLog.DeleteRange(i, last)
			}
			last = i
		}
	}
	if err != nil || front == 0 {
		return err
	}
	return d.writeAheadLog.DeleteRange(0, front)
}

// positionOf returns the position of an entry, or zero if it cannot be read.
func (d *Dir) positionOf(index uint64) Position {
	var l raft.Log
	if d.read(index, &l) != nil {
		return Position{}
	}
	return Position{l.Term, l.Index}
}

// Last returns the position of the newest entry, or zero.
func (d *Dir) Last() Position {
	index, _ := d.LastIndex() // 0 after a failure
	return d.positionOf(index)
}

// The keys under which raft stores its term and its last vote.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
)

// votes returns raft's term, and a checksum of it and of the last vote.
func (d *Dir) votes() (term uint64, sum uint32, err error) {
	for _, key := range []string{keyTerm, keyVoteTerm, keyCandidate} {
		value, err := d.Get([]byte(key))
		if err != nil {
			return 0, 0, err
		}
		sum = peerrepair.ExtendSum(sum, value)
	}
	term, err = d.GetUint64([]byte(keyTerm))
	return term, sum, err
}

func (d *Dir) trackVotes() error {
	term, sum, err := d.votes()
	if err != nil {
		return err
	}
	return d.witness.update(func(t *Testimony) { t.Term, t.Votes = term, sum })
}

// skipForgottenVote moves on to a term in which the member has not voted, if its term or vote has changed on the disk.
// After damage, the database falls back to its previous content without a word.
func (d *Dir) skipForgottenVote() error {
	term, sum, err := d.votes()
	if t := d.witness.says(); err == nil && t.Term > 0 && term <= t.Term && sum != t.Votes {
		err = d.meta.SetStable([]byte(keyTerm), binary.LittleEndian.AppendUint64(nil, t.Term+1))
	}
	if err != nil {
		return err
	}
	return d.trackVotes()
}

// checksum returns the CRC-32C of b.
func checksum(b []byte) uint32 { return peerrepair.ExtendSum(0, b) }
