package main

import (
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/internal/transfer"
)

// importCursor records which records were sent: the first Records ones, and after them those listed in Sent.
type importCursor struct {
	Records int64   `json:"records"`
	Sent    []int64 `json:"sent,omitempty"` // ascending numbers, from 0
	First   string  `json:"first"`          // hash of the first record, to detect a different input
	// Sorted is the number of records if they are counted in stored order, and 0 if they are counted in input order.
	Sorted int64  `json:"sorted,omitempty"`
	Last   string `json:"last,omitempty"` // hash of the last of the Sorted records

	mu   sync.Mutex // guards sent
	sent map[int64]bool
}

var errOtherInput = errors.New("the cursor belongs to another input: use the same input, or a new cursor file")

// load reads the cursor of an earlier call, if there is one.
func (c *importCursor) load(file cursorFile) error {
	found, err := file.load(c)
	if found && (c.Records < 0 || c.First == "") {
		err = file.invalid(errors.New("no position in an input"))
	}
	c.sent = make(map[int64]bool)
	for _, n := range c.Sent {
		c.sent[n] = true
	}
	return err
}

// countsInInputOrder reports whether an earlier call sent the input without sorting it.
func (c *importCursor) countsInInputOrder() bool { return c.First != "" && c.Sorted == 0 }

// matchFirst ties the cursor to the input that starts with r.
func (c *importCursor) matchFirst(r *transfer.Record) error {
	first := hashOf(r.AppendTo(nil))
	if c.First != "" && c.First != first {
		return errOtherInput
	}
	c.First = first
	return nil
}

// matchSorted ties the cursor to a sorted input. The input may have grown at its end since the last call. Records added
// in the middle would shift the numbers, so they are refused.
func (c *importCursor) matchSorted(records *transfer.Spool) error {
	var n int64
	var last []byte
	for r, err := range records.All() {
		if err != nil {
			return err
		}
		last = r.AppendTo(last[:0])
		if n++; n == c.Sorted && hashOf(last) != c.Last {
			return errOtherInput
		}
	}
	if n < c.Sorted {
		return errOtherInput
	}
	c.Sorted, c.Last = n, hashOf(last)
	return nil
}

func hashOf(b []byte) string {
	h := fnv.New64a()
	_, _ = h.Write(b) // never fails
	return fmt.Sprintf("%016x", h.Sum64())
}

// has reports whether record n was sent.
func (c *importCursor) has(n int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return n < c.Records || c.sent[n]
}

// add marks record n as sent.
func (c *importCursor) add(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent[n] = true
}

// through marks all records before n as done.
func (c *importCursor) through(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Records = max(c.Records, n)
	maps.DeleteFunc(c.sent, func(sent int64, _ bool) bool { return sent < n })
}

// save writes the cursor, unless no record was read.
func (c *importCursor) save(file cursorFile) error {
	if c.First == "" {
		return nil
	}
	c.mu.Lock()
	c.Sent = slices.Sorted(maps.Keys(c.sent))
	c.mu.Unlock()
	return file.save(c)
}
