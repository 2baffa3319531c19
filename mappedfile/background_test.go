package mappedfile_test

import (
	"bytes"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// The next segment exists under its final name, all zero, before it is needed.
func TestSegmentAheadIsReadyBeforeItIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := crashfs.New(memfs.New())
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true, Populate: page, Reserve: mappedfile.ReserveWhole})
		put(t, q, "abc")
		synctest.Wait()
		require.Equal(t, make([]byte, page), readFile(t, fsys, "log/"+seg(page)))
		require.Equal(t, make([]byte, page), readFile(t, fsys.Image(0), "log/"+seg(page)), "durable already")
		require.Len(t, q.Segments(), 1, "not part of the queue yet")

		require.NoError(t, q.Fill([]byte("b")))
		require.NoError(t, q.Sync(0))
		steps := fsys.Steps()
		fsys.CrashAfter(steps) // the roll does no I/O
		put(t, q, "next")
		require.Equal(t, mappedfile.Stats{Segments: 2, Mapped: 2, Syncs: 1}, q.Stats())
		require.NoError(t, q.Abandon())
	})
}

// onWrite calls before ahead of each WriteAt, with the name of the segment.
func onWrite(fsys mappedfile.FS, before func(name string, off int64, b []byte)) mappedfile.FS {
	return faultfs.On(fsys, faultfs.Write, func(c faultfs.Call) error {
		before(c.Name[len(c.Name)-len(seg(0)):], c.Off, c.Data)
		return c.Do()
	})
}

// The blocks for the next appends are zeroed and flushed in advance. Zeroing never touches appended bytes, and goes on in
// the next segment.
func TestZerosAreWrittenAheadOfTheEndAndNeverOverWhatIsThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zeroed := map[string][]int64{} // file -> pages
		fsys := onWrite(memfs.New(), func(name string, off int64, b []byte) {
			if bytes.Count(b, []byte{0}) == len(b) {
				require.Zero(t, off%page+int64(len(b))%page)
				for ; len(b) > 0; b = b[page:] {
					zeroed[name] = append(zeroed[name], off/page)
					off += page
				}
			}
		})
		q := open(t, fsys, "log", mappedfile.Options{
			SegmentSize: 8 * page, Mode: mappedfile.Pwrite, Ahead: true, ZeroAhead: 4 * page, Reserve: mappedfile.ReserveWhole,
		})
		first, second := seg(0), seg(8*page)
		put(t, q, "abc")
		synctest.Wait()
		require.Equal(t, map[string][]int64{first: {1, 2, 3}}, zeroed)
		put(t, q, strings.Repeat("x", 5*page))
		synctest.Wait()
		require.Equal(t, map[string][]int64{first: {1, 2, 3, 6, 7}, second: {0}}, zeroed)
		require.Equal(t, "abc"+strings.Repeat("x", 5*page), string(readFile(t, fsys, "log/"+first)[:5*page+3]))

		require.NoError(t, q.Fill([]byte("blank")))
		put(t, q, "in the next one")
		synctest.Wait()
		put(t, q, strings.Repeat("y", 3*page))
		synctest.Wait()
		require.Equal(t, []int64{0, 1, 2, 3, 4, 5, 6}, zeroed[second], "each page once")
		require.Equal(t, "in the next one"+strings.Repeat("y", 3*page), string(readFile(t, fsys, "log/"+second)[:15+3*page]))
		require.NoError(t, q.Close())
	})
}

// If a roll claims a segment during zeroing, the zeroing ends before the first append.
func TestASegmentIsTakenBetweenItsZeros(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 64 * page
		zeroing, goOn := make(chan struct{}), make(chan struct{})
		held := false
		fsys := onWrite(memfs.New(), func(name string, off int64, b []byte) {
			if name == seg(size) && off == 16*page && !held {
				held = true
				close(zeroing)
				<-goOn
			}
		})
		q := open(t, fsys, "log", mappedfile.Options{
			SegmentSize: size, Mode: mappedfile.Pwrite, Ahead: true, Populate: 32 * page, Reserve: mappedfile.ReserveWhole,
		})
		put(t, q, strings.Repeat("x", 60*page))
		<-zeroing
		require.NoError(t, q.Fill([]byte("blank")))
		done := make(chan struct{})
		var err error
		go func() {
			defer close(done)
			_, err = q.Append(bytes.Repeat([]byte("y"), 24*page))
		}()
		synctest.Wait()
		select {
		case <-done:
			require.Fail(t, "appended while zeros are on their way there")
		default:
		}
		close(goOn)
		<-done
		require.NoError(t, err)
		synctest.Wait()
		require.Equal(t, strings.Repeat("y", 24*page), string(readFile(t, fsys, "log/"+seg(size))[:24*page]))
		require.NoError(t, q.Close())
	})
}

// Fill waits for pending zeros, so that they cannot overwrite later writes in this segment or the next.
func TestASegmentIsFilledWhenItsZerosAreThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 16 * page
		lastZeros, goOn := make(chan struct{}), make(chan struct{})
		waited := false
		fsys := onWrite(memfs.New(), func(name string, off int64, b []byte) {
			if name == seg(0) && bytes.Count(b, []byte{0}) == len(b) && off+int64(len(b)) == size && !waited {
				waited = true
				close(lastZeros)
				<-goOn
			}
		})
		q := open(t, fsys, "log", mappedfile.Options{
			SegmentSize: size, Mode: mappedfile.Pwrite, Ahead: true, ZeroAhead: 4 * page, Reserve: mappedfile.ReserveWhole,
		})
		put(t, q, "abc")
		synctest.Wait()
		put(t, q, strings.Repeat("x", 12*page))
		<-lastZeros
		done := make(chan struct{})
		var errs [3]error
		go func() {
			defer close(done)
			errs[0] = q.Fill([]byte("blank"))
			errs[1] = q.WriteAt([]byte("over what was filled"), size-100)
			_, errs[2] = q.Append([]byte("in the next one"))
		}()
		synctest.Wait()
		close(goOn)
		<-done
		require.Equal(t, [3]error{}, errs)
		synctest.Wait()
		require.Equal(t, "over what was filled", string(readFile(t, fsys, "log/"+seg(0))[size-100:][:20]))
		require.Equal(t, "in the next one", string(readFile(t, fsys, "log/"+seg(size))[:15]))
		require.NoError(t, q.Close())
	})
}

func TestZerosAreWrittenAheadOnlyOfShortSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var zeros atomic.Int64
		fsys := onWrite(memfs.New(), func(_ string, _ int64, b []byte) { zeros.Add(int64(bytes.Count(b, []byte{0}))) })
		q := open(t, fsys, "log", mappedfile.Options{
			SegmentSize: 32 << 20, Mode: mappedfile.Pwrite, Ahead: true, ZeroAhead: 1 << 20, Reserve: mappedfile.ReserveWhole,
		})
		zerosFor := func(syncs, each int) int64 {
			zeros.Store(0)
			for range syncs {
				put(t, q, strings.Repeat("x", each))
				require.NoError(t, q.Sync(0))
				synctest.Wait()
			}
			return zeros.Load()
		}
		const short, long = 16 << 10, 256 << 10
		require.Greater(t, zerosFor(64, short), int64(1<<20))
		require.Positive(t, zerosFor(1, long))
		zerosFor(4, long)
		require.Zero(t, zerosFor(16, long))
		require.Greater(t, zerosFor(64, short), int64(1<<20))
		require.NoError(t, q.Close())
	})
}

// onPopulate makes mappings call instead when they should fault pages in.
func onPopulate(fsys mappedfile.FS, instead func(bytes int)) mappedfile.FS {
	return faultfs.On(fsys, faultfs.Advise, func(c faultfs.Call) error {
		if c.Advice == mappedfile.Populate {
			instead(int(c.N))
		}
		return nil
	})
}

// An append that catches up with the zeros continues after one step, although the next step begins at once.
func TestAnAppendWaitsForOneStepOfZeros(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int32
		fsys := onWrite(memfs.New(), func(string, int64, []byte) {
			time.Sleep(time.Second)
			steps.Add(1)
		})
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: 64 * page, Ahead: true, ZeroAhead: 16 * page, Reserve: mappedfile.ReserveWhole})
		put(t, q, "abc")
		synctest.Wait()
		put(t, q, strings.Repeat("x", 9*page)) // past the two steps that are skipped
		got := steps.Load()
		require.NoError(t, q.Close())
		require.EqualValues(t, 1, got)
	})
}

// The last pages of a segment may be prepared after appends have moved to the next one. That must not move the zeroing
// position back.
func TestTheNextSegmentIsBegunBesideTheLastPagesOfTheOneBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 16 * page
		line := strings.Repeat("y", 6*page)
		appending, over := false, false
		fsys := onWrite(memfs.New(), func(name string, off int64, b []byte) {
			switch zeros := bytes.Count(b, []byte{0}) == len(b); {
			case name == seg(size) && !zeros:
				appending = true
				time.Sleep(time.Second) // let the background finish
				appending = false
			case name == seg(size) && off < int64(len(line)):
				over = over || appending
			}
		})
		fsys = onPopulate(fsys, func(int) { time.Sleep(5 * time.Millisecond) })
		q := open(t, fsys, "log", mappedfile.Options{
			SegmentSize: size, Mode: mappedfile.Pwrite, Ahead: true, Populate: 4 * page, ZeroAhead: 8 * page, Reserve: mappedfile.ReserveWhole,
		})
		put(t, q, "abc")
		time.Sleep(time.Second)
		put(t, q, strings.Repeat("x", 12*page))
		time.Sleep(time.Millisecond) // the background faults in the last pages, which takes longer
		require.NoError(t, q.Fill([]byte("blank")))
		put(t, q, line)
		synctest.Wait()
		require.False(t, over, "zeros over what is being appended")
		require.Equal(t, line, string(readFile(t, fsys, "log/"+seg(size))[:len(line)]))
		require.NoError(t, q.Close())
	})
}

// Pages are faulted in by whole parts, however closely the appends follow.
func TestPagesAreFaultedInAPartAtATime(t *testing.T) {
	const size, ahead, line = 4 << 20, 1 << 20, 1000
	synctest.Test(t, func(t *testing.T) {
		calls, in := 0, 0
		fsys := onPopulate(memfs.New(), func(n int) {
			calls, in = calls+1, in+n
			time.Sleep(5 * time.Microsecond)
		})
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: size, Ahead: true, Populate: ahead})
		for range size / line {
			_, err := q.Append(make([]byte, line))
			require.NoError(t, err)
			time.Sleep(time.Microsecond)
		}
		time.Sleep(time.Millisecond)
		require.NoError(t, q.Close())
		require.InDelta(t, size+ahead*3/4, in, ahead/4+line, "all of the segment but what the first appends were quicker with, and the start of the next")
		require.LessOrEqual(t, calls, (size+ahead)/(ahead/4))
	})
}

// Even when pages come more slowly than the appends, zeros are never written over appended bytes.
func TestZerosAreWrittenWherePagesComeSlowly(t *testing.T) {
	longtest.Only(t)
	const size, chunk = 64 << 20, 100_000
	for _, reserve := range []mappedfile.Reserve{mappedfile.ReserveWhole, mappedfile.ReserveStep} {
		synctest.Test(t, func(t *testing.T) {
			zeros := 0
			fsys := onWrite(memfs.New(), func(_ string, _ int64, b []byte) { zeros += bytes.Count(b, []byte{0}) })
			fsys = onPopulate(fsys, func(int) { time.Sleep(5 * time.Millisecond) })
			q := open(t, fsys, "log", mappedfile.Options{SegmentSize: size, Ahead: true, Populate: 8 << 20, Reserve: reserve})
			line := bytes.Repeat([]byte("y"), chunk)
			for range size/chunk + 100 {
				if q.Remaining() < chunk {
					require.NoError(t, q.Fill([]byte("blank")))
				}
				_, err := q.Append(line)
				require.NoError(t, err)
				time.Sleep(100 * time.Microsecond)
			}
			synctest.Wait()
			if reserve == mappedfile.ReserveStep { // its blocks may not be reserved
				require.Zero(t, zeros)
			} else {
				require.Greater(t, zeros, 16<<20)
			}
			first, second := readFile(t, fsys, "log/"+seg(0)), readFile(t, fsys, "log/"+seg(size))
			require.Equal(t, size/chunk*chunk, bytes.Count(first, []byte("y")))
			require.Equal(t, 100*chunk, bytes.Count(second, []byte("y")))
			require.NoError(t, q.Close())
		})
	}
}

func TestUnusedSegmentAheadIsRemovedByCloseAndKeptByACrash(t *testing.T) {
	for _, crash := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fsys := memfs.New()
			q := open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true})
			put(t, q, "abc")
			synctest.Wait()
			want := 1
			if crash {
				require.NoError(t, q.Abandon())
				want = 2
			} else {
				require.NoError(t, q.Close())
			}
			entries, err := fsys.ReadDir("log")
			require.NoError(t, err)
			require.Len(t, entries, want)
			require.Zero(t, fsys.Mappings())

			// The file that a crash left is reused.
			q = open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true})
			require.NoError(t, q.SetEnd(3))
			require.NoError(t, q.Fill([]byte("b")))
			put(t, q, "next")
			require.NoError(t, q.Close())
			require.Len(t, q.Segments(), 2)
		})
	}
}

// The same holds for an existing queue.
func TestSegmentAheadIsMadeAfterReopening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.New()
		require.NoError(t, fsys.WriteFile("log/"+seg(0), make([]byte, page)))
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true})
		require.NoError(t, q.SetEnd(3))
		put(t, q, "abc")
		synctest.Wait()
		require.Len(t, readFile(t, fsys, "log/"+seg(page)), page)
		require.NoError(t, q.TruncateAfter(4))
		require.Error(t, second(fsys.OpenFile("log/"+seg(page), 0, 0)))
		put(t, q, "abc")
		synctest.Wait()
		require.Len(t, readFile(t, fsys, "log/"+seg(page)), page)
		require.NoError(t, q.Close())
	})
}

// A full disk causes an error only when the segment is needed.
func TestFailureToMakeASegmentAheadHarmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := crashfs.New(memfs.New())
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true, Reserve: mappedfile.ReserveWhole})
		put(t, q, "abc")
		synctest.Wait()
		fsys.Fail(crashfs.OpAllocate, "", syscall.ENOSPC)
		put(t, q, strings.Repeat("x", page-3))
		put(t, q, "takes the one that was made before")
		synctest.Wait()
		require.NoError(t, q.Fill([]byte("b")))
		require.ErrorIs(t, second(q.Append([]byte("x"))), syscall.ENOSPC)
		entries, err := fsys.ReadDir("log")
		require.NoError(t, err)
		require.Len(t, entries, 2, "nothing half made is left")
		fsys.Fail(crashfs.OpAllocate, "", nil)
		require.Equal(t, int64(2*page), put(t, q, "room again"))
		require.NoError(t, q.Sync(0))
		require.NoError(t, q.Close())
	})
}

// The kernel may have dropped other names with it.
func TestFailedSyncOfTheDirectoryInTheBackgroundIsFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := crashfs.New(memfs.New())
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true})
		fsys.Fail(crashfs.OpSyncDir, "", syscall.EIO)
		put(t, q, "abc")
		synctest.Wait()
		fsys.Fail(crashfs.OpSyncDir, "", nil)
		require.ErrorIs(t, q.Sync(0), syscall.EIO)
		require.ErrorIs(t, second(q.Append([]byte("x"))), syscall.EIO)
		require.NoError(t, q.Abandon())
	})
}

// A goroutine that is still blocked when the bubble ends makes synctest fail the test.
func TestNoGoroutineIsLeftAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i := range 50 {
			q, err := mappedfile.Open(memfs.New(), "log", &mappedfile.Options{SegmentSize: page, Ahead: true, Mode: mappedfile.Staged, Populate: page})
			require.NoError(t, err)
			for range 5 {
				put(t, q, strings.Repeat("x", page))
			}
			if i%2 == 0 {
				require.NoError(t, q.Close())
			} else {
				require.NoError(t, q.Abandon())
			}
		}
	})
}

// Dropping the prepared segment frees its blocks, and the queue keeps working.
func TestSegmentAheadCanBeGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.New()
		q := open(t, fsys, "log", mappedfile.Options{SegmentSize: page, Ahead: true, Reserve: mappedfile.ReserveWhole})
		dropped, err := q.DropAhead()
		require.NoError(t, err)
		require.False(t, dropped)
		put(t, q, "abc")
		synctest.Wait()
		require.EqualValues(t, 2*page, fsys.Used())
		dropped, err = q.DropAhead()
		require.NoError(t, err)
		require.True(t, dropped)
		require.EqualValues(t, page, fsys.Used())
		require.NoError(t, q.Fill([]byte("b")))
		put(t, q, "next")
		require.Len(t, q.Segments(), 2)
		require.NoError(t, q.Close())
	})
}
