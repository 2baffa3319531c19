package storetest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// asTool opens like storectl, which does not know the program's sizes of compaction files.
func asTool(o *rocketstore.Options) { o.Compaction, o.HoldDelayed = rocketstore.Compaction{}, true }

func (w *workshop) cut(at int64) *repair.Journal {
	return w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(w.Context(), at) })
}

func (w *workshop) putKey(body string) rocketstore.PutResult {
	return w.put(&message.Message{Topic: "T", Body: []byte(body), Properties: "KEYS\x01k\x02"})
}

func (w *workshop) files(pattern string) []string {
	names, err := filepath.Glob(filepath.Join(w.dir, pattern))
	require.NoError(w, err)
	return names
}

// errors returns the errors that a check finds.
func (w *workshop) errors() (found []finding.Finding) {
	for f, err := range check.Run(w.Context(), w.inspect(), check.Options{}) {
		require.NoError(w, err)
		if f.Severity == finding.Error {
			found = append(found, f)
		}
	}
	return found
}

func TestToolsCreateCompactionFilesOfTheProgramsSizes(t *testing.T) {
	cutAll := func(w *workshop, withMarker bool) {
		at := w.putKey("cut").PhysicalOffset
		require.NoError(w, w.Compact(w.Context(), "T"))
		w.stop()
		if !withMarker {
			require.NoError(w, os.Remove(filepath.Join(w.dir, layout.Marker)))
		}
		w.cut(at)
	}
	for name, loseFiles := range map[string]func(w *workshop){
		"after a kill before the first copy": (*workshop).kill,
		"after a cut":                        func(w *workshop) { cutAll(w, true) },
		"after a cut of RocketMQ's store":    func(w *workshop) { cutAll(w, false) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				require.NoError(w, w.SetCompacted("T"))
				w.putKey("stays")
				want := (*assembly.Store)(w.Store).Compactor().Sizes()
				loseFiles(w)
				require.Empty(w, w.files(compactlog.LogRoot+"/T/0/*"))
				w.reopen(asTool)
				w.stop()

				dir, err := compactlog.Open(mappedfile.IOFS(os.DirFS(w.dir)), compactlog.Options{ReadOnly: true})
				require.NoError(w, err)
				require.Equal(w, want, dir.Sizes(), "RocketMQ loads only files of its own sizes")
				w.reopen(running)
				require.Equal(w, []string{"stays"}, bodies(w.T, w.Store, "T", 0))
			})
		})
	}
}

// An import makes such a store.
func TestCompactionFilesOfTheDefaultSizesOpenWithAnySizes(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		chosen := (*assembly.Store)(w.Store).Compactor().Sizes()
		w.stop()
		require.NoError(w, os.RemoveAll(w.dir))
		w.reopen(asTool)
		require.NoError(w, w.SetCompacted("T"))
		w.putKey("imported")
		w.stop()
		for _, mode := range []func(*rocketstore.Options){looking, running} {
			w.reopen(mode)
			require.Equal(w, []string{"imported"}, bodies(w.T, w.Store, "T", 0))
			w.stop()
		}

		w.reopen(running)
		w.putKey("later")
		require.NoError(w, w.Compact(w.Context(), "T"))
		require.Equal(w, []string{"later"}, bodies(w.T, w.Store, "T", 0))
		require.NoError(w, w.DeleteTopic(w.Context(), "T"))
		w.stop()
		require.Empty(w, w.errors())
		w.reopen(asTool)
		require.Equal(w, chosen, (*assembly.Store)(w.Store).Compactor().Sizes(), "the program's sizes apply once the files are gone")
	})
}

// runRocketMQ imitates a broker that appends a message to queue T/0 at the end of the first segment. It leaves the store's marker alone.
func (w *workshop) runRocketMQ(at, queueOffset, now int64, crashes bool) {
	patch := func(name string, b []byte, at int64) {
		f, err := os.OpenFile(filepath.Join(w.dir, name, mappedfile.SegmentName(0)), os.O_RDWR, 0)
		require.NoError(w, err)
		_, err = f.WriteAt(b, at)
		require.NoError(w, err)
		require.NoError(w, f.Close())
	}
	log, err := os.ReadFile(w.files("commitlog/*")[0])
	require.NoError(w, err)
	r, err := commitlog.Decode(log)
	require.NoError(w, err)
	r.PhysicalOffset, r.QueueOffset, r.StoreTimestamp = at, queueOffset, now
	patch("commitlog", r.AppendTo(nil), at)
	patch("consumequeue/T/0", consumequeue.Unit{PhysicalOffset: at, Size: r.Size}.AppendTo(nil), queueOffset*consumequeue.UnitSize)
	fsys := ostest.OpenDir(w, w.dir, nil)
	require.NoError(w, recovery.WriteCheckpoint(fsys, recovery.Checkpoint{Physic: now, Logics: now}, 0o600))
	if !crashes {
		require.NoError(w, fsys.Remove(layout.Abort))
	}
}

func TestRocketMQMayContinueALogThatARepairHasCut(t *testing.T) {
	for name, c := range map[string]struct{ killed, crashes bool }{
		"we stop, it crashes": {false, true}, "both stop": {false, false}, "both crash": {true, true}, "we crash, it stops": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				m := &message.Message{Topic: "T", Body: []byte("m")}
				w.put(m)
				first := w.put(m)
				w.put(m)
				w.put(m)
				require.NoError(w, w.Checkpoint(w.Context()))
				if c.killed {
					w.kill()
				} else {
					w.stop()
				}
				w.cut(first.PhysicalOffset)
				w.runRocketMQ(first.PhysicalOffset, 1, first.StoreTimestamp+1, c.crashes)

				for _, err := range w.inspect().Log(w.Context(), read.LogRange{}, func(f finding.Finding) { w.Errorf("reading the log: %v", f) }) {
					require.NoError(w, err)
				}
				require.Empty(w, w.errors())
				for _, mode := range []func(*rocketstore.Options){looking, running} {
					w.reopen(mode)
					require.Empty(w, w.Report().Warnings)
					require.Equal(w, []string{"m", "m"}, bodies(w.T, w.Store, "T", 0))
					w.stop()
				}
			})
		})
	}
}

func TestACutExcusesNoOtherLossOfTheLogsEnd(t *testing.T) {
	for name, after := range map[string]func(w *workshop){
		"the cut is undone": func(w *workshop) { w.repair((*repair.Repair).Undo) },
		"the store has written since": func(w *workshop) {
			w.reopen(running)
			w.put(&message.Message{Topic: "Other"})
			w.stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				w.put(&message.Message{Topic: "T"})
				at := w.put(&message.Message{Topic: "T"}).PhysicalOffset
				w.stop()
				w.cut(at)
				after(w)
				w.zero(at)
				var found []finding.Finding
				for _, err := range w.inspect().Log(w.Context(), read.LogRange{}, func(f finding.Finding) { found = append(found, f) }) {
					require.NoError(w, err)
				}
				require.Len(w, found, 1)
				require.Contains(w, found[0].Text, "the store's note shows that it was longer")
			})
		})
	}
}

// rocketMQEnd returns the queue offset at which RocketMQ continues queue T/0. RocketMQ takes the first 20 bytes of the last file for a
// unit even if they are zeros, and its next start drops all units after those zeros.
func (w *workshop) rocketMQEnd() (end int64) {
	for _, name := range w.files("consumequeue/T/0/*") {
		b, err := os.ReadFile(name)
		require.NoError(w, err)
		require.False(w, mappedfile.AllZero(b[:consumequeue.UnitSize]), "%s begins with zeros", name)
		start, _ := mappedfile.ParseSegmentName(filepath.Base(name))
		for end = start / consumequeue.UnitSize; !mappedfile.AllZero(b); b = b[consumequeue.UnitSize:] {
			end++
		}
	}
	return end
}

func TestACutOfAllMessagesOfAQueueLeavesNoFileOfZeros(t *testing.T) {
	ways := map[string]func(w *workshop, at int64){
		"repair": func(w *workshop, at int64) { w.stop(); w.cut(at) },
		"Truncate": func(w *workshop, at int64) {
			w.stop()
			w.reopen(holding)
			require.NoError(w, w.Truncate(w.Context(), at))
			w.stop()
		},
		"recovery": func(w *workshop, at int64) {
			w.stop()
			w.zero(at)
			cutsAtDamage["recovery"](w)
			w.stop()
		},
	}
	for name, c := range map[string]struct {
		first   int64 // a queue file holds 100 units
		expired bool
	}{
		"from a file's start": {200, true}, "after fillers": {230, true},
		"from a file's start, in the first segment": {200, false}, "after fillers, in the first segment": {230, false},
	} {
		for way, cut := range ways {
			t.Run(name+"/"+way, func(t *testing.T) {
				inWorkshop(t, func(w *workshop) {
					w.put(&message.Message{Topic: "Other"})
					if c.expired {
						w.expire()
					}
					require.NoError(w, (*assembly.Store)(w.Store).ContinueQueues(w.Context(), map[string]map[int32]int64{"T": {0: c.first}}, nil))
					at := w.put(&message.Message{Topic: "Other"}).PhysicalOffset
					require.Equal(w, c.first, w.put(&message.Message{Topic: "T"}).QueueOffset)
					w.stop()
					require.NoError(w, os.RemoveAll(filepath.Join(w.dir, layout.Ends)))
					w.reopen(running)

					next, inRocketMQ := c.first, int64(0)
					if way == "recovery" { // it does not use the offset of a lost message again
						next++
					}
					if c.expired { // only then is there a filler that RocketMQ passes over
						inRocketMQ = next
					}
					cut(w, at)
					for range 2 {
						require.Equal(w, inRocketMQ, w.rocketMQEnd())
						require.Empty(w, w.errors())
						w.reopen(running)
						w.stop()
					}
					w.reopen(running)
					require.Equal(w, next, w.put(&message.Message{Topic: "T", Body: []byte("next")}).QueueOffset)
					require.Equal(w, []string{"next"}, bodies(w.T, w.Store, "T", 0))
				})
			})
		}
	}
}

func TestDamageAmongTheRecordsOfADroppedQueueIsNoLeftover(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.put(&message.Message{Topic: "Other"})
		at := w.put(&message.Message{Topic: "T"}).PhysicalOffset
		w.put(&message.Message{Topic: "T"})
		require.NoError(w, (*assembly.Store)(w.Store).DropQueue(w.Context(), "T", 0, w.end()))
		w.stop()
		w.zero(at)
		found := w.errors()
		require.NotEmpty(w, found)
		require.Equal(w, finding.Zeros, found[0].Kind)
	})
}

func TestUndoWorksAfterAPowerCutHasTornTheCacheOfTimers(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.put(&message.Message{Topic: "T"})
		at := w.put(&message.Message{Topic: "T"}).PhysicalOffset
		w.stop()
		w.cut(at)
		require.NoError(w, os.WriteFile(filepath.Join(w.dir, timerindex.CacheFile), nil, 0o600))
		w.repair((*repair.Repair).Undo)
		w.reopen(running)
		require.Len(w, w.arrived(), 2)
	})
}

func TestStatCountsTheFillersInTheLastFileOfAQueue(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.put(&message.Message{Topic: "T"})
		w.SetConsumerOffset("T", "g", 0, 1)
		w.stop()
		fsys := ostest.OpenDir(w, w.dir, nil)
		table, err := consumequeue.OpenTable(fsys, recovery.QueueDir, &consumequeue.Options{SegmentSize: 2000})
		require.NoError(w, err)
		filler := consumequeue.FillerAt(0, 1)
		require.NoError(w, table.Lookup("T", 0).AppendAfterGap(149, filler, filler))
		require.NoError(w, errors.Join(table.Sync(0), table.Close()))

		stat, err := stat.Run(w.Context(), w.inspect(), stat.Options{}, func(finding.Finding) {})
		require.NoError(w, err)
		require.Equal(w, int64(150), stat.Lags[0].End)
	})
}

func TestAnIdleQueueWithAnEmptyFileHasLostNoUnits(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.put(&message.Message{Topic: "T"})
		w.expire()
		require.Empty(w, w.files(recovery.QueueDir+"/T/0/*"))
		for range 8 {
			time.Sleep(time.Minute)
			w.put(&message.Message{Topic: "Busy", Body: make([]byte, workshopSegment*3/4)})
		}
		require.NoError(w, w.Checkpoint(w.Context()))
		w.kill()
		dir := filepath.Join(w.dir, recovery.QueueDir, "T", "0")
		require.NoError(w, os.MkdirAll(dir, 0o750))
		require.NoError(w, os.WriteFile(filepath.Join(dir, mappedfile.SegmentName(0)), make([]byte, 2000), 0o600))
		w.reopen(func(o *rocketstore.Options) { o.Recovery.VerifyBytes = 1 })
		require.NotContains(w, w.Report().Reason, "fewer units")
		require.Equal(w, int64(1), w.put(&message.Message{Topic: "T"}).QueueOffset)
	})
}

func TestAnUnreadableCopyIsNotThatOfAMessageOfADeletedTopic(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.delay("a")
		deleted := &message.Message{Topic: "Other", Body: []byte("b")}
		deleted.SetDelayLevel(1)
		w.put(deleted)
		require.NoError(w, w.DeleteTopic(w.Context(), "Other"))
		at := w.end()
		require.Equal(w, []string{"a"}, w.arrived())
		w.put(&message.Message{Topic: "Last"})
		w.stop()
		w.zero(at)
		w.cut(at)
		w.reopen(running)
		require.Equal(w, []string{"a"}, w.arrived())
	})
}

func TestWhyFindsTheDeliveryOfADelayedMessageWithoutAKey(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.delay("a")
		w.delay("b")
		require.Len(w, w.arrived(), 2)
		w.stop()
		reason, err := why.Run(w.Context(), w.inspect(), why.Request{Topic: names.ScheduleTopic, QueueOffset: 1}, func(finding.Finding) {})
		require.NoError(w, err)
		i := slices.IndexFunc(reason.Steps, func(s why.Step) bool { return s.What == "delivery after the delay" })
		require.Equal(w, why.StepOK, reason.Steps[i].State, reason.Steps)
		require.Contains(w, reason.Steps[i].Text, "T/0/1 at")
	})
}
