package replicated

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// headerSum returns the checksum that an entry carries in raft's field Extensions. It covers what the checksum of a
// command leaves out. Entries of older releases have none.
func headerSum(l *raft.Log) []byte {
	data := l.Data
	if l.Type == raft.LogCommand {
		data = data[:min(len(data), entryHeaderSize)]
	}
	b := append(binary.BigEndian.AppendUint64(make([]byte, 0, 9), l.Term), byte(l.Type))
	return binary.BigEndian.AppendUint32(b[:0], extendChecksum(checksum(b), data))
}

// checkLog returns an error unless l is the intact entry with an index.
func checkLog(l *raft.Log, index uint64) error {
	switch {
	case l.Index != index || l.Type > raft.LogConfiguration || len(l.Extensions) > 0 && !bytes.Equal(l.Extensions, headerSum(l)):
		return errors.New("damaged header")
	case l.Type == raft.LogCommand:
		return checkEntry(l.Data)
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
func (f *raftFiles) examine() error {
	snap, err := f.lastSnapshot()
	if err == nil {
		err = checkSnapshot(snap)
	}
	if err == nil {
		err = f.dropDamage(position{snap.Term, snap.Index})
	}
	if err != nil {
		return err
	}
	last := later(f.last(), position{snap.Term, snap.Index})
	err = f.witness.noteDurably(func(t *testimony) { t.Doubt, t.Last = t.Doubt || last.before(t.Last), later(t.Last, last) })
	return errors.Join(err, f.skipForgottenVote())
}

// checkSnapshot checks the description of a snapshot, which has no checksum. With a wrong term, a member could win an
// election that it must lose.
func checkSnapshot(s *raft.SnapshotMeta) error {
	garbled := func(v raft.Server) bool { return !strings.HasPrefix(string(v.Address), string(v.ID)+"@") }
	if s.ID != "" && (s.Version == 0 || !strings.HasPrefix(s.ID, fmt.Sprintf("%d-%d-", s.Term, s.Index)) ||
		slices.ContainsFunc(s.Configuration.Servers, garbled)) {
		return fmt.Errorf("meta.json of snapshot %q is damaged", s.ID)
	}
	return nil
}

// dropDamage removes unreadable entries: up to the snapshot with all older entries, and after it with all newer ones.
func (f *raftFiles) dropDamage(snap position) error {
	first, err := f.FirstIndex()
	last, lastErr := f.LastIndex()
	if err := errors.Join(err, lastErr); err != nil || last == 0 {
		return err
	}
	var l raft.Log
	var front uint64
	term := snap.Term
	for i := first; i <= last && err == nil; i++ {
		switch damage := f.read(i, &l); {
		case damage == nil:
			term = max(term, l.Term)
		case errors.Is(damage, errNewer):
			return fmt.Errorf("entry %d: %w", i, damage)
		case i <= snap.Index:
			front = i
		default:
			if err = f.witness.doubt(later(f.last(), position{term, last})); err == nil {
				err = f.writeAheadLog.DeleteRange(i, last)
			}
			last = i
		}
	}
	if err != nil || front == 0 {
		return err
	}
	return f.writeAheadLog.DeleteRange(0, front)
}

// positionOf returns the position of an entry, or zero if it cannot be read.
func (f *raftFiles) positionOf(index uint64) position {
	var l raft.Log
	if f.read(index, &l) != nil {
		return position{}
	}
	return position{l.Term, l.Index}
}

// last returns the position of the newest entry, or zero.
func (f *raftFiles) last() position {
	index, _ := f.LastIndex() // 0 after a failure
	return f.positionOf(index)
}

// The keys under which raft stores its term and its last vote.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
)

// votes returns raft's term, and a checksum of it and of the last vote.
func (f *raftFiles) votes() (term uint64, sum uint32, err error) {
	for _, key := range []string{keyTerm, keyVoteTerm, keyCandidate} {
		value, err := f.Get([]byte(key))
		if err != nil {
			return 0, 0, err
		}
		sum = extendChecksum(sum, value)
	}
	term, err = f.GetUint64([]byte(keyTerm))
	return term, sum, err
}

func (f *raftFiles) noteVotes() error {
	term, sum, err := f.votes()
	if err != nil {
		return err
	}
	return f.witness.note(func(t *testimony) { t.Term, t.Votes = term, sum })
}

// skipForgottenVote moves on to a term in which the member has not voted, if its term or vote has changed on the disk.
// After damage, the database falls back to its previous content without a word.
func (f *raftFiles) skipForgottenVote() error {
	term, sum, err := f.votes()
	if t := f.witness.says(); err == nil && t.Term > 0 && term <= t.Term && sum != t.Votes {
		err = f.WAL.SetUint64([]byte(keyTerm), t.Term+1)
	}
	if err != nil {
		return err
	}
	return f.noteVotes()
}
