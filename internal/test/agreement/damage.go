package agreement

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/rocketstore/rocketstore"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// DamageWays returns the ways to skip the record at [Subject].Damaged. They answer every question, and describe the files too.
func DamageWays() []Way {
	return []Way{
		{Kind: Damage, Name: "repair", run: skipping((*trial).repairSkip)},
		{Kind: Damage, Name: "recovery", run: skipping((*trial).recoverSkip)},
		{Kind: Damage, Name: "swap-recovery", run: skipping((*trial).swapQueues, (*trial).recoverSkip)},
		{Kind: Damage, Name: "repair-swap", run: skipping((*trial).repairSkip, (*trial).swapQueues)},
	}
}

// Undamaged returns the facts of a subject that the ways to skip are compared with.
func Undamaged(t *testing.T, s *Subject) (Facts, error) {
	way := Way{run: func(x *trial) *home { return x.describe(x.inMemory()) }}
	return way.Run(t, s)
}

// Victim is a record that can be damaged.
type Victim struct {
	Name           string // as in "Orders/0 1:b"
	PhysicalOffset int64
}

// Victims returns the records of the log, without those of the step "fill". It leaves out the last record too, because
// damage there is cut and not skipped.
func (s *Subject) Victims(t *testing.T) (victims []Victim, err error) {
	err = attempt(t, t, s, nil, false, func(x *trial) {
		for r, err := range x.dir().Log(x.ctx, read.LogRange{}, report) {
			check(err)
			name := fmt.Sprintf("%v %d:%s", names.Queue{Topic: string(r.Topic), ID: r.QueueID}, r.QueueOffset, shortLabel(&r))
			victims = append(victims, Victim{name, r.PhysicalOffset})
		}
		victims = slices.DeleteFunc(victims[:len(victims)-1], func(v Victim) bool { return strings.HasPrefix(v.Name, busyTopic+"/") })
	})
	return victims, err
}

// Loss returns what a check says of the subject with its record at Damaged damaged.
func (s *Subject) Loss(t *testing.T) (checker.Loss, error) {
	var stats checker.Stats
	err := attempt(t, t, s, nil, false, func(x *trial) {
		h := x.inMemory()
		x.damage(h.memory, x.Damaged)
		for _, err := range checker.Run(x.ctx, must(read.Open(h.files())), checker.Options{Stats: &stats}) {
			check(err)
		}
	})
	return stats.Loss, err
}

// shortLabel is labelOf, but it does not show the bodies that the store writes for itself.
func shortLabel(r *read.LogRecord) string {
	const longest = 12
	text := labelOf(&r.Record)
	if len(text) > longest || strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return "?"
	}
	return text
}

// skipping returns a way that damages a copy of the subject, and uses some tools on it in turn.
func skipping(tools ...func(*trial, *home)) func(*trial) *home {
	return func(x *trial) *home {
		h := x.inMemory()
		x.damage(h.memory, x.Damaged)
		for _, use := range tools {
			use(x, h)
		}
		x.checkFiles(h, "wrong files before opening") // RocketMQ may be the next to open them
		return x.describe(h)
	}
}

func (x *trial) repairSkip(h *home) {
	r := must(repair.Open(h.memory))
	defer func() { check(r.Close()) }()
	must(r.Skip(x.ctx))
}

func (x *trial) recoverSkip(h *home) {
	o := x.held(h)
	o.Recovery.OnDamage, o.Recovery.VerifyBytes = recovery.Skip, 1<<40
	o.Logger = slog.New(slog.DiscardHandler)
	x.with(h, o, func(*rocketstore.Store) {})
}

// swapQueues replaces the queues with rebuilt ones. The log may be damaged.
func (x *trial) swapQueues(h *home) {
	made, queues := memfs.New(), rebuild.Options{Queues: true}
	must(rebuild.Run(x.ctx, must(read.Open(h.files())), made, queues, func(finding.Finding) {}))
	r := must(repair.Open(h.memory))
	defer func() { check(r.Close()) }()
	_, err := r.Swap(x.ctx, made)
	if !errors.Is(err, repair.ErrNothing) {
		check(err)
	}
}

// describe opens and closes a store. It adds the facts start, units and saved about each queue, and bytes about the files.
func (x *trial) describe(h *home) *home {
	x.with(h, x.held(h), func(s *rocketstore.Store) {
		for _, q := range x.queues() {
			info, _ := s.Queue(q.Topic, q.ID)
			x.facts.setCount("start "+q.String(), info.Min)
		}
	})
	files := h.files()
	ends := x.listUnits(must(read.Open(files)))
	x.listSavedEnds(files, ends)
	x.sumLog(files)
	return h
}

// sumLog adds a checksum of each segment, up to the end of its last message. After that the ways differ: repair replaces a
// damaged record with a filler, and recovery ends the segment with a blank.
func (x *trial) sumLog(files fs.FS) {
	used := map[string]int64{} // bytes, by file
	for r, err := range must(read.Open(files)).Log(x.ctx, read.LogRange{}, report) {
		check(err)
		if !derive.StandsForLoss(&r.Record) {
			used[r.File] = r.PhysicalOffset%x.Options.SegmentSize + int64(r.Size)
		}
	}
	for file, n := range used {
		x.facts["bytes "+file] = fmt.Sprintf("%08x", crc32.ChecksumIEEE(must(fs.ReadFile(files, file))[:n]))
	}
}

// listUnits names the record of each unit that points into the log, and shows a filler as "-". The fact bytes has the units'
// fields, which differ between dialects. It returns where the units of each queue end.
func (x *trial) listUnits(d *read.Dir) (ends map[string]int64) {
	ends = map[string]int64{}
	labels := map[int64]string{}
	for r, err := range d.Log(x.ctx, read.LogRange{}, report) {
		check(err)
		labels[r.PhysicalOffset] = shortLabel(&r)
	}
	segments, _, err := d.Segments(report)
	check(err)
	units, fields := map[names.Queue][]string{}, map[names.Queue][]string{}
	hasMessage := map[names.Queue]bool{}
	for u, err := range d.Queues(x.ctx, read.QueueFilter{}, report) {
		check(err)
		q := names.Queue{Topic: u.Topic, ID: u.QueueID}
		ends[q.String()] = u.Index + 1
		if u.PhysicalOffset < segments[0].Start {
			continue // expired; a rebuild cannot know such units
		}
		label, found := labels[u.PhysicalOffset]
		switch {
		case u.IsFiller():
			label = "-"
		case !found:
			label = "dangling"
		default:
			hasMessage[q] = true
		}
		units[q] = append(units[q], fmt.Sprintf("%d:%s", u.Index, label))
		fields[q] = append(fields[q], fmt.Sprintf("%d:%d,%d,%d", u.Index, u.PhysicalOffset, u.Size, u.TagsCode))
	}
	for q := range units {
		x.facts.setList("units "+q.String(), units[q])
		if hasMessage[q] { // fillers alone may point to the damage, or to the last record of the log
			x.facts.setList("bytes "+q.String(), fields[q])
		}
	}
	return ends
}

// listSavedEnds lists the saved ends that lie past the units. A way is free to save others too.
func (x *trial) listSavedEnds(files fs.FS, endOfUnits map[string]int64) {
	text, err := fs.ReadFile(files, layout.Ends)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	check(err)
	var saved struct{ Queues map[string]int64 }
	check(json.Unmarshal(text, &saved))
	for key, end := range saved.Queues {
		if q := strings.Replace(key, "@", "/", 1); end > endOfUnits[q] {
			x.facts.setCount("saved "+q, end)
		}
	}
}
