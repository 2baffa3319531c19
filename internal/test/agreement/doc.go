// Package agreement tests that the store, recovery and the tools give the log one meaning.
//
// A [Subject] is a closed store. A [Way] asks about it, copies it or cuts its log, and returns [Facts]. All ways to ask and to
// copy must return the facts of the original. All ways to cut must return the facts of a store that never had the cut records.
// The simulation gives its own stores to the same ways.
//
// A case is a file in testdata. It has one step on each line, and then the facts that it must lead to:
//
//	# A delayed message whose delivery is cut arrives again.
//	delay Orders d 1m
//	cut-here
//	wait 1m
//	---- outcome
//	end Orders/0: 1
//	messages Orders/0: 0:d
//	---- after the cut
//	arrives Orders/0: d
//	delays: 1
//
// Empty and zero facts are left out. If a cut cannot bring back the earlier state, its only fact is "says: WORD". Each way must
// then refuse or warn with that word, before it changes anything.
//
// The cases in testdata/damage have each of their records damaged in turn. All ways to skip the damage must return the same facts,
// and leave the same log, units and saved ends. The case lists what changes:
//
//	---- after damage
//	without Orders/0 1:b
//	  messages Orders/0: 0:a 2:c
//	  units Orders/0: 0:a 1:- 2:c
//
// To add a step, a question or a way, add an entry to the list in steps.go, questions.go or ways.go. The flag -update writes the
// facts of the first way into the cases. Check them before you keep them.
package agreement
