package forensics_test

import (
	"context"
	"io/fs"
	"os"
	"path"
	"testing"
	"testing/fstest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// rebuildResult is everything that a rebuild produces.
type rebuildResult struct {
	made     rebuild.Result
	findings []finding.Finding
	files    map[string]uint64
}

func mustRebuild(t *testing.T, d *read.Dir, to mappedfile.FS, o rebuild.Options) (_ rebuildResult, resumedAt int64) {
	t.Helper()
	var c collector
	made, err := rebuild.Run(t.Context(), d, to, o, c.add)
	require.NoError(t, err)
	resumedAt, made.ResumedAt = made.ResumedAt, 0
	return rebuildResult{*made, c.all, hashFiles(t, to, ".", map[string]uint64{})}, resumedAt
}

func hashFiles(t *testing.T, fsys mappedfile.FS, dir string, sums map[string]uint64) map[string]uint64 {
	t.Helper()
	entries, err := fsys.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			hashFiles(t, fsys, name, sums)
		} else {
			sums[name] = xxhash.Sum64String(golden.ReadFile(t, fsys, name))
		}
	}
	return sums
}

func TestARebuildResumesAfterPowerCuts(t *testing.T) {
	longtest.Only(t)
	for name, harm := range map[string]func(*planted.Harm){
		planted.Store31:               func(h *planted.Harm) { h.Zero(log0, 3000, 2000) },
		planted.Store49:               func(h *planted.Harm) { h.Remove(log0) }, // the queues begin with fillers
		"rocketmq-4.9.7/abort-badcrc": func(*planted.Harm) {},
		"rocketmq-5.3.3/lmq":          func(*planted.Harm) {},
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.Unpack(t, name)
			harm(planted.New(t, dir))
			d := openFS(t, os.DirFS(dir))
			o := rebuild.Options{
				Queues: true, Index: true, Checkpoint: true, States: d.HasStateTable(), Redo: d.HasStateTable(),
				Sizes: read.Sizes{IndexSlots: 7, IndexEntries: 50},
			}
			want, _ := mustRebuild(t, d, memfs.New(), o)
			o.SaveEvery = 20_000
			whole := crashfs.New(memfs.New())
			mustRebuild(t, d, whole, o)
			resumed := 0
			for step := 1; step < whole.Steps()-10; step += whole.Steps() / 12 {
				var disk mappedfile.FS = memfs.New()
				for _, after := range []int{step, step % 23} { // the second cut hits the resumption
					c := crashfs.New(disk)
					c.CrashAfter(after)
					_, err := rebuild.Run(t.Context(), d, c, o, func(finding.Finding) {})
					require.ErrorIs(t, err, crashfs.ErrCrashed)
					disk = c.Image(uint64(step))
				}
				got, at := mustRebuild(t, d, disk, o)
				require.Equal(t, want, got, "step %d", step)
				if at > 0 {
					resumed++
				}
			}
			require.Positive(t, resumed)
		})
	}
}

// cancelAtOpen cancels a context when a file is opened.
type cancelAtOpen struct {
	tree
	name   string
	cancel func()
}

func (c cancelAtOpen) Open(name string) (fs.File, error) {
	if name == c.name {
		c.cancel()
	}
	return c.tree.Open(name)
}

func TestARebuildResumesOnlyOnTheSameRecords(t *testing.T) {
	const size = 4096
	segment := func(n int64) string { return "commitlog/" + mappedfile.SegmentName(n*size) }
	fill := func(s tree, n int64, count int) {
		s.log(n*size, size, records(n*size, count), blank(size, count*recordSize))
		s.MapFS[segment(n)].ModTime = time.Unix(int64(count), 0)
	}
	type state struct {
		tree
		o  rebuild.Options
		to mappedfile.FS
	}
	for name, tt := range map[string]struct {
		change  func(*state)
		refusal string
		reads   int // of segment 1
	}{
		"no change":     {change: func(*state) {}},
		"a longer log":  {change: func(s *state) { fill(s.tree, 3, 9); fill(s.tree, 5, 1) }},
		"a copied file": {change: func(s *state) { s.MapFS[segment(1)].ModTime = time.Unix(99, 0) }, reads: 1},
		"a cut":         {change: func(s *state) { fill(s.tree, 2, 2) }, refusal: segment(2) + " have changed"},
		"retention":     {change: func(s *state) { delete(s.MapFS, segment(0)) }, refusal: "no longer has " + segment(0)},
		"another part":  {change: func(s *state) { s.o.Topic = "TopicA" }, refusal: "another part"},
		"other sizes":   {change: func(s *state) { s.o.Sizes.Queue = 400 }, refusal: "other file sizes"},
		"another queue id": {refusal: segment(1) + " have changed", change: func(s *state) {
			f := s.MapFS[segment(1)]
			f.Data[15], f.ModTime = 1, time.Unix(99, 0)
		}},
		"a lost result": {refusal: "is missing", change: func(s *state) {
			require.NoError(t, s.to.Remove("consumequeue/TopicA/0/00000000000000000000"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := &state{newTree(), rebuild.Options{Queues: true, Sizes: read.Sizes{Queue: 200}}, memfs.New()}
			s.MapFS[layout.Marker] = &fstest.MapFile{Data: []byte(`{"dialect":"4.9"}`)} // or the log is searched for the line
			for n := range int64(5) {
				fill(s.tree, n, 3)
			}
			ctx, cancel := context.WithCancel(t.Context())
			_, err := rebuild.Run(ctx, openFS(t, cancelAtOpen{s.tree, segment(3), cancel}), s.to, s.o, func(finding.Finding) {})
			require.ErrorIs(t, err, context.Canceled)
			tt.change(s)
			d, opens := countOpens(t, s.tree)
			if tt.refusal != "" {
				_, err := rebuild.Run(t.Context(), d, s.to, s.o, func(finding.Finding) {})
				require.ErrorIs(t, err, rebuild.ErrCannotResume)
				require.ErrorContains(t, err, tt.refusal)
				require.Contains(t, golden.ReadFile(t, s.to, rebuild.SummaryFile), `"unfinished":true`)
				return
			}
			got, _ := mustRebuild(t, d, s.to, s.o)
			require.Equal(t, tt.reads, opens[segment(1)])
			want, _ := mustRebuild(t, d, memfs.New(), s.o)
			require.Equal(t, want, got)
		})
	}
}
