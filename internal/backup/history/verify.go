package history

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// VerifyOptions are described by backup.VerifyOptions.
type VerifyOptions struct {
	Store    fs.FS
	Progress func(done, total int64)
}

// Verified is described by backup.Verified.
type Verified struct {
	Objects            int
	Bytes              int64
	Problems, Warnings []string
}

// verifier is one run of Verify.
type verifier struct {
	*Listing
	Verified
	total    int64
	progress func(done, total int64)
	starts   map[Object]int64 // where each readable state needs the log from
	named    map[string]bool  // the files of those states
	previous []pack.Name      // the states that those name
	gone     int              // listed objects that were deleted before their turn
}

// Verify fetches each object once, and looks for the missing ones that the others reveal. An error means that it could not finish.
func (l *Listing) Verify(ctx context.Context, o VerifyOptions) (*Verified, error) {
	v := &verifier{Listing: l, progress: o.Progress, starts: map[Object]int64{}, named: map[string]bool{}}
	if err := v.readAll(ctx); err != nil {
		return nil, err
	}
	all, err := l.Histories(ctx)
	if err != nil {
		return nil, err
	} else if len(all) == 0 {
		return nil, errNoBackup
	}
	for _, h := range all {
		if err = v.checkHistory(ctx, h, h == all[0]); err != nil {
			break
		}
	}
	if err == nil {
		err = v.checkStrays(ctx, all)
	}
	if err == nil && o.Store != nil && l.segmentSize > 0 {
		err = v.compare(ctx, all, mappedfile.IOFS(o.Store))
	}
	if len(all) > 1 {
		v.warnf("%v: %s", ErrAmbiguous, describe(all))
	} else if err == nil {
		err = v.checkPrevious(ctx, all)
	}
	if len(l.Foreign) > 0 {
		v.warnf("objects that are not part of a backup: %d, such as %.300q", len(l.Foreign), l.Foreign[0])
	}
	if v.gone > 0 {
		v.warnf("objects were deleted during the check: %d; if prune has run meanwhile, verify again", v.gone)
	}
	return &v.Verified, err
}

func (v *verifier) problemf(format string, args ...any) {
	v.Problems = append(v.Problems, fmt.Sprintf(format, args...))
}

func (v *verifier) warnf(format string, args ...any) {
	v.Warnings = append(v.Warnings, fmt.Sprintf(format, args...))
}

func (v *verifier) readAll(ctx context.Context) error {
	objects := slices.Concat(v.States, v.Files, v.Packs)
	for _, o := range objects {
		v.total += o.Size
	}
	for _, o := range objects {
		err := v.read(ctx, o)
		if errors.Is(err, fs.ErrNotExist) {
			v.gone++
		}
		if err := v.recordLoss(err); err != nil {
			return err
		}
		v.Objects, v.Bytes = v.Objects+1, v.Bytes+o.Size
		if v.progress != nil {
			v.progress(v.Bytes, v.total)
		}
	}
	return nil
}

// recordLoss records a lost object as a problem, and returns any other error.
func (v *verifier) recordLoss(err error) error {
	if _, lost := Lost(err); !lost {
		return err
	}
	v.problemf("%v; to replace it, delete it and start the upload again while the store has that part", err)
	return nil
}

func (v *verifier) read(ctx context.Context, o Object) (err error) {
	switch {
	case o.IsPack():
		_, err = v.Read(ctx, o)
	case o.Kind == pack.State:
		var s *saved.State
		if s, err = v.State(ctx, o); err == nil {
			v.starts[o], err = s.LogStart, v.readFiles(ctx, o, s)
			if name, err := v.Keys.ParseName(s.Previous); err == nil {
				v.previous = append(v.previous, name)
			}
		}
	case !v.named[o.String()]:
		v.warnf("no state names %s: its upload was interrupted or goes on, or that state is missing", o)
		_, err = v.open(ctx, o)
	}
	return err
}

func (v *verifier) readFiles(ctx context.Context, o Object, s *saved.State) error {
	for name := range s.Objects() {
		if v.named[name] {
			continue
		}
		v.named[name] = true
		if _, err := v.Fetch(ctx)(name); err != nil && v.recordLoss(fmt.Errorf("%w; %s needs it", err, o)) != nil {
			return err
		}
	}
	return nil
}

// checkHistory looks for gaps, and for a missing start.
func (v *verifier) checkHistory(ctx context.Context, h *History, newest bool) error {
	for _, gap := range h.Gaps() {
		v.problemf("history %s lacks %v: a pack is missing, or the store deleted that part before its upload", h.ID, gap)
	}
	span := SpanOf(h.Packs)
	start, hasState := span.From, false
	for _, o := range h.StatesIn(span) {
		held, err := seemsHeld(ctx, []*History{h}, o)
		if err != nil {
			return err
		}
		if from, readable := v.starts[o]; held && readable {
			start = min(start, from)
		}
		hasState = hasState || held
	}
	switch {
	case !hasState && !newest:
		v.warnf("the earlier history %s has no state: it is missing, or prune was interrupted", h.ID)
	case !hasState:
		v.problemf("history %s has no state: it is missing, or the first upload has not ended", h.ID)
	case start < span.From:
		v.problemf("history %s lacks offsets %d to %d (before %s), which a state needs: its first packs are missing",
			h.ID, start, span.From, TimeText(span.Oldest))
	case newest && len(h.StatesIn(Span{From: span.To, To: span.To})) == 0:
		v.warnf("no state follows the last pack of history %s: its upload was interrupted or goes on, or that state is missing", h.ID)
	}
	return nil
}

// checkStrays looks for states whose end no pack has. Only they reveal a missing last pack.
func (v *verifier) checkStrays(ctx context.Context, all []*History) error {
	var strays []Object
	for _, o := range v.States {
		if held, err := seemsHeld(ctx, all, o); err != nil {
			return err
		} else if !held && v.starts[o] < o.To {
			strays = append(strays, o)
		}
	}
	if len(strays) > 0 {
		last := slices.MaxFunc(strays, byTime)
		v.problemf("a pack is missing: %s needs the log up to offset %d (%s); states without their packs: %d", last, last.To, TimeText(last.Time), len(strays))
	}
	return nil
}

// checkPrevious looks for the states that later ones name, and that prune cannot have deleted.
func (v *verifier) checkPrevious(ctx context.Context, all []*History) error {
	for _, name := range v.previous {
		i, listed := slices.BinarySearchFunc(v.States, Object{Name: name}, byEnd)
		if listed || i == 0 || name.Time < time.Now().UnixMilli()-day {
			continue
		}
		if held, err := seemsHeld(ctx, all, Object{Name: name}); err != nil {
			return err
		} else if held {
			v.problemf("%v; a restore to that time takes an earlier state", &ObjectError{name, errMissing})
		}
	}
	return nil
}

// compare reports where a store differs from the history that is most like it.
func (v *verifier) compare(ctx context.Context, all []*History, store mappedfile.FS) error {
	var fewest []Pack
	var most int64
	best := all[0]
	for i, h := range all {
		different, equal, err := h.differences(ctx, store)
		if err != nil {
			return err
		}
		winsTie := equal == most && equal > 0 && len(different) < len(fewest)
		if i == 0 || equal > most || winsTie {
			fewest, most, best = different, equal, h
		}
	}
	for _, p := range fewest {
		v.problemf("%v", &ObjectError{p.Name, errDiffers})
	}
	if most == 0 && len(fewest) == 0 {
		v.problemf("the store has none of the backup's segments, so nothing was compared")
	}
	const advice = "another copy of the store has uploaded last; stop that, and start this store's upload again"
	start := v.starts[Newest(v.States)]
	if best != all[0] {
		v.problemf("the store has history %s, but a restore takes %s: %s", best.ID, all[0].ID, advice)
	} else if start >= v.segmentSize && v.hasRecordAt(store, start-v.segmentSize) {
		v.problemf("a restore starts at offset %d, but the store has earlier records: %s", start, advice)
	}
	if end := best.end().offset; v.hasRecordAt(store, end) {
		v.warnf("the store has records after offset %d that the backup lacks", end)
	}
	return nil
}

func (v *verifier) hasRecordAt(store mappedfile.FS, physical int64) bool {
	head := make([]byte, commitlog.BlankSize)
	return derive.ReadPadded(store, SegmentFile(physical, v.segmentSize), head, physical%v.segmentSize) == nil && !mappedfile.AllZero(head)
}

var errDiffers = errors.New("the store has other bytes there; check the store, and after a repair or an erase back it up to a new prefix")

// differences returns the packs that differ from a store's segments, and the bytes of those that are equal.
func (h *History) differences(ctx context.Context, store mappedfile.FS) (different []Pack, equal int64, _ error) {
	for _, p := range h.Packs {
		f, err := store.OpenFile(SegmentFile(p.From, h.segmentSize), os.O_RDONLY, 0)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, 0, err
		}
		same, err := InSegment(p, f, h.segmentSize)
		if err := errors.Join(err, f.Close(), ctx.Err()); err != nil {
			return nil, 0, err
		}
		if same {
			equal += p.To - p.From
		} else {
			different = append(different, p)
		}
	}
	return different, equal, nil
}
