package peerrepair

import (
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// window holds the same range of all copies of a segment. It only moves forward.
type window struct {
	log     Log
	at, end int64      // physical offsets of its first byte, and of the end of the segment's bytes
	copies  []*logCopy // the own one first
	err     error      // from reading the own copy
	unheard error      // from peers that have stopped answering
	lacking int        // peers without the segment

	damaged   bool  // no copy has a sound record or a blank at the start
	storeTime int64 // of the last sound record
}

// logCopy is one member's part of a window.
type logCopy struct {
	window *window
	peer   Peer // nil for the own copy
	bytes  []byte
	gone   bool // no more bytes will come
	scan   *commitlog.Scanner
}

func newWindow(l Log, s Span, peers []Peer) *window {
	w := &window{log: l, at: s.From, end: s.End}
	for _, p := range append([]Peer{nil}, peers...) {
		c := &logCopy{window: w, peer: p}
		c.scan = l.scanner(c, s)
		w.copies = append(w.copies, c)
	}
	return w
}

// fill extends the window to n bytes or more, unless the segment ends.
func (w *window) fill(n int64) {
	for own := w.copies[0]; w.err == nil && int64(len(own.bytes)) < min(n, w.end-w.at); {
		from := w.at + int64(len(own.bytes))
		chunk := make([]byte, min(chunkSize, w.end-from))
		if _, w.err = w.log.ReadAt(chunk, from); w.err != nil {
			return
		}
		own.bytes = append(own.bytes, chunk...)
		for _, c := range w.copies[1:] {
			if c.gone {
				continue
			}
			b, err := c.peer(from, chunk)
			if c.gone = err != nil; !c.gone {
				c.bytes = append(c.bytes, b...)
			} else if errors.Is(err, fs.ErrNotExist) {
				w.lacking++
			} else {
				w.unheard = errors.Join(w.unheard, err)
			}
		}
	}
}

// ReadAt implements io.ReaderAt by physical offset, from the start of the window on.
func (c *logCopy) ReadAt(b []byte, offset int64) (int, error) {
	skip := offset - c.window.at
	c.window.fill(skip + int64(len(b)))
	n := copy(b, c.bytes[min(skip, int64(len(c.bytes))):])
	if n < len(b) {
		return n, fs.ErrNotExist // the window has the cause
	}
	return n, nil
}

// front appends the first n bytes of each copy that has them to list.
func (w *window) front(list [][]byte, n int64) [][]byte {
	w.fill(n)
	for _, c := range w.copies {
		if int64(len(c.bytes)) >= n {
			list = append(list, c.bytes[:n])
		}
	}
	return list
}

func (w *window) advance(n int) {
	w.at += int64(n)
	for _, c := range w.copies {
		c.bytes = c.bytes[min(n, len(c.bytes)):]
	}
}

// recordSize returns the size of the first record according to a copy in which it is sound, or 0. Peers come first, and a
// filler last, because it may cover several records.
func (w *window) recordSize() (size int64) {
	for i := range w.copies {
		scan := w.copies[(i+1)%len(w.copies)].scan
		scan.SeekTo(w.at)
		if scan.Next() {
			r := scan.Record()
			size, w.storeTime = int64(r.Size), r.StoreTimestamp
			if !derive.StandsForLoss(r) {
				break
			}
		}
	}
	return size
}

// damageSize returns the distance to the next record of any copy, or to the end. recordSize has just returned 0.
func (w *window) damageSize() int64 {
	next := w.end
	for _, c := range w.copies {
		if c.scan.Resume() {
			c.scan.Next()
			next = min(next, c.scan.Offset())
		}
	}
	return next - w.at
}
