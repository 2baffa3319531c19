// Package check compares a whole store with its commit log.
//
// A checker reads the log once and hands each record to three parts: for the queues, the index and the transactions. Each
// part then examines what matched no record. The checkpoint, the archives, the settings and the timers come last. The parts
// share a reporter, which merges and limits the findings, and a checkedLog, which knows where the log is damaged.
// They also share a tally, which counts the messages behind the findings.
package check
