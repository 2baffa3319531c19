// Package system reads what the kernel counts about this process, the processors and a disk.
package system

import "time"

// Counters only grow. Those that the system does not have stay 0.
type Counters struct {
	At          time.Time
	Read        int64         // bytes that this process has read from devices
	Own         time.Duration // processor time of this process, in the kernel too
	All, Others time.Duration // time of all processors, and what other programs took of it
	DiskBusy    time.Duration
	Written     int64 // bytes that the disk got from all programs, with the file system's journal
}
