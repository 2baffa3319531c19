// Package state is the layer of the rules for what a log means: what derives from a record, what waits, and what is removed.
//
// The running store, recovery and the tools all ask such questions, for example which delayed messages still wait. With a rule
// of its own in each, a tool could report one thing and the next opening do another. So each question has one home, in a package
// of this layer, and they all call it. The suite internal/test/agreement tests that their answers agree.
//
// A rule must therefore work with or without an open store. It reads queues through a [Source], which an open store and a
// directory both implement, and reads the log through a [Log]. It starts no goroutine and leaves locking to its caller.
// Only progress.Tables has locks, because consumers and services share it.
//
// Its packages may import format and the layers below it.
package state
