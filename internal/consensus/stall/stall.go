// Package stall finds work that makes no progress.
//
// It counts samples and reads no clock. Time in which the process was stopped, or got no processor, does not count.
package stall

import (
	"sync/atomic"
	"time"
)

// Reading is the state of some work at one moment.
type Reading struct {
	Busy  bool
	Done  int64         // changes with each progress
	Grace time.Duration // how long the step that begins now may normally take
}

// Calls counts calls that may hang. It is safe for concurrent use.
type Calls struct{ begun, ended atomic.Int64 }

// Begin marks the start of a call.
func (c *Calls) Begin() { c.begun.Add(1) }

// End marks the end of a call.
func (c *Calls) End() { c.ended.Add(1) }

// Read returns the state of the calls.
func (c *Calls) Read() Reading {
	ended := c.ended.Load()
	return Reading{Busy: c.begun.Load() > ended, Done: ended}
}

// Report is the result of a sample.
type Report struct {
	Name   string        // the work that is most overdue, if any
	Wait   time.Duration // by how much
	Recent time.Duration // the longest Wait within the memory of the Watch
}

// Watch follows several kinds of work. It is for one goroutine.
type Watch struct {
	step    time.Duration
	works   []work
	history []time.Duration
}

type work struct {
	name string
	read func() Reading
	last Reading
	wait time.Duration // negative during the grace
}

// NewWatch returns a Watch that is sampled once a step.
func NewWatch(step, memory time.Duration) *Watch {
	return &Watch{step: step, history: make([]time.Duration, 1+memory/step)}
}

// Add follows one more kind of work. read must not block.
func (w *Watch) Add(name string, read func() Reading) {
	w.works = append(w.works, work{name: name, read: read})
}

// Sample reads all work, and counts one step for the work that has not moved.
func (w *Watch) Sample() (r Report) {
	for i := range w.works {
		k := &w.works[i]
		now := k.read()
		if now.Busy && k.last.Busy && now.Done == k.last.Done {
			k.wait += w.step
		} else {
			k.wait = -now.Grace
		}
		k.last = now
		if k.wait > r.Wait {
			r.Name, r.Wait = k.name, k.wait
		}
	}
	copy(w.history[1:], w.history)
	w.history[0] = r.Wait
	for _, wait := range w.history {
		r.Recent = max(r.Recent, wait)
	}
	return r
}
