package storetest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// workshop is a small store that a test stops, harms and opens again, on the clock of package synctest.
type workshop struct {
	*testing.T
	*rocketstore.Store
	dir string
}

const workshopSegment = 4096

func inWorkshop(t *testing.T, run func(w *workshop)) {
	synctest.Test(t, func(t *testing.T) {
		w := &workshop{T: t, dir: golden.TempDir(t)}
		w.reopen(func(*rocketstore.Options) {})
		defer func() { _ = w.Abandon() }() // the test may have closed it
		run(w)
	})
}

func (w *workshop) reopen(change func(*rocketstore.Options)) {
	o := &rocketstore.Options{
		SegmentSize: workshopSegment, QueueSegmentSize: 2000, IndexSlots: 10, IndexEntries: 1000, DelayLevels: "1s 1h",
		Compaction: rocketstore.Compaction{SegmentSize: 1 << 16, QueueSegmentSize: 46_000},
	}
	change(o)
	var err error
	w.Store, err = rocketstore.Open(w.dir, o)
	require.NoError(w, err)
}

func running(*rocketstore.Options)   {}
func holding(o *rocketstore.Options) { o.HoldDelayed = true }
func looking(o *rocketstore.Options) { o.ReadOnly = true }
func (w *workshop) stop()            { require.NoError(w, w.Close(w.Context())) }
func (w *workshop) kill()            { require.NoError(w, w.Abandon()) }
func (w *workshop) arrived() []string {
	time.Sleep(3 * time.Second)
	return bodies(w.T, w.Store, "T", 0)
}

func (w *workshop) put(m *message.Message) rocketstore.PutResult {
	res, err := w.Put(w.Context(), m)
	require.NoError(w, err)
	return res
}

func (w *workshop) delay(body string) {
	m := &message.Message{Topic: "T", Body: []byte(body)}
	m.SetDelayLevel(1)
	w.put(m)
}

func (w *workshop) end() int64 {
	require.NoError(w, w.Sync())
	_, end := w.Bounds()
	return end
}

func (w *workshop) setOffset(to int64) {
	b := w.NewBatch()
	b.Put(&message.Message{Topic: "Results"})
	b.SetOffset("T", "g", 0, to)
	_, err := b.Commit(w.Context())
	require.NoError(w, err)
}

func (w *workshop) offset() int64 { return w.Cursor("T", "g", 0).Offset() }

// expire deletes the log so far.
func (w *workshop) expire() {
	for range 3 {
		w.put(&message.Message{Topic: "Busy", Body: make([]byte, workshopSegment*3/4)})
	}
	_, err := w.Expire(w.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(w, err)
}

// zero wipes the record at a physical offset of the stopped store.
func (w *workshop) zero(at int64) {
	name := filepath.Join(w.dir, derive.CommitLogDir, mappedfile.SegmentName(at-at%workshopSegment))
	b, err := os.ReadFile(name)
	require.NoError(w, err)
	record := b[at%workshopSegment:]
	clear(record[:int(record[2])<<8|int(record[3])])
	require.NoError(w, os.WriteFile(name, b, 0o600))
}

func (w *workshop) inspect() *read.Dir {
	d, err := read.Open(os.DirFS(w.dir))
	require.NoError(w, err)
	return d
}

func (w *workshop) repair(do func(*repair.Repair) (*repair.Journal, error)) *repair.Journal {
	fsys := ostest.OpenDir(w, w.dir, nil)
	r, err := repair.Open(fsys)
	require.NoError(w, err)
	j, err := do(r)
	require.NoError(w, err)
	require.NoError(w, r.Close())
	return j
}

// cutsAtDamage are the ways to cut a stopped store at its damage. Each opens the store, and returns what its plan has said.
var cutsAtDamage = map[string]func(w *workshop) (said string){
	"repair": func(w *workshop) string {
		j := w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(w.Context(), -1) })
		w.reopen(running)
		return strings.Join(slices.Concat(j.TakenBack, j.Gone), "\n")
	},
	"recovery": func(w *workshop) string {
		require.NoError(w, os.WriteFile(filepath.Join(w.dir, layout.Abort), nil, 0o600))
		d, _, err := rocketstore.Plan(w.Context(), w.dir, &rocketstore.Options{Recovery: recovery.Options{OnDamage: recovery.CutAndKeep}})
		require.NoError(w, err)
		var texts []string
		for _, warning := range d.Warnings {
			if warning.Kind == kinds.Gone || warning.Kind == kinds.TakenBack {
				texts = append(texts, warning.Text)
			}
		}
		w.reopen(func(o *rocketstore.Options) { o.Recovery.OnDamage = recovery.CutAndKeep })
		return strings.Join(texts, "\n")
	},
}

func TestAKillRepeatsNoDelayedMessage(t *testing.T) {
	for name, sent := range map[string][]string{"different": {"a", "b", "c", "d"}, "twins": {"x", "x", "x", "x"}} {
		t.Run(name, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				w.delay(sent[0])
				w.delay(sent[1])
				require.Len(w, w.arrived(), 2)
				w.delay(sent[2])
				w.delay(sent[3])
				w.kill()

				w.reopen(looking)
				require.Equal(w, map[int32]int64{1: 2}, (*assembly.Store)(w.Store).DelayOffsets())
				w.stop()
				var saved config.DelayOffsets
				_, err := timers.ApplyDeliveries(w.Context(), w.inspect(), &saved)
				require.NoError(w, err)
				at, _ := saved.Table.Get(1)
				require.EqualValues(w, 2, at)

				w.reopen(running)
				require.Equal(w, sent, w.arrived())
			})
		})
	}
}

func TestADeliveryThatTheProgressHasDoesNotFinishItsTwin(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		twin := &message.Message{Topic: "T", Body: []byte("x"), BornTimestamp: 1}
		twin.SetDelayLevel(1)
		w.put(twin)
		time.Sleep(900 * time.Millisecond)
		w.put(twin)
		time.Sleep(200 * time.Millisecond)
		require.NoError(w, w.SaveConsumerOffsets())
		require.Equal(w, map[int32]int64{1: 1}, (*assembly.Store)(w.Store).DelayOffsets())
		w.kill()
		w.reopen(running)
		require.Equal(w, []string{"x", "x"}, w.arrived())
	})
}

func TestProgressThatWasSetBackAfterACleanStopCounts(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.delay("a")
		w.arrived()
		w.stop()
		w.reopen(holding)
		(*assembly.Store)(w.Store).SetDelay(progress.Delay{Level: 1, Offset: 0})
		w.stop()
		w.reopen(running)
		require.Equal(w, []string{"a", "a"}, w.arrived())
	})
}

func TestACommitWithoutItsOpMessageHasEndedTheTransaction(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		half := w.put(transactional(w.T, "paid"))
		commit, err := w.EndTransaction(w.Context(), endOf(half, true))
		require.NoError(w, err)
		w.kill()
		w.zero(commit.PhysicalOffset + int64(commit.Size))

		for _, mode := range []func(*rocketstore.Options){looking, holding, holding, running} {
			require.Empty(w, valuesOf(w.T, transactions.Unfinished(w.Context(), w.inspect(), func(finding.Finding) {})))
			w.reopen(mode)
			require.Empty(w, valuesOf(w.T, w.OpenTransactions(w.Context())))
			synctest.Wait()
			w.stop()
		}
		w.reopen(running)
		require.Equal(w, []string{"0"}, opBodies(w.T, w.Store), "RocketMQ needs the op message")
		_, err = w.EndTransaction(w.Context(), endOf(half, true))
		require.ErrorIs(w, err, rocketstore.ErrAlreadyEnded)
		require.Equal(w, []string{"paid"}, bodies(w.T, w.Store, "T", 3))
	})
}

func TestBatchesFromBeforeACrashOverwriteNoNewerOffset(t *testing.T) {
	offset := regexp.MustCompile(`("T@g":\{0:)\d+`)
	for name, tt := range map[string]struct {
		edit func(text string) string
		want int64
	}{
		"nobody has written":  {func(text string) string { return text }, 9},
		"an operator, ahead":  {func(text string) string { return offset.ReplaceAllString(text, "${1}15") }, 15},
		"an operator, back":   {func(text string) string { return offset.ReplaceAllString(text, "${1}1") }, 1},
		"between the batches": {func(text string) string { return offset.ReplaceAllString(text, "${1}8") }, 8},
		"RocketMQ":            {func(string) string { return `{"offsetTable":{"T@g":{0:12}}}` }, 12},
		"for another group": {func(text string) string {
			return strings.Replace(offset.ReplaceAllString(text, "${1}7"), `"T@g"`, `"T@other":{0:2},"T@g"`, 1)
		}, 9},
	} {
		t.Run(name, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				for i := range 20 {
					w.put(&message.Message{Topic: "T", Body: []byte(strconv.Itoa(i))})
				}
				w.setOffset(5)
				require.NoError(w, w.SaveConsumerOffsets())
				w.SetConsumerOffset("T", "g", 0, 7) // the file lacks this too
				w.setOffset(8)
				w.setOffset(9)
				w.kill()
				file := filepath.Join(w.dir, config.ConsumerOffsetsFile)
				text, err := os.ReadFile(file)
				require.NoError(w, err)
				require.NoError(w, os.WriteFile(file, []byte(tt.edit(string(text))), 0o600))

				var seen config.ConsumerOffsets
				_, err = config.Load(mappedfile.IOFS(os.DirFS(w.dir)), &seen)
				require.NoError(w, err)
				require.NoError(w, w.inspect().ApplyBatchOffsets(w.Context(), &seen))
				at, _ := seen.At("T", "g", 0)
				require.Equal(w, tt.want, at, "the tools")
				for _, mode := range []func(*rocketstore.Options){looking, running, running} {
					w.reopen(mode)
					require.Equal(w, tt.want, w.offset())
					w.kill()
				}
			})
		})
	}
}

func TestACutReopensWhatItsDamagedRecordHasEnded(t *testing.T) {
	for way, cut := range cutsAtDamage {
		t.Run("a delivery/"+way, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				w.delay("a")
				w.arrived()
				w.delay("b")
				w.delay("c")
				at := w.end()
				w.arrived()
				w.stop()
				w.zero(at)
				require.Empty(w, cut(w))
				require.Equal(w, []string{"a", "b", "c"}, w.arrived())
			})
		})
		t.Run("a trailer/"+way, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				for range 3 {
					w.put(&message.Message{Topic: "T"})
				}
				w.setOffset(1)
				w.setOffset(2)
				last, err := (*assembly.Store)(w.Store).LastRecord(w.Context())
				require.NoError(w, err)
				w.setOffset(3)
				w.stop()
				w.zero(last)
				require.Contains(w, cut(w), "unreadable batches (1)")
				require.EqualValues(w, 1, w.offset())
			})
		})
	}
}

func TestEachCutAtDamageNamesTheRemovalsThatItTakesBack(t *testing.T) {
	for way, cut := range cutsAtDamage {
		t.Run(way, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				w.put(&message.Message{Topic: "T", Body: []byte("back")})
				at := w.put(&message.Message{Topic: "Plain"}).PhysicalOffset
				require.NoError(w, w.Trim(w.Context(), "T", 0, 1))
				w.stop()
				w.zero(at)
				require.Contains(w, cut(w), "T/0 trimmed to 1: the messages that stay in the log are served again")
				require.Equal(w, []string{"back"}, w.arrived())
			})
		})
	}
}

func TestACutNamesTheWorkWhoseEarlierRecordsHaveExpired(t *testing.T) {
	const long = workshopSegment * 3 / 4
	for says, begin := range map[string]func(w *workshop) (finish func()){
		"delayed messages of level 1": func(w *workshop) func() { w.delay("d"); return func() { w.arrived() } },
		"committed transactions": func(w *workshop) func() {
			half := w.put(transactional(w.T, "paid"))
			return func() { _, _ = w.EndTransaction(w.Context(), endOf(half, true)) }
		},
		"timers or jobs": func(w *workshop) func() {
			m := &message.Message{Topic: "T"}
			m.SetDeliverAt(time.Now().Add(time.Second))
			w.put(m)
			return func() { w.arrived() }
		},
		"the work of group g in T/0": func(w *workshop) func() { w.put(&message.Message{Topic: "T"}); return func() { w.setOffset(1) } },
	} {
		for way, cut := range cutsAtDamage {
			t.Run(says+"/"+way, func(t *testing.T) {
				inWorkshop(t, func(w *workshop) {
					finish := begin(w)
					w.put(&message.Message{Topic: "Busy", Body: make([]byte, long)})
					w.put(&message.Message{Topic: "Busy", Body: make([]byte, workshopSegment/3)})
					at := w.put(&message.Message{Topic: "Plain"}).PhysicalOffset
					finish()
					_, err := w.Expire(w.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
					require.NoError(w, err)
					w.stop()

					w.reopen(holding)
					end := w.end()
					require.ErrorContains(w, w.Truncate(w.Context(), at), says)
					require.Equal(w, end, w.end())
					w.stop()
					w.zero(at)
					require.Contains(w, cut(w), says)
				})
			})
		}
	}
}

func TestTruncateKeepsTheOnlyValueOfAKeyWithoutThePositionFile(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		require.NoError(w, w.SetCompacted("T"))
		w.put(msg("T", 0, "old", "tag", "EUR"))
		w.expire()
		at := w.put(msg("T", 0, "new", "tag", "EUR")).PhysicalOffset
		require.NoError(w, w.Compact(w.Context(), "T"))
		w.stop()
		require.NoError(w, os.Remove(filepath.Join(w.dir, compactlog.PositionFile)))
		w.reopen(holding)
		require.ErrorContains(w, w.Truncate(w.Context(), at), "earlier values of the compacted queue T/0")
		require.Equal(w, []string{"new"}, w.arrived())
	})
}

func TestTruncateRecognizesTheDeliveriesOfRocketMQ(t *testing.T) {
	for _, name := range []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/clean"} {
		t.Run(name, func(t *testing.T) {
			s := open(t, golden.Unpack(t, name), &rocketstore.Options{HoldDelayed: true})
			var last int64
			var level int32
			for r, err := range (*assembly.Store)(s).Records(0) {
				require.NoError(t, err)
				if n, err := strconv.ParseInt(r.Message().Property(message.PropertyDelay), 10, 32); err == nil && n > 0 && string(r.Topic) != names.ScheduleTopic {
					last, level = r.PhysicalOffset, int32(n)
				}
			}
			require.NotZero(t, last)
			before := (*assembly.Store)(s).DelayOffsets()[level]
			require.NoError(t, s.Truncate(t.Context(), last))
			require.Equal(t, before-1, (*assembly.Store)(s).DelayOffsets()[level])
		})
	}
}

func TestACutAtADamagedDeletionBringsBackThePolicyAndTheOffsets(t *testing.T) {
	for way, cut := range cutsAtDamage {
		for _, damaged := range []string{names.CatalogTopic, names.BatchTopic} {
			t.Run(way+"/"+damaged, func(t *testing.T) {
				inWorkshop(t, func(w *workshop) {
					require.NoError(w, w.SetCompacted("T"))
					w.put(&message.Message{Topic: "T", Body: []byte("kept"), Properties: "KEYS\x01k\x02"})
					w.setOffset(1)
					deletion, last := w.end(), int64(0)
					require.NoError(w, w.DeleteTopic(w.Context(), "T"))
					for r, err := range (*assembly.Store)(w.Store).Records(deletion) {
						require.NoError(w, err)
						if string(r.Topic) == damaged {
							last = r.PhysicalOffset
						}
					}
					w.put(&message.Message{Topic: "Later"})
					w.stop()
					require.Positive(w, last)
					w.zero(last)
					cut(w)
					r, ok, err := w.Last(w.Context(), "T", 0, "k")
					require.NoError(w, err)
					require.True(w, ok)
					require.Equal(w, "kept", string(r.Body))
					at, _ := w.ConsumerOffset("T", "g", 0)
					require.Equal(w, int64(1), at)
				})
			})
		}
	}
}

func TestACutAtTheOnlyTimerBlamesNoRetention(t *testing.T) {
	for way, cut := range cutsAtDamage {
		t.Run(way, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				w.expire()
				m := &message.Message{Topic: "T"}
				m.SetDeliverAt(time.Now().Add(time.Second))
				timer := w.put(m)
				require.Len(w, w.arrived(), 1)
				w.stop()
				w.zero(timer.PhysicalOffset)
				require.NotContains(w, cut(w), "expired")
			})
		})
	}
}

func TestASkippedOpMessageReopensNoCommit(t *testing.T) {
	for way, skip := range map[string]func(w *workshop){
		"repair": func(w *workshop) {
			w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Skip(w.Context()) })
			for open, err := range transactions.Unfinished(w.Context(), w.inspect(), func(finding.Finding) {}) {
				require.NoError(w, err)
				require.Zero(w, open.Number, "only the older one is open for the tools")
			}
			w.reopen(running)
		},
		"recovery": func(w *workshop) {
			require.NoError(w, os.WriteFile(filepath.Join(w.dir, layout.Abort), nil, 0o600))
			w.reopen(func(o *rocketstore.Options) { o.Recovery.OnDamage = recovery.Skip })
		},
	} {
		t.Run(way, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				prepare := func(key string) rocketstore.PutResult {
					return w.put(&message.Message{Topic: "T", Properties: message.Properties("TRAN_MSG\x01true\x02PGROUP\x01shop\x02UNIQ_KEY\x01" + key)})
				}
				older, half := prepare("older"), prepare("paid") // the older one holds the progress back
				commit, err := w.EndTransaction(w.Context(), rocketstore.TransactionEnd{
					ProducerGroup: "shop", PreparedOffset: half.PhysicalOffset, Number: half.QueueOffset, Commit: true,
				})
				require.NoError(w, err)
				w.put(&message.Message{Topic: "Later"})
				w.stop()
				w.zero(commit.PhysicalOffset + int64(commit.Size))
				skip(w)
				var open []int64
				for tx, err := range w.OpenTransactions(w.Context()) {
					require.NoError(w, err)
					open = append(open, tx.PhysicalOffset)
				}
				require.Equal(w, []int64{older.PhysicalOffset}, open)
			})
		})
	}
}

func TestARepairLeavesNoQueueFileOfZeros(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		const unitsInAFile = 100
		for range unitsInAFile {
			w.put(&message.Message{Topic: "Full"})
		}
		at := w.put(&message.Message{Topic: "Full"}).PhysicalOffset
		for range unitsInAFile + 1 {
			w.put(&message.Message{Topic: "New"})
		}
		w.stop()
		w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(w.Context(), at) })
		files, err := filepath.Glob(filepath.Join(w.dir, "consumequeue", "*", "0", "*"))
		require.NoError(w, err)
		require.Equal(w, []string{filepath.Join(w.dir, "consumequeue", "Full", "0", mappedfile.SegmentName(0))}, files)
		w.reopen(running)
		require.Equal(w, int64(unitsInAFile), w.put(&message.Message{Topic: "Full"}).QueueOffset)
	})
}

func TestACutNamesTheKeysThatATrimOfAWholeQueueHasRemoved(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		require.NoError(w, w.SetCompacted("T"))
		w.put(&message.Message{Topic: "T", Body: []byte("v"), Properties: "KEYS\x01k\x02"})
		require.NoError(w, w.Compact(w.Context(), "T"))
		w.expire()
		at := w.end()
		require.NoError(w, w.Trim(w.Context(), "T", 0, 1))
		require.NoError(w, w.Compact(w.Context(), "T"))
		w.stop()
		j := w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(w.Context(), at) })
		require.Contains(w, strings.Join(j.Gone, "\n"), "which a trim has removed")
	})
}

func TestACutNamesAnExpiredDelayThatALaterOneHasOvertaken(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.stop()
		w.reopen(func(o *rocketstore.Options) { o.DelayLevels = "1m" })
		early := &message.Message{Topic: "T", Body: []byte("early"), BornTimestamp: time.Now().Add(time.Hour).UnixMilli()} // by another clock
		early.SetDelayLevel(1)
		w.put(early)
		w.stop()
		w.reopen(running)
		w.put(&message.Message{Topic: "Busy", Body: make([]byte, workshopSegment*3/4)})
		w.put(&message.Message{Topic: "Busy", Body: make([]byte, workshopSegment/3)})
		w.delay("late")
		require.Equal(w, []string{"late"}, w.arrived())
		at := w.end()
		time.Sleep(time.Minute)
		_, err := w.Expire(w.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(w, err)
		w.stop()
		w.reopen(holding)
		require.ErrorContains(w, w.Truncate(w.Context(), at), "delayed messages of level 1")
	})
}

func TestARepairThatEmptiesACompactionLogDropsItsPosition(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		update := func() int64 {
			return w.put(&message.Message{Topic: "T", Body: []byte("v"), Properties: "KEYS\x01k\x02"}).PhysicalOffset
		}
		require.NoError(w, w.SetCompacted("T"))
		update()
		require.NoError(w, w.Compact(w.Context(), "T"))
		w.expire()
		at := update()
		update()
		require.NoError(w, w.Trim(w.Context(), "T", 0, 2))
		w.stop()
		w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(w.Context(), at) })
		w.reopen(running)
		w.stop()
		for f, err := range check.Run(w.Context(), w.inspect(), check.Options{}) {
			require.NoError(w, err)
			require.NotEqual(w, finding.Error, f.Severity, "%v", f)
		}
	})
}
