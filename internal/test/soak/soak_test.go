package soak_test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

var (
	duration = flag.Duration("soak.time", 20*time.Second, "how long jobs arrive")
	limit    = flag.Int64("soak.limit", 8<<20, "MaxDisk, in bytes")
	dir      = flag.String("soak.dir", "", "a new directory for the store")
	life     = flag.String("soak.life", "", "makes the process the service; the number of its first job, or -1 to drain")
)

// cycle returns the time from one outage to the next. It is also MaxAge, and the longest life of a process.
func cycle() time.Duration { return min(*duration/2, time.Minute) }

// longestDrain only ends a test whose queue has stalled.
const longestDrain = 5 * time.Minute

func TestMain(m *testing.M) {
	flag.Parse()
	first, err := strconv.Atoi(*life)
	if err != nil {
		os.Exit(m.Run())
	}
	if err := serve(context.Background(), first); err != nil {
		log.Fatal(err)
	}
}

type jobID struct {
	kind   string
	number int
}

// ledger is what the service has reported in all its lives.
type ledger struct {
	*testing.T
	done                     map[jobID]bool // false for a job that is accepted and not finished
	lastOfKey                map[int]int
	next                     int   // the number of the next job
	refusals, repeats, kills int   // counts
	peak                     int64 // bytes of the directory
}

func (l *ledger) enter(line string) {
	var event string
	var id jobID
	_, err := fmt.Sscan(line, &event, &id.kind, &id.number)
	require.NoError(l, err, line)
	isDone := l.done[id]
	switch {
	case event == "refused":
		l.refusals++
	case event == "put":
		l.done[id] = isDone
		l.next = max(l.next, id.number+1)
	case isDone:
		l.repeats++
	default:
		l.finish(id)
	}
}

func (l *ledger) finish(id jobID) {
	l.done[id] = true
	if id.kind != plainJob {
		return
	}
	if key := keyOf(id.number); key > 0 {
		require.Greater(l, id.number, l.lastOfKey[key], "the order of key %d", key)
		l.lastOfKey[key] = id.number
	}
	if next := (jobID{followUp, id.number}); hasFollowUp(id.number) && !l.done[next] {
		l.done[next] = false
	}
}

// measure takes the size of the directory, whose files may go meanwhile.
func (l *ledger) measure() {
	var paths []string
	_ = filepath.WalkDir(*dir, func(path string, _ fs.DirEntry, _ error) error {
		paths = append(paths, path)
		return nil
	})
	var bytes int64
	for _, path := range paths {
		if info, err := os.Lstat(path); err == nil {
			bytes += fileinfo.Blocks(info)
		}
	}
	l.peak = max(l.peak, bytes)
}

// live runs the service, and kills it after some time. It reports whether that was needed.
func (l *ledger) live(first int, longest time.Duration) (killed bool) {
	ctx, cancel := context.WithTimeout(l.Context(), longest)
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0], "-soak.life", strconv.Itoa(first), "-soak.dir", *dir,
		"-soak.limit", strconv.FormatInt(*limit, 10), "-soak.time", duration.String())
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.StdoutPipe()
	require.NoError(l, err)
	require.NoError(l, cmd.Start())
	lines := make(chan string, 1000)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			lines <- s.Text()
		}
	}()
	for tick, isOpen := time.Tick(20*time.Millisecond), true; isOpen; {
		var line string
		select {
		case <-tick:
			l.measure()
		case line, isOpen = <-lines:
			if isOpen {
				l.enter(line)
			}
		}
	}
	err = cmd.Wait()
	l.Logf("job %d, %d refusals, at most %.2f times the limit\n%.1000s", l.next, l.refusals, float64(l.peak)/float64(*limit), &complaints)
	require.True(l, err == nil || ctx.Err() != nil, "%v: %s", err, &complaints)
	return err != nil
}

func TestAFullQueueOutlastsOutagesAndKills(t *testing.T) {
	longtest.Only(t)
	if *dir == "" {
		*dir = t.TempDir()
		defer func() { *dir = "" }()
	}
	l := &ledger{T: t, done: map[jobID]bool{}, lastOfKey: map[int]int{}}
	for began := time.Now(); time.Since(began) < *duration; l.kills++ {
		first := l.next
		if first > 0 {
			first++ // the last put may be stored without a report
			l.next = first + 1
		}
		l.live(first, cycle()/4+rand.N(cycle()*3/4))
	}
	require.False(t, l.live(-1, longestDrain), "the queue has stalled")
	for id, isDone := range l.done {
		require.True(t, isDone, "%v is lost", id)
	}
	t.Logf("%d jobs, %d repeats, %d kills", len(l.done), l.repeats, l.kills)
	require.True(t, l.done[jobID{idleJob, 0}])
	require.LessOrEqual(t, l.peak, *limit*3/2)
}
