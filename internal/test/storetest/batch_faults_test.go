package storetest

import (
	"cmp"
	"errors"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// stepSizes holds the body sizes of a few batches. The second does not fit the rest of its segment, and the third
// needs three segments.
var stepSizes = [][]int{{10, 2000}, {1000, 1500}, {3000, 3000, 3000}, {10}}

func stepBody(batch, size int) string { return strings.Repeat(strconv.Itoa(batch), size) }

// commitSteps commits the batches from a number on, and returns the number of the first that fails. Each has its
// messages in two topics, an offset and an id.
func commitSteps(t *testing.T, s *rocketstore.Store, n int) (next int, stored bool, err error) {
	for ; n < len(stepSizes); n++ {
		b := s.NewBatch()
		for _, size := range stepSizes[n] {
			for _, topic := range moveTargets {
				b.Put(msg(topic, 0, stepBody(n, size), "", "key"))
			}
		}
		b.SetOffset("In", "mover", 0, int64(n+1))
		b.IfNew(strconv.Itoa(n))
		results, err := b.Commit(t.Context())
		synctest.Wait()
		if err != nil {
			return n, results != nil, err
		}
	}
	return n, false, nil
}

// storedSteps returns how many of the batches a store has. Messages, offset and ids must agree on that.
func storedSteps(t *testing.T, s *rocketstore.Store) int {
	t.Helper()
	offset, _ := s.ConsumerOffset("In", "mover", 0)
	want := []string{}
	for n, sizes := range stepSizes {
		b := s.NewBatch()
		b.IfNew(strconv.Itoa(n))
		b.IfEnd("Absent", 0, 1)
		_, err := b.Commit(t.Context())
		if n >= int(offset) {
			require.ErrorIs(t, err, rocketstore.ErrConflict)
			continue
		}
		require.ErrorIs(t, err, rocketstore.ErrDuplicate)
		for _, size := range sizes {
			want = append(want, stepBody(n, size))
		}
	}
	for _, topic := range moveTargets {
		require.Equal(t, want, bodies(t, s, topic, 0), topic)
	}
	return int(offset)
}

// finishSteps checks that a store has a number of batches within bounds, and takes a put and the other batches.
func finishSteps(t *testing.T, s *rocketstore.Store, least, most int) {
	t.Helper()
	n := storedSteps(t, s)
	require.GreaterOrEqual(t, n, least)
	require.LessOrEqual(t, n, most)
	_, err := s.Put(t.Context(), msg("Plain", 0, "after", "", ""))
	require.NoError(t, err)
	_, _, err = commitSteps(t, s, n)
	require.NoError(t, err)
	require.Equal(t, len(stepSizes), storedSteps(t, s))
	require.Contains(t, bodies(t, s, "Plain", 0), "after")
}

// stepRun is a store whose disk has met a fault during commitSteps.
type stepRun struct {
	opts         rocketstore.Options
	disk         *crashfs.FS
	store        *rocketstore.Store
	acknowledged int
	stored       bool // the failed commit has returned results
	err          error
}

// examineImages opens some states that the disk may have after a power cut now.
func (r *stepRun) examineImages(t *testing.T, images int) {
	least, o, snapshot := 0, r.opts, r.disk.Snapshot()
	if o.Sync == rocketstore.SyncGroup {
		least = r.acknowledged
	}
	for seed := range uint64(images) {
		o.FS = snapshot.Image(seed)
		if seed > 1 {
			o.FS = snapshot.Image(seed + uint64(images*r.disk.Steps()))
		}
		finishSteps(t, open(t, "", &o), least, r.acknowledged+1)
	}
}

// atEveryStep runs commitSteps once for each of its disk operations, and calls strike before that operation.
// A stride above 1 leaves operations out.
func atEveryStep(t *testing.T, stride int64, strike func(*crashfs.FS), examine func(*testing.T, *stepRun)) {
	for _, mode := range []rocketstore.Options{
		{Sync: rocketstore.SyncInterval}, {Sync: rocketstore.SyncGroup, Write: mappedfile.Pwrite}, {Sync: rocketstore.SyncGroup, Write: mappedfile.Staged, Sparse: true},
	} {
		for step, struck := int64(1), true; struck && !t.Failed(); step += stride {
			synctest.Test(t, func(t *testing.T) {
				defer func() {
					if t.Failed() {
						t.Logf("at step %d with write mode %d", step, mode.Write)
					}
				}()
				var left atomic.Int64
				r := &stepRun{opts: *small(), disk: crashfs.New(memfs.New())}
				r.opts.Sync, r.opts.Write, r.opts.Sparse = mode.Sync, mode.Write, mode.Sparse
				r.opts.FS = withHooks(r.disk, func(*call) {
					if left.Add(-1) == 0 {
						strike(r.disk)
					}
				})
				r.store = open(t, "", &r.opts)
				left.Store(step)
				r.acknowledged, r.stored, r.err = commitSteps(t, r.store, 0)
				struck = left.Swap(0) <= 0
				examine(t, r)
			})
		}
	}
}

func TestBatchesAreAllOrNoneAfterAPowerCutAtEveryStep(t *testing.T) {
	longtest.SkipUnderRace(t)
	t.Parallel()
	atEveryStep(t, longtest.Size[int64](7, 1), (*crashfs.FS).Crash, func(t *testing.T, r *stepRun) { r.examineImages(t, cmp.Or(*crashSubsets, few)) })
}

func TestBatchesAreAllOrNoneWhenTheDiskFailsAtEveryStep(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for cause, ops := range map[syscall.Errno][]crashfs.Op{
		syscall.ENOSPC: {crashfs.OpCreate, crashfs.OpMkdir, crashfs.OpAllocate},
		syscall.EMFILE: {crashfs.OpCreate, crashfs.OpOpen, crashfs.OpSyncDir},
		syscall.EIO:    {crashfs.OpWrite, crashfs.OpSync, crashfs.OpSyncRange, crashfs.OpRemove},
	} {
		fail := func(disk *crashfs.FS, err error) {
			for _, op := range ops {
				disk.Fail(op, "", err)
			}
		}
		t.Run(cause.Error(), func(t *testing.T) {
			atEveryStep(t, 1, func(disk *crashfs.FS) { fail(disk, cause) }, func(t *testing.T, r *stepRun) {
				if r.err != nil {
					require.ErrorIs(t, r.err, cause)
				}
				least, most := r.acknowledged, r.acknowledged
				if r.stored {
					most++
				}
				fail(r.disk, nil)
				if cause == syscall.EIO { // only a new Open repairs that
					_ = r.store.Abandon() // it may repeat the error
					r.store = open(t, "", &r.opts)
				} else {
					least = most
					if r.stored {
						require.NoError(t, r.store.Sync())
					}
				}
				time.Sleep(200 * time.Millisecond) // dispatch tries again
				finishSteps(t, r.store, least, most)
				r.acknowledged = len(stepSizes)
				r.examineImages(t, 1)
			})
		})
	}
}

// Dispatch waits at the head with a view of the log that ends in the first bytes of a record.
func TestCopyShowsABatchWhoseFirstPieceEndsInARecordsHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small()
		o.FS = memfs.New()
		source := open(t, "", o)
		b := source.NewBatch()
		b.Put(msg("T", 0, "one", "", ""))
		b.Put(msg("T", 0, "two", "", ""))
		results, err := b.Commit(t.Context())
		require.NoError(t, err)
		var log []byte
		require.NoError(t, source.ReadRaw(0, 8192, func(b []byte) error { log = append(log, b...); return nil }))
		for extra := range int64(10) {
			o.FS = memfs.New()
			s, cut := open(t, "", forCopying(o)), results[1].PhysicalOffset+extra
			require.NoError(t, (*assembly.Store)(s).AppendRaw(t.Context(), 0, log[:cut]))
			synctest.Wait()
			require.NoError(t, (*assembly.Store)(s).AppendRaw(t.Context(), cut, log[cut:]))
			synctest.Wait()
			require.Equal(t, []string{"one", "two"}, bodies(t, s, "T", 0), "%d bytes of the header", extra)
		}
	})
}

// The records stay in the write buffer, so a caller who repeats the batch would store it twice.
func TestBatchThatDoesNotWaitReturnsItsResultsAfterAFailedWrite(t *testing.T) {
	disk, o := crashfs.New(memfs.New()), small()
	o.FS, o.Sync, o.Write = disk, rocketstore.SyncGroup, mappedfile.Pwrite
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("T", 0, "first", "", ""))
	require.NoError(t, err)
	require.Len(t, bodies(t, s, "T", 0), 1)
	disk.Fail(crashfs.OpWrite, "", syscall.EIO)
	b := s.NewBatch()
	b.Put(with(msg("T", 0, "second", "", ""), message.PropertyWait, "false"))
	results, err := b.Commit(t.Context())
	require.ErrorIs(t, err, syscall.EIO)
	require.Len(t, results, 1)
}

func TestSkipAtTheEndOfASegmentKeepsTheRestOfTheLastBatch(t *testing.T) {
	for lost := range 4 { // the second and the fourth end a segment
		fsys, o := memfs.New(), small()
		o.FS = fsys
		s := open(t, "", o)
		var want []string
		b := s.NewBatch()
		for i := range 5 {
			b.Put(msg("T", 0, stepBody(i, 3000), "", ""))
			if i != lost {
				want = append(want, stepBody(i, 3000))
			}
		}
		results, err := b.Commit(t.Context())
		require.NoError(t, errors.Join(err, s.Close(t.Context())))
		skipRecord(t, o, results[lost].PhysicalOffset, int64(results[lost].Size))
		require.Equal(t, want, bodies(t, open(t, "", o), "T", 0))
	}
}

func TestStoreOpensAfterACutOfTheOnlyBatchThatRetentionHasLeft(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("T", 0, stepBody(0, 7000), "", ""))
	require.NoError(t, err)
	b := s.NewBatch()
	b.Put(msg("T", 0, stepBody(1, 3000), "", ""))
	results, err := b.Commit(t.Context())
	require.NoError(t, err)
	require.Len(t, bodies(t, s, "T", 0), 2)
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, errors.Join(err, s.Close(t.Context())))
	require.Equal(t, o.SegmentSize, expired.LogStart)

	fix, err := repair.Open(o.FS)
	require.NoError(t, err)
	_, err = fix.Cut(t.Context(), results[0].PhysicalOffset)
	require.NoError(t, errors.Join(err, fix.Close()))
	s = open(t, "", o)
	res, err := s.Put(t.Context(), msg("T", 0, "after", "", ""))
	require.NoError(t, err)
	require.EqualValues(t, 1, res.QueueOffset)
	require.Equal(t, []string{"after"}, bodies(t, s, "T", 0))
}

// onlyADamagedBatch leaves a log that has one batch, and no queue with an earlier unit. It returns the physical offset of the first message.
func onlyADamagedBatch(t *testing.T) (*rocketstore.Options, int64) {
	t.Helper()
	o := small()
	o.FS, o.Recovery.OnDamage = memfs.New(), recovery.CutAndKeep
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("Expired", 0, stepBody(0, 7000), "", ""))
	require.NoError(t, err)
	b := s.NewBatch()
	for i := range 3 {
		b.Put(msg("T", 0, stepBody(i, 2000), "", ""))
	}
	results, err := b.Commit(t.Context())
	require.NoError(t, err)
	require.Len(t, bodies(t, s, "T", 0), 3)
	_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, errors.Join(err, s.Checkpoint(t.Context()), s.Abandon()))
	patchIn(t, o.FS, "commitlog", o.SegmentSize, results[1].PhysicalOffset+88, "X")
	return o, results[0].PhysicalOffset
}

func TestTheLogKeepsItsPlaceWhenRecoveryCutsItsOnlyBatch(t *testing.T) {
	o, first := onlyADamagedBatch(t)
	require.NoError(t, open(t, "", o).Close(t.Context()))
	s := open(t, "", o)
	res, err := s.Put(t.Context(), msg("T", 0, "after", "", ""))
	require.NoError(t, err)
	require.Equal(t, first, res.PhysicalOffset)
	require.Equal(t, []string{"after"}, bodies(t, s, "T", 0))
}

func TestAMemberKeepsNoByteOfItsOnlyBatch(t *testing.T) {
	o, _ := onlyADamagedBatch(t)
	require.NoError(t, o.FS.MkdirAll(path.Dir(layout.MemberIdentity), 0o750))
	require.NoError(t, o.FS.(*memfs.FS).WriteFile(layout.MemberIdentity, []byte("{}")))
	machine, err := grouptest.Open(t.Context(), "", o, &agreeingGroup{})
	require.NoError(t, err)
	start, end := (*rocketstore.Store)(machine).Bounds()
	require.NoError(t, (*rocketstore.Store)(machine).Abandon())
	require.Equal(t, start, end)
}

func TestTruncateRefusesAPartOfTheBatchBeforeALostHead(t *testing.T) {
	o := small()
	o.FS, o.HoldDelayed = memfs.New(), true
	s := open(t, "", o)
	var all []rocketstore.PutResult
	for range 3 {
		b := s.NewBatch()
		b.Put(msg("T", 0, "one", "", ""))
		b.Put(msg("T", 0, "two", "", ""))
		results, err := b.Commit(t.Context())
		require.NoError(t, err)
		all = append(all, results...)
	}
	require.NoError(t, s.Close(t.Context()))
	head := all[1].PhysicalOffset + int64(all[1].Size)
	skipRecord(t, o, head, all[2].PhysicalOffset-head)
	require.ErrorContains(t, open(t, "", o).Truncate(t.Context(), all[1].PhysicalOffset), "a part of the batch")
}

// skipRecord zeroes a record of a closed store, and repairs the store.
func skipRecord(t *testing.T, o *rocketstore.Options, at, size int64) {
	patchIn(t, o.FS, "commitlog", o.SegmentSize, at, zeros(int(size)))
	fix, err := repair.Open(o.FS)
	require.NoError(t, err)
	_, err = fix.Skip(t.Context())
	require.NoError(t, errors.Join(err, fix.Close()))
}
