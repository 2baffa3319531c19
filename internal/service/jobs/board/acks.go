package board

import "slices"

// LazyAck is the acknowledgement of a job that is finished only in memory. Package jobs decides when it is written.
type LazyAck struct {
	line   *Line
	Queue  *Queue // nil for none
	Offset int64
}

// IsLazy reports whether the log still lacks the acknowledgement.
func (a LazyAck) IsLazy() bool { return slices.Contains(a.line.Lazy, a) }

// HasLazyAcks reports whether the log lacks the end of an earlier job of the same key.
func (j *Job) HasLazyAcks() bool { return j.Line != nil && len(j.Line.Lazy) > 0 }

// ackLazily remembers that a job with a key is about to be finished in memory.
func (t *lineTable) ackLazily(j *Job) {
	a := LazyAck{j.Line, j.Queue, j.Offset}
	j.Line.Lazy = append(j.Line.Lazy, a)
	t.Acked = append(t.Acked, a)
}

// ForgetAck ends a lazy acknowledgement, unless it has ended before.
func (t *lineTable) ForgetAck(a LazyAck) {
	if i := slices.Index(a.line.Lazy, a); i >= 0 {
		a.line.Lazy = slices.Delete(a.line.Lazy, i, i+1)
		t.dropIdle(a.line)
	}
}

// ForgetAcks ends the lazy acknowledgements in a queue whose messages are read again. No edit may be in progress.
func (t *lineTable) ForgetAcks(gq *Queue) {
	for _, a := range t.Acked {
		if a.Queue == gq {
			t.ForgetAck(a)
		}
	}
}

// DropAcks gives up on the lazy acknowledgements. The group's offset still passes their jobs.
func (b *Board) DropAcks() {
	for _, a := range b.Lines.Acked {
		b.Lines.ForgetAck(a)
	}
	b.Lines.Acked = b.Lines.Acked[:0]
}
