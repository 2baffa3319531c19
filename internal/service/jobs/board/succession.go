package board

// A put may replace a named job that a worker has. The log then has that job as finished, so that nothing retries it. But the board
// keeps it until its worker answers or its time is over, and holds the next job of the name back meanwhile.
//
// A follower waits like a job behind its key. It is not among the ready jobs, and counts as out in its line, if it has one.

// succession is a replaced job, and the job that waits for its end.
type succession struct {
	name      string
	old, next *Job // next may be nil
}

// successions finds a succession by its name and by each of its jobs.
type successions struct {
	byName map[string]*succession
	byJob  map[*Job]*succession
}

// Replace follows the storing of a running job's end. Its lease goes on.
func (b *Board) Replace(j *Job, name string) {
	if b.successions.byName == nil {
		b.successions = successions{map[string]*succession{}, map[*Job]*succession{}}
	}
	s := &succession{name: name, old: j}
	b.successions.byName[name], b.successions.byJob[j] = s, s
	j.Condition, j.Points = Replaced, nil
	b.SetLogged(j, Pointed) // it holds no offset back, and needs no tick
}

// HasReplaced reports whether a replaced job still runs.
func (b *Board) HasReplaced() bool { return len(b.successions.byName) > 0 }

// ReplacedOf returns the replaced job of a name that still runs, or nil.
func (b *Board) ReplacedOf(name string) *Job {
	if s := b.successions.byName[name]; s != nil {
		return s.old
	}
	return nil
}

// HoldBack reports whether a waiting job must stay so, because it follows a replaced job of its name.
func (b *Board) HoldBack(j *Job, name string) bool {
	s := b.successions.byName[name]
	if s == nil || s.next != nil { // only a rewind gives a name more jobs
		return s != nil && s.next == j
	}
	s.next, b.successions.byJob[j] = j, s
	if j.Line != nil {
		j.Line.Out++
	}
	return true
}

// leaveSuccession follows the end of a job, which still has its line.
func (b *Board) leaveSuccession(j *Job) {
	s := b.successions.byJob[j]
	if s == nil {
		return
	}
	if s.next != nil {
		b.letGo(s.next)
		s.next = nil
	}
	if j == s.old {
		delete(b.successions.byJob, j)
		delete(b.successions.byName, s.name)
	}
}

// letGo undoes HoldBack.
func (b *Board) letGo(j *Job) {
	delete(b.successions.byJob, j)
	if j.Line != nil {
		j.Line.Out--
		b.offer(j.Line)
	} else if j.State == Waiting {
		b.enqueue(j)
	}
}
