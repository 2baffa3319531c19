package mappedfile_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// flakyFS fails one call. A failing write stores half of its bytes, and a failing sync loses its pages.
type flakyFS struct {
	mappedfile.FS
	inner *crashfs.FS
	left  atomic.Int64 // calls until the failure
	hit   atomic.Pointer[crashfs.Op]
}

func newFlakyFS(err error) *flakyFS {
	d := &flakyFS{inner: crashfs.New(memfs.New())}
	d.FS = faultfs.Wrap(d.inner, func(c faultfs.Call) error {
		neverFails := c.Op == faultfs.Mkdir || c.Op == faultfs.Read || c.Op == faultfs.Advise || c.Op == faultfs.Close
		if neverFails || d.left.Add(-1) != 0 {
			return c.Do()
		}
		if c.Op == faultfs.Write {
			half := c
			half.Data = c.Data[:len(c.Data)/2]
			_ = half.Do()
		}
		d.hit.Store(new(c.Op))
		d.inner.Fail(c.Op, "", err)
		defer d.inner.Fail(c.Op, "", nil)
		return c.Do()
	})
	return d
}

// history runs operations on a queue and keeps the bytes that the successful ones stored.
type history struct {
	t      *testing.T
	disk   *flakyFS
	q      *mappedfile.Queue
	want   []byte
	letter byte
	unsure bool // a truncation failed, so the end is unknown
}

func (h *history) next(n int) []byte {
	h.letter++
	h.q.Evict(h.q.Written()) // each step has to open the file again
	return bytes.Repeat([]byte{h.letter}, n)
}

func (h *history) append(n int) {
	b := h.next(min(n, int(h.q.Remaining())))
	if off, err := h.q.Append(b); err == nil {
		require.False(h.t, h.unsure, "appended after a failed truncation")
		require.EqualValues(h.t, len(h.want), off)
		h.want = append(h.want, b...)
	}
}

func (h *history) fill() {
	left := int(h.q.Remaining())
	if b := h.next(8); h.q.Fill(b) == nil {
		h.want = append(append(h.want, b...), make([]byte, left-len(b))...)
	}
}

func (h *history) truncate(n int) {
	end := len(h.want) - n
	h.next(0)
	err := h.q.TruncateAfter(int64(end))
	if h.q.Written() == int64(end) {
		h.want, h.unsure = h.want[:end], err != nil && h.q.Sync(0) != nil
	}
}

func (h *history) sync() {
	h.next(0)
	if h.q.Sync(0) == nil {
		h.requireFiles(h.disk.inner.Image(0))
	}
}

// requireFiles checks that the files have no gap, and hold the wanted bytes followed by zeros.
func (h *history) requireFiles(fsys mappedfile.FS) {
	q := open(h.t, fsys, "q", mappedfile.Options{SegmentSize: page, ReadOnly: true})
	require.Empty(h.t, q.Notices())
	start, _ := q.Bounds()
	var have []byte
	for _, s := range q.Segments() {
		have = append(have, readFile(h.t, fsys, s.Name)...)
	}
	kept, _ := h.q.Bounds()
	require.LessOrEqual(h.t, start, kept)
	want := h.want[start:]
	require.GreaterOrEqual(h.t, len(have), len(want))
	require.True(h.t, bytes.Equal(want, have[:len(want)]), "stored bytes are missing")
	require.True(h.t, h.unsure || mappedfile.AllZero(have[len(want):]), "bytes follow the end")
}

func (h *history) run() {
	for range 4 {
		h.append(300)
		h.append(10)
		h.next(0)
		_ = h.q.Commit()
		h.append(1500) // more than the buffer holds
		h.append(10)
		h.sync()
		h.append(200)
		h.fill()
		h.append(10)
		h.sync()
	}
	_, _ = h.q.DeleteBefore(page)
	_, _ = h.q.DeleteBefore(3 * page)
	h.append(500)
	h.truncate(400)
	h.append(10)
	h.sync()
}

// Whichever call fails, an operation either takes effect or leaves nothing behind, and a successful sync covers it.
func TestOneFailedCallLosesNoAppendedBytes(t *testing.T) {
	longtest.Only(t)
	for name, mode := range map[string]mappedfile.WriteMode{"mapped": mappedfile.Mapped, "pwrite": mappedfile.Pwrite, "staged": mappedfile.Staged} {
		for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOSPC, syscall.EIO, syscall.ENOMEM} {
			for call, hit := int64(1), true; hit; call++ {
				hit = false
				t.Run(fmt.Sprintf("%s/errno=%d/call=%d", name, errno, call), func(t *testing.T) {
					disk := newFlakyFS(errno)
					o := mappedfile.Options{SegmentSize: page, Mode: mode, StageSize: 1000, StageEvery: time.Hour}
					h := &history{t: t, disk: disk, q: open(t, disk, "q", o)}
					disk.left.Store(call)
					defer func() { hit = disk.hit.Load() != nil }()
					h.run()
					disk.left.Store(0)
					if op := disk.hit.Load(); op != nil && (*op == crashfs.OpOpen || *op == crashfs.OpMap) && errno != syscall.ENOSPC && errno != syscall.EIO && !h.unsure {
						require.NoError(t, h.q.Sync(0), "a shortage is not final")
					}
					_ = h.q.Close()
					h.requireFiles(disk.inner)
				})
			}
		}
	}
}

func TestASegmentThatAFailedCreationLeavesIsDurable(t *testing.T) {
	disk := crashfs.New(memfs.New())
	o := mappedfile.Options{SegmentSize: page, Reserve: mappedfile.ReserveWhole}
	q := open(t, disk, "q", o)
	put(t, q, strings.Repeat("x", page))
	require.NoError(t, q.Sync(0))
	disk.Fail(crashfs.OpAllocate, "", syscall.ENOSPC)
	disk.Fail(crashfs.OpRemove, "", syscall.EIO)
	_, err := q.Append([]byte("refused"))
	require.ErrorIs(t, err, syscall.EIO)
	require.NoError(t, q.Sync(0))
	require.NoError(t, q.Close())
	disk.Fail(crashfs.OpAllocate, "", nil)

	q = open(t, disk, "q", o)
	require.NoError(t, q.SetEnd(page))
	put(t, q, "acknowledged")
	require.NoError(t, q.Sync(0))
	require.Equal(t, "acknowledged", text(t, open(t, disk.Image(0), "q", o), page, 12))
}

// The budget must not close the file that staged bytes still need.
func TestStagedBytesAreCommittedWithoutAFreeDescriptor(t *testing.T) {
	fsys := faultfs.LimitFiles(memfs.New(), 10)
	budget := mappedfile.NewBudget(10)
	q := open(t, fsys, "q", mappedfile.Options{SegmentSize: page, Mode: mappedfile.Staged, StageEvery: time.Hour, Budget: budget})
	other := open(t, fsys, "other", mappedfile.Options{SegmentSize: page, Budget: budget})
	put(t, q, "acknowledged")
	fsys.Most.Store(0)
	_, err := other.Append([]byte("closes idle files"))
	require.ErrorIs(t, err, syscall.EMFILE)
	require.NoError(t, q.Commit())
	require.Equal(t, "acknowledged", text(t, q, 0, 12))
}

// The files that Clear could not remove go before the queue creates a new one.
func TestAQueueContinuesAfterClearLackedADescriptor(t *testing.T) {
	for call, hit := int64(1), true; hit; call++ {
		disk := newFlakyFS(syscall.EMFILE)
		q := open(t, disk, "q", mappedfile.Options{SegmentSize: page})
		put(t, q, string(make([]byte, page)))
		put(t, q, "old bytes")
		require.NoError(t, q.Sync(0))
		disk.left.Store(call)
		hit = q.Clear(page) != nil
		disk.left.Store(0)
		require.EqualValues(t, page, put(t, q, "new"))
		require.NoError(t, q.Sync(0))
		after := open(t, disk.inner.Image(0), "q", mappedfile.Options{SegmentSize: page})
		require.Equal(t, []string{"4096"}, names(after))
		require.Equal(t, "new\x00", text(t, after, page, 4))
	}
}
