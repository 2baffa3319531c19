// Package repair fixes a damaged store directory in steps that can be undone. No other process may have the store open.
// The packages of forensics find the damage and never write.
//
//	r, err := repair.Open(fsys)
//	if err != nil {
//		return err
//	}
//	defer r.Close()
//	journal, err := r.Skip(ctx) // r.Undo() restores every byte
//
// [Repair.All] does what a check has found, and calls the other repairs on a draft of the store.
//
// All steps of a repair are planned first: overwrite bytes, move a file aside, add a file, resize a file. Each repair has a
// journal folder, lost+found/repair.<number>:
//
//	journal.json   the steps and the state: begun, done, undoing, undone
//	old.<n>        the bytes that step n overwrites
//	new.<n>        the bytes or the file that step n writes
//	aside/…        files that were moved aside, under their former paths
//
// The journal is durable before the first step, and each step before the next. Steps can be repeated safely, so an interrupted
// repair can be completed ([Repair.Finish]) or reverted ([Repair.Undo]). Until then no other repair starts. Undo reverts the
// newest repair first, and refuses if the store has changed since.
package repair
