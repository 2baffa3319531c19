package board

// watch tells those who wait for a job that its present record has ended.
type watch struct {
	ended   chan struct{}
	waiters int
}

// Watch returns a channel that is closed when the record at a position ends, for example because its job moves to a copy. Not every
// end of an unread message does that. The caller must call stop, under the same lock.
func (b *Board) Watch(at Position) (ended <-chan struct{}, stop func()) {
	w := b.watches[at]
	if w == nil {
		if b.watches == nil {
			b.watches = map[Position]*watch{}
		}
		w = &watch{ended: make(chan struct{})}
		b.watches[at] = w
	}
	w.waiters++
	return w.ended, func() {
		w.waiters--
		if w.waiters == 0 && b.watches[at] == w {
			delete(b.watches, at)
		}
	}
}

// AnnounceEnd wakes those who watch a position.
func (b *Board) AnnounceEnd(at Position) {
	if len(b.watches) == 0 {
		return
	}
	if w := b.watches[at]; w != nil {
		close(w.ended)
		delete(b.watches, at)
	}
}
