package transfer

import (
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"
)

// SendCursor records which records were sent: the first Records ones, and after them those listed in Sent.
type SendCursor struct {
	Records int64   `json:"records"`
	Sent    []int64 `json:"sent,omitempty"` // ascending numbers, from 0
	First   string  `json:"first"`          // hash of the first record, to detect a different input
	// Sorted is the number of records if they are counted in stored order, and 0 if they are counted in input order.
	Sorted int64  `json:"sorted,omitempty"`
	Last   string `json:"last,omitempty"` // hash of the last of the Sorted records

	mu   sync.Mutex // guards sent
	sent map[int64]bool
}

var errOtherCursor = errors.New("the cursor belongs to another input: use the same input, or a new cursor file")

// Check returns an error if a cursor that was read from a file holds no position.
func (c *SendCursor) Check() error {
	if c.Records < 0 || c.First == "" {
		return errors.New("no position in an input")
	}
	return nil
}

// resume prepares the cursor for a run.
func (c *SendCursor) resume() {
	c.sent = make(map[int64]bool)
	for _, n := range c.Sent {
		c.sent[n] = true
	}
}

// NeedsSorting reports whether the input must be sorted. A resumed run keeps the order of the first one, and a new run sorts unless stream is set.
func (c *SendCursor) NeedsSorting(stream bool) bool {
	if c.Sorted > 0 {
		return true
	}
	inInputOrder := c.First != "" && c.Sorted == 0
	return !stream && !inInputOrder
}

// matchFirst ties the cursor to the input that starts with r.
func (c *SendCursor) matchFirst(r *Record) error {
	first := Fingerprint(r.AppendTo(nil))
	if c.First != "" && c.First != first {
		return errOtherCursor
	}
	c.First = first
	return nil
}

// MatchSorted ties the cursor to a sorted input. The input may have grown at its end since the last call. Records added
// in the middle would shift the numbers, so they are refused.
func (c *SendCursor) MatchSorted(records *Spool) error {
	var n int64
	var last []byte
	for r, err := range records.All() {
		if err != nil {
			return err
		}
		last = r.AppendTo(last[:0])
		n++
		if n == c.Sorted && Fingerprint(last) != c.Last {
			return errOtherCursor
		}
	}
	if n < c.Sorted {
		return errOtherCursor
	}
	c.Sorted, c.Last = n, Fingerprint(last)
	return nil
}

// Fingerprint returns the hash with which a cursor recognizes its input.
func Fingerprint(b []byte) string {
	h := fnv.New64a()
	_, _ = h.Write(b) // never fails
	return fmt.Sprintf("%016x", h.Sum64())
}

// has reports whether record n was sent.
func (c *SendCursor) has(n int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return n < c.Records || c.sent[n]
}

// add marks record n as sent.
func (c *SendCursor) add(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent[n] = true
}

// through marks all records before n as done.
func (c *SendCursor) through(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Records = max(c.Records, n)
	maps.DeleteFunc(c.sent, func(sent int64, _ bool) bool { return sent < n })
}

// save writes the cursor, unless no record was read.
func (c *SendCursor) save(write func(*SendCursor) error) error {
	if c.First == "" {
		return nil
	}
	c.mu.Lock()
	c.Sent = slices.Sorted(maps.Keys(c.sent))
	c.mu.Unlock()
	return write(c)
}
