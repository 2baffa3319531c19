package timerlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// CheckpointSize is the length of [CheckpointFile] in bytes.
const CheckpointSize = 4096

const (
	markAt      = 56 // RocketMQ's fields end here
	markEnd     = 72
	ownMark     = "RSTM"
	carriedMark = "RSTC"
	lastTime    = 253402300800000 // the year 10000, in ms
)

// Checkpoint is how far the timer has come.
//
//	 0  i64  ReadTime
//	 8  i64  LogEnd
//	16  i64  QueueOffset
//	24  i64  MasterQueueOffset
//	32  i64  DataVersion: its state version
//	40  i64  its time
//	48  i64  its counter
//	56  4    "RSTM" for Own, "RSTC" for Carried; RocketMQ neither reads nor writes the bytes from here on
//	60  i32  Shape.FileSize
//	64  i32  Shape.Precision
//	68  u32  CRC-32 of the bytes before it
type Checkpoint struct {
	ReadTime          int64 // ms; the time of the next slot to deliver
	LogEnd            int64 // the timer log is durable up to this position
	QueueOffset       int64 // the first record of the timer queue that is not in the wheel
	MasterQueueOffset int64 // the master's QueueOffset; RocketMQ never starts after it

	DataVersion [3]int64 // only RocketMQ uses it; [Write] keeps it

	// Own reports that rocketstore wrote the file and RocketMQ has not changed it since.
	Own bool
	// Carried reports that a tool wrote the file with progress that it took from RocketMQ. The commit log does not show
	// that progress. Own is then false.
	Carried bool
	// Shape is stored only with Own or Carried. It outlives a crash in the middle of [Write].
	Shape Shape
}

func (c *Checkpoint) fields() [7]*int64 {
	return [...]*int64{&c.ReadTime, &c.LogEnd, &c.QueueOffset, &c.MasterQueueOffset, &c.DataVersion[0], &c.DataVersion[1], &c.DataVersion[2]}
}

// Append appends the [CheckpointSize] bytes of c to b.
func (c Checkpoint) Append(b []byte) []byte {
	start := len(b)
	for _, field := range c.fields() {
		b = binary.BigEndian.AppendUint64(b, uint64(*field))
	}
	if c.Own || c.Carried {
		mark := carriedMark
		if c.Own {
			mark = ownMark
		}
		b = append(b, mark...)
		b = binary.BigEndian.AppendUint32(b, uint32(c.Shape.FileSize))
		b = binary.BigEndian.AppendUint32(b, uint32(c.Shape.Precision))
		b = codec.AppendCRC(b, start)
	}
	return append(b, make([]byte, start+CheckpointSize-len(b))...)
}

// DecodeCheckpoint decodes the start of [CheckpointFile]. Its errors match [mappedfile.ErrCorrupt].
func DecodeCheckpoint(b []byte) (Checkpoint, error) {
	if len(b) < markAt {
		return Checkpoint{}, corrupt(CheckpointFile, int64(len(b)), "the file has %d bytes, expected %d", len(b), CheckpointSize)
	}
	var c Checkpoint
	fields := c.fields()
	for i, field := range fields {
		*field = int64(binary.BigEndian.Uint64(b[8*i:]))
	}
	for i, name := range [...]string{"read time", "end of the timer log", "queue offset", "master's queue offset"} {
		if *fields[i] < 0 {
			return Checkpoint{}, corrupt(CheckpointFile, int64(8*i), "the %s is %d, expected 0 or more", name, *fields[i])
		}
	}
	if c.ReadTime >= lastTime {
		return Checkpoint{}, corrupt(CheckpointFile, 0, "the read time is %d, expected a time in ms", c.ReadTime)
	}
	if _, ok := codec.CutCRC(b[:min(len(b), markEnd)]); ok && len(b) >= markEnd {
		c.Own, c.Carried = string(b[markAt:60]) == ownMark, string(b[markAt:60]) == carriedMark
	}
	if c.Own || c.Carried {
		c.Shape = Shape{int64(binary.BigEndian.Uint32(b[60:])), int64(binary.BigEndian.Uint32(b[64:]))}
	}
	return c, nil
}

// ReadCheckpoint reads [CheckpointFile]. The error matches [fs.ErrNotExist] if the file is absent, empty or all zero.
// It matches [mappedfile.ErrCorrupt] if the file is too short or holds impossible values.
func ReadCheckpoint(fsys mappedfile.FS) (Checkpoint, error) {
	f, err := fsys.OpenFile(CheckpointFile, os.O_RDONLY, 0)
	if err != nil {
		return Checkpoint{}, err
	}
	var b [markEnd]byte
	n, err := f.ReadAt(b[:], 0)
	_ = f.Close() // nothing was written
	if err != nil && !errors.Is(err, io.EOF) {
		return Checkpoint{}, err
	}
	neverWritten := n >= markAt && mappedfile.AllZero(b[:n])
	if n == 0 || neverWritten {
		return Checkpoint{}, fmt.Errorf("%s is empty: %w", CheckpointFile, fs.ErrNotExist)
	}
	return DecodeCheckpoint(b[:n])
}

// WriteCheckpoint replaces [CheckpointFile] atomically and durably.
func WriteCheckpoint(fsys mappedfile.FS, c Checkpoint) error {
	b := c.Append(nil)
	if _, err := DecodeCheckpoint(b); err != nil {
		return fmt.Errorf("invalid timer checkpoint: %w", err)
	}
	err := safefile.Replace(fsys, CheckpointFile, b, 0o644)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := safefile.MakeDirs(fsys, 0o755, path.Dir(CheckpointFile)); err != nil {
		return err
	}
	return safefile.Replace(fsys, CheckpointFile, b, 0o644)
}
