package day_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// patience is how long an event waits for what must happen.
const patience = 2 * time.Minute

func TestEachProgramIsRightAfterEachEvent(t *testing.T) {
	eachPair(t, func(t *testing.T, p program, e event) {
		synctest.Test(t, func(t *testing.T) {
			disk := struct{ *memfs.FS }{memfs.New()} // on a bare memfs.FS, no put would wait for its sync
			d := &day{T: t, program: p, simulated: true, calm: 3 * time.Second}
			d.spawn = func(set settings, in io.Reader, out io.Writer) (signal func(), wait func() error) {
				ctx, cancel := context.WithCancel(context.Background())
				var life sync.WaitGroup
				life.Go(func() { serve(ctx, t, set, disk, in, out) })
				return cancel, func() error {
					life.Wait()
					return nil
				}
			}
			d.live(e)
		})
	})
}

func eachPair(t *testing.T, run func(*testing.T, program, event)) {
	for _, p := range programs {
		for _, e := range events {
			if p.kind&e.kinds == 0 {
				continue
			}
			t.Run(p.name+"/"+e.name, func(t *testing.T) {
				t.Parallel()
				run(t, p, e)
			})
		}
	}
}

// day is one program in one event. It collects the reports of all its services.
type day struct {
	*testing.T
	program   program
	simulated bool
	calm      time.Duration // after which nothing more is expected
	// spawn starts a service. signal sends SIGTERM, and wait returns when the service has ended.
	spawn func(set settings, in io.Reader, out io.Writer) (signal func(), wait func() error)

	ahead     time.Duration // of the store's clock
	processes []*process
	allowed   []string

	mu   sync.Mutex
	seen []int
	errs []string
}

// live runs an event. One more restart must then repeat nothing.
func (d *day) live(e event) {
	defer func() {
		for _, p := range d.processes {
			p.end()
		}
	}()
	e.run(d)
	for _, p := range d.processes {
		p.stop()
	}
	if slices.Contains(d.allowed, deleted) { // the next start begins a new group
		return
	}
	before := d.saw()
	d.start(settings{})
	d.expect(before)
	d.processes[len(d.processes)-1].stop()
}

// start returns a service that has opened the store.
func (d *day) start(set settings) *process {
	p := d.launch(set)
	p.answer()
	return p
}

// launch is start without waiting. The store's clock jumps by a minute, so that the jobs come again that the last service has left open.
func (d *day) launch(set settings) *process {
	d.ahead += time.Minute
	set.Program, set.Ahead = d.program.name, d.ahead
	if seen := d.saw(); len(seen) > 0 {
		set.From = cmp.Or(set.From, int64(slices.Max(seen))+1)
	}
	commands, commanding := io.Pipe()
	reports, reporting := io.Pipe()
	p := &process{day: d, commands: commanding, answers: make(chan int64, 1)}
	signal, wait := d.spawn(set, commands, reporting)
	p.signal = signal
	p.ended.Go(func() {
		p.exit = wait()
		_, _ = reporting.Close(), commands.Close() // pipes do not fail
	})
	p.ended.Go(func() { p.listen(reports) })
	d.processes = append(d.processes, p)
	return p
}

func (d *day) saw() []int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(slices.Values(d.seen))
}

func (d *day) errors() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.errs)
}

// allow accepts the errors that contain a text.
func (d *day) allow(text string) { d.allowed = append(d.allowed, text) }

func (d *day) checkErrors() {
	for _, text := range d.errors() {
		if !slices.ContainsFunc(d.allowed, func(allowed string) bool { return strings.Contains(text, allowed) }) {
			d.Fatalf("the program meets an error: %s", text)
		}
	}
}

// await waits until the handler has begun n messages.
func (d *day) await(n int) {
	began := time.Now()
	for pause := time.Millisecond; len(d.saw()) < n; pause = min(pause+time.Since(began)/100, time.Second) {
		if time.Since(began) > patience {
			errs := d.errors()
			d.Fatalf("the handler has seen %v, want %d messages; %d errors: %q", d.saw(), n, len(errs), slices.Compact(errs))
		}
		time.Sleep(pause)
	}
}

// expectSeen waits for just these messages, in any order.
func (d *day) expectSeen(messages ...[]int) {
	want := slices.Sorted(slices.Values(slices.Concat(messages...)))
	d.await(len(want))
	time.Sleep(d.calm)
	require.Equal(d, want, d.saw(), "what the handler has seen")
	d.checkErrors()
}

// expect is expectSeen for a program that has finished its work.
func (d *day) expect(messages ...[]int) {
	d.expectSeen(messages...)
	if !d.program.exactlyOnce {
		return
	}
	refused := slices.DeleteFunc(d.errors(), func(text string) bool { return !strings.Contains(text, expired) })
	want, last := int64(len(d.saw())-len(refused)), d.processes[len(d.processes)-1]
	for began := time.Now(); last.do("results") < want && time.Since(began) < patience; {
		time.Sleep(d.calm)
	}
	require.Equal(d, want, last.do("results"), "one result for each message")
}

// process is a service as its operator sees it.
type process struct {
	day      *day
	commands *io.PipeWriter
	answers  chan int64
	signal   func()
	ended    sync.WaitGroup
	exit     error // set before ended
}

func (p *process) listen(reports io.Reader) {
	defer close(p.answers)
	for lines := bufio.NewScanner(reports); lines.Scan(); {
		what, text, _ := strings.Cut(lines.Text(), " ")
		n, _ := strconv.Atoi(text) // an error has no number
		if what == "done" {
			p.answers <- int64(n)
		}
		p.day.mu.Lock()
		switch what {
		case "saw":
			p.day.seen = append(p.day.seen, n)
		case "error":
			p.day.errs = append(p.day.errs, text)
		}
		p.day.mu.Unlock()
	}
}

// do runs a command, and returns its answer.
func (p *process) do(command string) int64 {
	_, err := fmt.Fprintln(p.commands, command)
	require.NoError(p.day, err, command)
	return p.answer()
}

func (p *process) answer() int64 {
	n, ok := <-p.answers
	require.True(p.day, ok, "the service has ended: %q", p.day.errors())
	return n
}

// stop sends SIGTERM, and waits for a clean end.
func (p *process) stop() {
	p.end()
	require.NoError(p.day, p.exit)
	p.day.checkErrors()
}

// end is stop without a judgement. A handler that holds a message finishes it after the signal.
func (p *process) end() {
	p.signal()
	_ = p.commands.Close() // pipes do not fail
	p.ended.Wait()
}
