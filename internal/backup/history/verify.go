package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// VerifyOptions configure [Listing.Verify]. The zero value works.
type VerifyOptions struct {
	// Store is a store directory whose log and kept files are compared with the backup. That finds repairs, which an upload does
	// not notice. The kept files are fetched a second time for it.
	Store fs.FS
	// Progress receives the bytes fetched, and their total.
	Progress func(done, total int64)
}

// Verified is the result of [Listing.Verify].
type Verified struct {
	Objects int
	Bytes   int64
	// Problems names each changed or missing object. Warnings do not affect a restore.
	Problems, Warnings []string
	// Unchecked names each object that could not be read, as without the right, the key or a thaw. It may well be sound.
	Unchecked []string
}

// verifier is one run of Verify.
type verifier struct {
	*Listing
	Verified
	total    int64
	progress func(done, total int64)
	starts   map[Object]int64     // where each readable state needs the log from
	neededBy map[Object]Object    // the files of those states, each with the first state that names it
	previous map[Object]pack.Name // the states that those name
	gone     int                  // listed objects that were deleted before their turn
	failure  error                // why the first unchecked object could not be read
	outage   int                  // failed reads in a row that may work later
}

// maxOutage is how many reads in a row may fail before Verify gives up. Each has been tried for minutes, both at the same time.
const maxOutage = 2

// Verify fetches each object once, and looks for the missing ones that the others reveal. An error means that it could not check
// everything, or that the bucket has no backup. The result then has what it found nevertheless.
func (l *Listing) Verify(ctx context.Context, o VerifyOptions) (*Verified, error) {
	v := &verifier{Listing: l, progress: o.Progress, starts: map[Object]int64{}, neededBy: map[Object]Object{}, previous: map[Object]pack.Name{}}
	err := v.readAll(ctx)
	if err == nil {
		err = v.checkAll(ctx, o.Store)
	}
	for _, locked := range l.Locked {
		v.recordUnchecked(&ObjectError{locked.Name, fmt.Errorf("the key with the id %s is missing", locked.KeyID)})
	}
	if cause := cmp.Or(KeyError(l.Locked), v.failure); err == nil && cause != nil {
		err = fmt.Errorf("could not check %d of the objects, which may well be sound: %w", len(v.Unchecked), cause)
	}
	return &v.Verified, err
}

// checkAll looks at how the objects fit together.
func (v *verifier) checkAll(ctx context.Context, store fs.FS) error {
	all, err := v.Histories(ctx)
	if err != nil {
		return err
	} else if len(all) == 0 {
		return errNoBackup
	}
	for _, h := range all {
		if err = v.checkHistory(ctx, h, h == all[0]); err != nil {
			break
		}
	}
	if err == nil {
		err = v.checkStrays(ctx, all)
	}
	if err == nil && store != nil && v.segmentSize > 0 {
		err = v.compare(ctx, all, mappedfile.IOFS(store))
	}
	if err == nil && store != nil && len(v.States) > 0 {
		err = v.compareKept(ctx, mappedfile.IOFS(store))
	}
	if len(all) > 1 {
		v.warnf("%v: %s", ErrAmbiguous, describe(all))
	} else if err == nil {
		err = v.checkPrevious(ctx, all)
	}
	if len(v.Foreign) > 0 {
		v.warnf("objects that are not part of a backup: %d, such as %.300q", len(v.Foreign), v.Foreign[0])
	}
	if v.gone > 0 {
		v.warnf("objects were deleted during the check: %d; if prune has run meanwhile, verify again", v.gone)
	}
	return err
}

func (v *verifier) problemf(format string, args ...any) {
	v.Problems = append(v.Problems, fmt.Sprintf(format, args...))
}

func (v *verifier) warnf(format string, args ...any) {
	v.Warnings = append(v.Warnings, fmt.Sprintf(format, args...))
}

func (v *verifier) readAll(ctx context.Context) error {
	for _, o := range slices.Concat(v.States, v.Files, v.Packs) {
		v.total += o.Size
	}
	if err := v.readEach(ctx, v.States); err != nil {
		return err
	}
	files := slices.AppendSeq(slices.Clone(v.Files), maps.Keys(v.neededBy))
	slices.SortFunc(files, byEnd)
	knowsAllStates := len(v.Unchecked) == 0 && len(v.Locked) == 0
	for _, o := range v.Files {
		if _, named := v.neededBy[o]; !named && knowsAllStates {
			v.warnf("no state names %s: its upload was interrupted or goes on, or that state is missing", o)
		}
	}
	return v.readEach(ctx, slices.Concat(slices.Compact(files), v.Packs))
}

func (v *verifier) readEach(ctx context.Context, objects []Object) error {
	defer v.FetchAhead(ctx, objects)()
	for _, o := range objects {
		err := v.read(ctx, o)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		v.record(o, err)
		if v.outage == maxOutage {
			return fmt.Errorf("could not check the rest of the backup: %w", err)
		}
	}
	return nil
}

func (v *verifier) read(ctx context.Context, o Object) (err error) {
	switch {
	case o.IsPack():
		_, err = v.Read(ctx, o)
	case o.Kind == pack.State:
		err = v.readState(ctx, o)
	default:
		_, err = v.open(ctx, o)
	}
	if state, named := v.neededBy[o]; named && err != nil {
		return fmt.Errorf("%w; %s needs it", err, state)
	}
	return err
}

func (v *verifier) readState(ctx context.Context, o Object) error {
	s, err := v.State(ctx, o)
	if err != nil {
		return err
	}
	v.starts[o] = s.LogStart
	if name, err := v.Keys.ParseName(s.Previous); err == nil {
		v.previous[o] = name
	}
	for name := range s.Objects() {
		file, err := v.File(name)
		isLocked := errors.Is(err, pack.ErrKey) && len(v.Locked) > 0
		if errors.Is(err, pack.ErrName) {
			return &ObjectError{o.Name, err}
		}
		if _, named := v.neededBy[file]; !named && !isLocked {
			v.neededBy[file] = o
		}
	}
	return nil
}

// record files the result of a read. Only proof makes an object a problem: the advice would destroy a sound one.
func (v *verifier) record(o Object, err error) {
	v.outage++
	if err == nil || Unreadable(err) {
		v.outage = 0
	}
	isListed := o.Kind != pack.File || o.Size > 0
	switch _, lost := Lost(err); {
	case errors.Is(err, fs.ErrNotExist):
		v.problemf("%v; to replace it, start the upload again while the store has that part", err)
		if isListed {
			v.gone++
		}
	case lost:
		v.problemf("%v; to replace it, delete it and start the upload again while the store has that part", err)
	case err != nil:
		v.recordUnchecked(err)
	}
	if isListed {
		v.Objects, v.Bytes = v.Objects+1, v.Bytes+o.Size
	}
	if v.progress != nil {
		v.progress(v.Bytes, v.total)
	}
}

func (v *verifier) recordUnchecked(err error) {
	v.Unchecked, v.failure = append(v.Unchecked, "could not check "+err.Error()), cmp.Or(v.failure, err)
}

// checkHistory looks for gaps, and for a missing start.
func (v *verifier) checkHistory(ctx context.Context, h *History, newest bool) error {
	for _, gap := range h.Gaps() {
		switch pruned, err := h.IsPruned(ctx, gap); {
		case err != nil:
			return err
		case v.Hides(gap.From, gap.To):
		case pruned:
			v.warnf("history %s lacks %v, which no state needs: if prune was interrupted, run it again", h.ID, gap)
		default:
			v.problemf("history %s lacks %v: a pack is missing, or the store deleted that part before its upload", h.ID, gap)
		}
	}
	span := SpanOf(h.Packs)
	start, hasState := span.From, false
	for _, o := range h.StatesIn(span) {
		held, err := h.seemsToHold(ctx, o)
		if err != nil {
			return err
		}
		if from, readable := v.starts[o]; held && readable {
			start = min(start, from)
		}
		hasState = hasState || held
	}
	hasLockedState := slices.ContainsFunc(v.Locked, func(o Object) bool { return o.Kind == pack.State && o.To >= span.From })
	switch {
	case !hasState && hasLockedState, v.Hides(start, span.From):
	case !hasState && !newest:
		v.warnf("the earlier history %s has no state: it is missing, or prune was interrupted", h.ID)
	case !hasState:
		v.problemf("history %s has no state: it is missing, or the first upload has not ended", h.ID)
	case start < span.From:
		v.problemf("history %s lacks offsets %d to %d (before %s), which a state needs: its first packs are missing",
			h.ID, start, span.From, TimeText(span.Oldest))
	case newest && !hasLockedState && len(h.StatesIn(Span{From: span.To, To: span.To})) == 0:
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
		} else if !held && v.starts[o] < o.To && !v.Hides(o.To-1, o.To) {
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
	for _, o := range v.States {
		name := v.previous[o]
		_, wasPruned := v.previous[v.States[0]]
		i, listed := slices.BinarySearchFunc(v.States, Object{Name: name}, byEnd)
		if listed || i == 0 || name.Time < time.Now().UnixMilli()-day {
			continue
		}
		switch held, err := seemsHeld(ctx, all, Object{Name: name}); {
		case err != nil:
			return err
		case held && wasPruned && i < maxRequests: // see deleteAll
			v.warnf("%v; if prune was interrupted, run it again", &ObjectError{name, errMissing})
		case held:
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
	if most == 0 && len(fewest) == 0 && len(v.Locked) == 0 {
		v.problemf("the store has none of the backup's segments, so nothing was compared")
	}
	const advice = "another copy of the store has uploaded last; stop that, and start this store's upload again"
	start := v.starts[Newest(v.States)]
	if len(v.Locked) > 0 || v.Doubt() != nil { // what a restore would take is not known
		return nil
	}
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

// compareKept reports the kept files of the newest state that have other bytes in a store. An upload knows a kept file by its entry
// in the list, so it does not notice that a damaged one was put back.
func (v *verifier) compareKept(ctx context.Context, store mappedfile.FS) error {
	s, err := v.State(ctx, Newest(v.States))
	if err != nil || !s.HasKept() {
		return unlessReported(err)
	}
	stored, err := s.KeptList(v.Fetch(ctx))
	if err != nil {
		return unlessReported(err)
	}
	own, err := kept.ReadList(store)
	if err != nil {
		return err
	}
	for _, f := range stored.Files {
		twin, ok := own.Twin(f)
		if !ok {
			continue
		}
		if same, err := hasBytes(store, twin, s.File(f.Name()).Reader(v.Fetch(ctx))); unlessReported(err) != nil {
			return err
		} else if !same && err == nil {
			v.problemf("%s: %v", twin.Name(), errDiffers)
		}
	}
	return ctx.Err()
}

// unlessReported drops the error of an object that readAll has met too, and that of a file which a pass has deleted meanwhile.
func unlessReported(err error) error {
	if Unreadable(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, pack.ErrKey) {
		return nil
	}
	return err
}

// hasBytes reports whether a kept file of a store equals its copy.
func hasBytes(store mappedfile.FS, f kept.File, copied io.ReaderAt) (bool, error) {
	own, err := store.OpenFile(f.Name(), os.O_RDONLY, 0)
	if err != nil {
		return false, err
	}
	want, got := xxhash.New(), xxhash.New()
	_, ownErr := io.Copy(want, io.NewSectionReader(own, 0, f.Size()))
	_, err = io.Copy(got, io.NewSectionReader(copied, 0, f.Size()))
	return want.Sum64() == got.Sum64(), errors.Join(cmp.Or(ownErr, err), own.Close())
}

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
