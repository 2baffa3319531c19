// Package timerlog reads and writes the files of RocketMQ 5's timer: the timer log, the wheel and the checkpoint.
//
// A message that waits for its delivery time is a record in the topic rmq_sys_wheel_timer. The three files tell
// RocketMQ when to look at it. The wheel has one [Slot] for each second. A slot points to a chain of units in the timer
// log, and each [Unit] points to a record. The [Checkpoint] names the next slot to deliver, and the first record that
// has no unit yet. All integers are big-endian.
//
// rocketstore finds its own timers in the commit log. It calls [Write] so that RocketMQ can continue the directory.
package timerlog

import (
	"errors"
	"fmt"
	"io"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The names of the timer's files inside a store directory.
const (
	Dir            = layout.TimerLog
	WheelFile      = layout.TimerWheel
	CheckpointFile = layout.TimerCheckpoint
)

// RocketMQ's defaults for the settings in [Shape].
const (
	defaultFileSize  = 100 << 20
	defaultPrecision = 1000
)

func corrupt(file string, offset int64, format string, args ...any) error {
	return &mappedfile.CorruptError{File: file, Offset: offset, Err: fmt.Errorf(format, args...)}
}

// readFull fills b from f. A file that ends too early is corrupt.
func readFull(f mappedfile.File, b []byte, offset int64) error {
	n, err := f.ReadAt(b, offset)
	if n == len(b) {
		return nil
	}
	if errors.Is(err, io.EOF) {
		return corrupt(f.Name(), offset, "the file has %d bytes here, expected %d", n, len(b))
	}
	return err
}
