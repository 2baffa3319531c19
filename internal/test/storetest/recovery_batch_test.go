package storetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// threeSegments are the topics of a batch that lies in three segments.
const threeSegments = "ABABABAB."

// requireCut checks that a read-only opening, the plan and recovery all end the log at a head.
func (h *handLog) requireCut(head handRecord) *rocketstore.Store {
	t, want := h.t, [3]int{h.plain, h.plain, h.plain}
	t.Helper()
	require.Equal(t, want, h.shown(h.readOnly(), "AB"), "read-only")
	plan, _, err := rocketstore.Plan(t.Context(), "", h.o)
	require.NoError(t, err)
	s := h.open()
	require.Equal(t, plan.Warnings, s.Report().Warnings)
	require.Equal(t, 1, countKinds(s)[kinds.UnfinishedBatch])
	require.Equal(t, head.PhysicalOffset, plan.TruncatedAt)
	require.Equal(t, head.PhysicalOffset, s.Report().LogEnd)
	require.Equal(t, want, h.shown(s, "AB"))
	return s
}

func (h *handLog) requireNext(s *rocketstore.Store, topic string, want int) {
	h.t.Helper()
	put, err := s.Put(h.t.Context(), msg(topic, 0, "next", "tag", "key"))
	require.NoError(h.t, err)
	require.EqualValues(h.t, want, put.QueueOffset)
}

func TestRecoveryCutsABatchWhereverItEnds(t *testing.T) {
	for _, dialect := range longtest.Size([]string{"5.3"}, []string{"3.1", "4.9", "5.3"}) {
		for _, plain := range []int{0, 8} {
			for whole := 1; whole <= len(threeSegments); whole++ {
				for _, torn := range []int{-1, 0, 6, 95} { // 0 writes only the blank
					t.Run(fmt.Sprint(dialect, "/", plain, whole, torn), func(t *testing.T) {
						h := newHandLog(t, dialect, plain)
						h.o.Recovery.ReplayMemory = int64(-(whole % 2))
						batch := h.layBatch(threeSegments)
						h.write(batch[:whole]...)
						if torn >= 0 {
							h.writeStart(batch[whole], torn)
						}
						s := h.requireCut(batch[0])
						require.Empty(t, s.Report().Lost)
						require.Zero(t, h.kept())
						h.requireNext(s, "A", plain)
					})
				}
			}
		}
	}
}

func TestRecoveryCutsABatchThatAnotherProgramServed(t *testing.T) {
	for _, dialect := range longtest.Size([]string{"5.3"}, []string{"3.1", "4.9", "5.3"}) {
		for _, by := range []string{byOlderClosed, byOlderKilled, byRocketMQClosed, byRocketMQKilled} {
			for _, c := range [][2]int{{0, 1}, {0, 9}, {8, 1}, {8, 3}, {8, 9}, {38, 9}} {
				t.Run(fmt.Sprint(dialect, by, c), func(t *testing.T) {
					h := newHandLog(t, dialect, c[0])
					batch := h.layBatch(threeSegments)
					h.write(batch[:c[1]]...)
					h.serve(batch[0], by)
					s := h.requireCut(batch[0])
					require.Empty(t, s.Report().Lost)
					require.Equal(t, c[1]-1, h.kept())
					require.NoError(t, s.Close(t.Context()))
					s = h.open()
					require.Empty(t, s.Report().Warnings)
					h.requireNext(s, "A", h.plain)
				})
			}
		}
	}
}

func TestRecoveryCutsABatchThatBeginsASegment(t *testing.T) {
	for _, expired := range []bool{false, true} {
		h := newHandLog(t, "5.3", 2)
		last := h.lay("C", 0, make([]byte, handSegment-h.end-150))
		batch := h.layBatch("AB.")
		require.EqualValues(t, handSegment, batch[0].PhysicalOffset)
		h.write(last, batch[0], batch[1])
		end := batch[0].PhysicalOffset
		h.serve(batch[0], byOlderClosed)
		if expired {
			require.NoError(t, h.fs.Remove("commitlog/"+mappedfile.SegmentName(0)))
			h.plain, last, end = 0, batch[0], batch[0].end() // a filler replaces the head
		}
		require.Equal(t, [3]int{h.plain, h.plain, h.plain}, h.shown(h.readOnly(), "AB"))
		s := h.open()
		require.Equal(t, [3]int{h.plain, h.plain, h.plain}, h.shown(s, "AB"))
		require.Equal(t, end, s.Report().LogEnd)
		require.Equal(t, last.PhysicalOffset, s.Report().LastRecord)
		require.NoError(t, s.Close(t.Context()))
		h.requireNext(h.open(), "A", 2)
	}
}

func TestRecoveryKeepsTheReadOffsetsOfACutBatch(t *testing.T) {
	h := newHandLog(t, "5.3", 8)
	batch := h.layBatch("AAB.")
	h.write(batch[:4]...)
	h.serve(batch[0], byRocketMQClosed)
	require.NoError(t, h.fs.WriteFile("config/consumerOffset.json", []byte(`{"offsetTable":{"A@g":{0:10}}}`)))
	s := h.requireCut(batch[0])
	require.Equal(t, []recovery.Lost{{Topic: "A", From: 8, To: 9, NextReadable: 10}}, s.Report().Lost)
	h.requireNext(s, "A", 10)
	h.requireNext(s, "B", 0)
}

func TestRecoveryKeepsWholeAndBrokenBatches(t *testing.T) {
	for _, broken := range []bool{false, true} {
		h := newHandLog(t, "5.3", 8)
		batch := h.layBatch(threeSegments)
		if broken {
			batch = batch[:9]
			batch[8].StoreTimestamp++
		}
		h.write(batch...)
		for _, trusted := range []bool{false, true} {
			s := h.open()
			require.Empty(t, s.Report().Warnings)
			require.Equal(t, trusted, s.Report().Trusted)
			require.Equal(t, [3]int{16, 16, 16}, h.shown(s, "AB"))
			require.NoError(t, s.Close(t.Context()))
		}
	}
}

func TestRecoveryCutsABatchAtLostPages(t *testing.T) {
	for lost := 1; lost < 9; lost++ {
		h := newHandLog(t, "4.9", 8)
		h.o.FS = h.fs // restarted
		batch := h.layBatch(threeSegments)
		h.write(append(batch, h.lay("C", 0, make([]byte, 600)), h.lay("C", 0, nil))...)
		at := batch[lost].PhysicalOffset
		h.patch(at, make([]byte, 512-at%512))
		require.Equal(t, 1, countKinds(h.requireCut(batch[0]))[kinds.LostPages])
		require.GreaterOrEqual(t, h.kept(), 7)
	}
}

func TestRecoveryOfADamagedBatch(t *testing.T) {
	for damaged := range len(threeSegments) + 1 {
		for _, choice := range []recovery.OnDamage{recovery.CutAndKeep, recovery.Skip} {
			t.Run(fmt.Sprint(damaged, choice), func(t *testing.T) {
				h := newHandLog(t, "5.3", 8)
				batch := h.layBatch(threeSegments)
				h.write(batch...)
				require.NoError(t, h.open().Close(t.Context()))
				require.NoError(t, h.fs.Remove(layout.Marker))
				h.patch(batch[damaged].PhysicalOffset+4, []byte("junk"))
				h.o.Recovery.VerifyBytes = 0
				_, err := rocketstore.Open("", h.o)
				require.ErrorAs(t, err, new(*recovery.RefusedError))
				require.NotContains(t, err.Error(), names.BatchTopic)
				if damaged == len(threeSegments) {
					require.Equal(t, [3]int{8, 8, 8}, h.shown(h.readOnly(), "AB"))
				}
				h.o.Recovery.OnDamage = choice
				s, want, lost := h.open(), 8, 0
				if choice == recovery.Skip && damaged < len(threeSegments) {
					want = min(damaged, 1)
				}
				for _, l := range s.Report().Lost {
					lost += int(l.To - l.From + 1)
				}
				require.Equal(t, want, lost, "heads and trailers are not messages")
				require.Equal(t, want, h.kept())
				require.NoError(t, s.Abandon())
				require.Equal(t, [3]int{16 - want, 16 - want, 16 - want}, h.shown(h.open(), "AB"))
			})
		}
	}
}

func TestRecoveryRefusesDamageThatACutBatchReveals(t *testing.T) {
	h := newHandLog(t, "5.3", 8)
	batch := h.layBatch(threeSegments)
	h.write(batch[:9]...)
	h.serve(batch[0], byOlderClosed)
	h.patch(handSegment+4, []byte("junk"))
	_, err := rocketstore.Open("", h.o)
	require.ErrorContains(t, err, kinds.Damage)
	_, end := h.readOnly().Bounds()
	require.Equal(t, batch[0].PhysicalOffset, end)
	h.o.Recovery.OnDamage = recovery.Skip
	require.Equal(t, [3]int{7, 7, 7}, h.shown(h.open(), "AB"))
}

func TestRecoveryCutsABatchOnAFullDisk(t *testing.T) {
	h := newHandLog(t, "5.3", 8)
	batch := h.layBatch(threeSegments)
	h.write(batch[:9]...)
	h.serve(batch[0], byOlderKilled)
	h.fs.Limit(h.fs.Used())
	s := h.open()
	require.Contains(t, fmt.Sprint(s.Report().Warnings), "too full for a copy")
	require.Equal(t, [3]int{8, 8, 8}, h.shown(s, "AB"))
}

func TestRecoveryOfABatchMayBeInterrupted(t *testing.T) {
	for _, c := range []struct {
		dialect, by string
		plain       int
	}{{"3.1", byNobody, 7}, {"5.3", byOlderClosed, 7}, {"4.9", byRocketMQKilled, 0}} {
		t.Run(c.by, func(t *testing.T) {
			h := newHandLog(t, c.dialect, c.plain)
			batch := h.layBatch(threeSegments)
			h.write(batch[:9]...)
			h.serve(batch[0], c.by)
			before := crashfs.New(h.fs).Snapshot()
			for steps, done := 0, false; !done; steps += longtest.Size(7, 1) {
				disk := crashfs.New(before.Image(1))
				disk.CrashAfter(steps)
				h.o.FS, h.o.Recovery.OnDamage = unrestarted{disk}, recovery.Refuse
				s, err := rocketstore.Open("", h.o)
				if done = err == nil; done {
					_ = s.Abandon() // the power may be off by now
				} else {
					require.ErrorIs(t, err, crashfs.ErrCrashed)
				}
				for image := range disk.Images(6) {
					h.o.FS = unrestarted{image.FS}
					s, err := rocketstore.Open("", h.o)
					require.NoError(t, err, "%d steps, %s", steps, image.Text)
					require.Equal(t, batch[0].PhysicalOffset, s.Report().LogEnd, "%d steps, %s", steps, image.Text)
					require.Equal(t, [3]int{c.plain, c.plain, c.plain}, h.shown(s, "AB"))
					h.requireNext(s, "A", c.plain)
					require.NoError(t, s.Abandon())
				}
			}
		})
	}
}

func TestRecoveryCutsAHalfZeroedBatch(t *testing.T) {
	for _, choice := range []recovery.OnDamage{recovery.Refuse, recovery.CutAndKeep, recovery.Skip} {
		h := newHandLog(t, "5.3", 1)
		h.o.Recovery.OnDamage = choice
		batch := h.layBatch("ABA.")
		h.write(batch[0], batch[2], batch[3])
		require.Len(t, h.requireCut(batch[0]).Report().Warnings, 1)
	}
}

func TestReadOnlyStoreShowsPartlyDispatchedBatches(t *testing.T) {
	for _, c := range []struct {
		queue string // loses its bytes from an offset on
		from  int64
	}{
		{names.BatchTopic + "/0", 0},
		{"E/0", 0},
		{"C/0", 0},
		{"D/0", 12}, // only the tags code
		{"A/0", 4 * consumequeue.UnitSize},
		{names.BatchTopic + "/1", consumequeue.UnitSize},
		{"B/0", 0},
	} {
		t.Run(c.queue, func(t *testing.T) {
			h := newHandLog(t, "5.3", 2)
			marker := h.files()[layout.Marker]
			for _, topics := range []string{"AB.", "ABA.", "BC", "DE"} {
				h.write(h.layBatch(topics)...)
			}
			require.NoError(t, h.open().Abandon())
			require.NoError(t, h.fs.WriteFile(layout.Marker, []byte(marker)))
			overwrite(t, h.fs, "consumequeue/"+c.queue+"/"+mappedfile.SegmentName(0), c.from, make([]byte, 100))
			s, trailers := h.readOnly(), 0
			require.Equal(t, [3]int{11, 11, 11}, h.shown(s, "ABCDE"))
			for _, err := range s.Messages(names.BatchTopic, batchlog.TrailerQueue, 0) {
				require.NoError(t, err)
				trailers++
			}
			require.Equal(t, 2, trailers)
			require.Equal(t, [3]int{11, 11, 11}, h.shown(h.open(), "ABCDE"))
		})
	}
}

func TestReadOnlyStoreShowsABatchThatACheckpointSplits(t *testing.T) {
	for whole := 1; whole <= len(threeSegments); whole++ {
		h := newHandLog(t, "5.3", 2)
		batch := h.layBatch(threeSegments)
		h.write(batch[:whole]...)
		h.serve(batch[0], byOlderKilled)
		h.write(batch...)
		require.Equal(t, [3]int{10, 10, 10}, h.shown(h.readOnly(), "AB"))

		before := h.files() // now only the index is behind
		require.NoError(t, h.open().Abandon())
		for name, b := range before {
			if strings.HasPrefix(name, "index/") || name == layout.Marker {
				require.NoError(t, h.fs.WriteFile(name, []byte(b)))
			}
		}
		require.Equal(t, [3]int{10, 10, 10}, h.shown(h.readOnly(), "AB"))
	}
}

func TestReadOnlyStoreShowsAPartlyDispatchedBatchAfterDamage(t *testing.T) {
	h := newHandLog(t, "5.3", 0)
	damaged, batch := h.lay("C", 0, []byte("body")), h.layBatch("AB")
	h.write(damaged, batch[0], batch[1])
	h.serve(batch[0], byRocketMQKilled)
	h.write(batch...)
	h.patch(4, []byte("junk"))
	require.Len(t, bodies(t, h.readOnly(), "A", 0), 1)
	require.Len(t, bodies(t, h.readOnly(), "B", 0), 1)
}
