package agreement

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/workqueue"
)

// Subject is a closed store, and what its users know about it. Ways never change it.
type Subject struct {
	Files fstest.MapFS
	// Options holds the dialect and the sizes of the files.
	Options rocketstore.Options
	// Now is the time of the store's clock at the close, in ms.
	Now int64
	// Queues lists the queues that producers have used, also those that are gone.
	Queues  []names.Queue
	Readers []Reader
	Crews   []Crew
	// IDs lists the ids that batches have used.
	IDs []string
	// Cut is the physical offset of the first record that the ways to cut remove.
	Cut int64
	// Damaged is the physical offset of the record that the ways to skip damage first.
	Damaged int64
	// Skipped says that damage was skipped. An export may then warn that groups go back, but must still give the same facts.
	Skipped bool
}

// Reader is a consumer group that reads a queue in order.
type Reader struct {
	names.Queue
	Group string
}

// Crew is a consumer group that works on the jobs of a topic.
type Crew struct {
	Topic, Group string
	Options      workqueue.Options
	Remembered   bool // the store has the order and the attempts of Options
}

// trial is one run of a way. Its methods panic with a failure, and attempt returns that as an error.
type trial struct {
	*Subject
	t     testing.TB // owns the directories and ports
	ctx   context.Context
	facts Facts
}

// scope frees directories and ports long before its test ends. The simulation runs thousands of ways in one test.
type scope struct {
	testing.TB
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *scope) TempDir() string {
	dir := must(os.MkdirTemp("", "agreement"))
	s.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func (s *scope) end() {
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
}

type failure struct{ error }

func check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func failf(format string, args ...any) { check(fmt.Errorf(format, args...)) }

// attempt runs f with a new trial. Unless realTime is set, time is simulated. The owner is outside the bubble, so that
// directories outlast it.
func attempt(t *testing.T, owner testing.TB, s *Subject, facts Facts, realTime bool, f func(*trial)) (err error) {
	run := func(inner *testing.T) {
		defer func() {
			switch v := recover().(type) {
			case nil:
			case failure:
				err = v.error
			default:
				panic(v)
			}
		}()
		f(&trial{Subject: s, t: owner, ctx: inner.Context(), facts: facts})
	}
	if realTime {
		run(t)
	} else {
		synctest.Test(t, run)
	}
	return err
}

// held returns the options of a store whose clock stands at the time of the close, and that delivers nothing.
func (x *trial) held(h *home) *rocketstore.Options {
	o := x.Options
	o.FS, o.HoldDelayed, o.Now = h.memory, true, func() int64 { return x.Now }
	return &o
}

// with opens a store, uses it and closes it.
func (x *trial) with(h *home, o *rocketstore.Options, use func(*rocketstore.Store)) {
	s := must(rocketstore.OpenContext(x.ctx, h.dir, o))
	defer func() { _ = s.Abandon() }() // after a failure
	use(s)
	check(s.Close(x.ctx))
}

// dir returns the subject as the tools read it.
func (x *trial) dir() *read.Dir { return must(read.Open(x.Files)) }

// report fails at an error that a tool finds. A subject has none.
func report(f finding.Finding) {
	if f.Severity == finding.Error {
		failf("finding: %v", f)
	}
}

func (x *trial) crewOf(group string) *Crew {
	if i := slices.IndexFunc(x.Crews, func(c Crew) bool { return c.Group == group }); i >= 0 {
		return &x.Crews[i]
	}
	return nil
}

// running returns a clock that starts at a time in ms.
func running(from int64) func() int64 {
	began := time.Now()
	return func() int64 { return from + time.Since(began).Milliseconds() }
}
