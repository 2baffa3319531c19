package remedy

import (
	"cmp"
	"maps"
)

// Action is a way to deal with a finding.
type Action int

// The actions, in the order in which to take them. Recovery refuses much of what needs work by hand, and the other files are
// derived from the log.
const (
	FinishRepair  Action = iota - 4
	MoveStore            // do Remedy.Task, because no repair works on this file system
	RepairSegment        // do Remedy.Task, which loses nothing
	BringLogBack
	ByHand // do Remedy.Task
	Copy
	Explain
	MoveAside // a file that does not belong in its folder
	RestoreConfig
	RebuildFirst // for a file that recover refuses
	FillGap
	CopyOrSkip
	SkipDamage
	AcceptLoss
	CutTail
	Convert
	Rebuild
	RebuildCheckpoint
	ReopenTransactions // a recovery that reads the half messages from the first one on
	Recover
	RepairCompaction
)

// RenameSegment is the task for a file that is named after a missing segment of the log.
const RenameSegment = "rename or unpack the file, so that its name is only the 20 digits; move it away only if its messages are not wanted"

// InPlace reports whether the action changes the store with storectl.
func (a Action) InPlace() bool { return a == FinishRepair || a.Repairs() }

// Repairs reports whether the verb repair takes the action.
func (a Action) Repairs() bool { return a >= MoveAside && a != Convert }

// Loses reports whether the action gives up a part of the log.
func (a Action) Loses() bool { return FillGap <= a && a <= CutTail }

// Recovers reports whether the action needs a recovery.
func (a Action) Recovers() bool { return a.Loses() || a == Recover || a == ReopenTransactions }

// Blocks reports whether no repair may begin before the action is done.
func (a Action) Blocks() bool { return a < ByHand }

// WaitsFor reports whether a should be left out after an earlier action, which may make it unnecessary or impossible.
func (a Action) WaitsFor(earlier Action) bool {
	if a <= Copy {
		return a == Copy && earlier == RepairSegment
	}
	return earlier.Blocks()
}

// Remedy is the advice for a finding.
type Remedy struct {
	Reason string // what the finding means for the users of the store
	Action Action
	Task   string // for ByHand, MoveStore and RepairSegment; for another action, a condition that follows its text
	// File and Offset are the arguments of Explain.
	File, Offset string
}

// TextFor returns what to do.
func (r Remedy) TextFor(s Store) string {
	if s.Archive && r.Action.InPlace() {
		return "unpack the archive and check the directory; an archive cannot be repaired"
	}
	if r.Action.Recovers() && s.GuessSizes != nil {
		sizes := maps.Collect(maps.All(s.GuessSizes()))
		maps.Copy(sizes, s.Sizes)
		if len(sizes) > len(s.Sizes) {
			s.Sizes = sizes
			r.Task += " (the size is a guess: use the broker's if you know it)"
		}
	}
	return r.steps().TextFor(s) + r.Task
}

func (r Remedy) steps() *Text {
	repair, accept := Run("repair"), Run("repair", "--accept-loss")
	switch r.Action {
	case FinishRepair:
		return Textf("run %v before the store is opened for writing; if it was opened since, move the journal away instead", FinishOrUndo())
	case BringLogBack: // no command to paste: the usual cause is a disk that is not mounted
		return Textf("start no broker; bring the log back: mount its disk, name its directories (--commitlog), or restore it from a replica or a backup; " +
			"if it is gone for good, see the flag --start-anew of recover")
	case Copy:
		return Textf("restore the file from a replica or a backup of the same moment")
	case Explain:
		return Textf("decode the record with %v and compare it with a replica; if they differ, restore the file from there", Run("explain", Quote(cmp.Or(r.File, "FILE")), cmp.Or(r.Offset, "OFFSET")))
	case MoveAside, RestoreConfig, Rebuild, RebuildFirst, RebuildCheckpoint, ReopenTransactions:
		return Textf("stop the broker and run %v", repair)
	case FillGap:
		return Textf("restore the missing files from a replica or a backup, or name their directories with --commitlog; "+
			"if there is no copy, stop the broker and run %v", accept)
	case CopyOrSkip:
		return Textf("%v; if it was cut short and there is no copy, stop the broker and run %v", Remedy{Action: Copy}, accept)
	case SkipDamage:
		return Textf("stop the broker and run %v, which keeps all good records; fetch the lost ones from a replica", accept)
	case AcceptLoss:
		return Textf("if the log was copied incompletely, copy it again; otherwise stop the broker and run %v", accept)
	case CutTail:
		return Textf("stop the broker and run %v, which cuts the damaged end of the log", Run("recover"))
	case Recover:
		return Textf("stop the broker and run %v", Run("recover"))
	case RepairCompaction:
		return Textf("stop the broker and run %v; it takes what it can from the commit log, and only a backup has the rest", repair)
	case Convert:
		return Textf("this kind of store is not repaired in place: restore it from a replica, or make a plain copy with %v", Run("convert", "--to", "NEW"))
	}
	return Textf("")
}

// FinishOrUndo returns the two commands that end an unfinished repair.
func FinishOrUndo() *Text {
	return Textf("%v or %v", Run("repair", "--finish"), Run("repair", "--undo"))
}
