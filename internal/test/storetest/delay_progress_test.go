package storetest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/timerlog"
)

// setDelayFile replaces the progress of the delay levels, and removes its backup. "" removes the file too.
func setDelayFile(t *testing.T, dir, text string) {
	name := filepath.Join(dir, layout.DelayOffsets)
	require.NoError(t, os.RemoveAll(name))
	require.NoError(t, os.RemoveAll(name+layout.Backup))
	if text != "" {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

// faultsOfFile returns the warnings and errors that a check of a stopped store finds in one file.
func faultsOfFile(t *testing.T, dir, file string) string {
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	d.InUse = func() bool { return false }
	var texts []string
	for _, f := range valuesOf(t, check.Run(t.Context(), d, check.Options{})) {
		if f.File == file && f.Severity != finding.Info {
			texts = append(texts, f.String())
		}
	}
	return strings.Join(texts, "\n")
}

// delayedInTools returns the physical offsets of the delayed messages that wait, as the tools see them.
func delayedInTools(t *testing.T, dir string) (waiting []int64) {
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	var saved config.DelayOffsets
	require.NoError(t, d.LoadTable(&saved, finding.Ignore))
	finished, err := timers.ApplyDeliveries(t.Context(), d, &saved)
	require.NoError(t, err)
	for r, err := range d.Log(t.Context(), read.LogRange{}, finding.Ignore) {
		require.NoError(t, err)
		if string(r.Topic) == names.ScheduleTopic && !finished(&r.Record) {
			waiting = append(waiting, r.PhysicalOffset)
		}
	}
	return waiting
}

func TestTheLogOutranksTheDelayProgressOfRocketMQ(t *testing.T) {
	type harm struct{ file, found string }
	of49 := map[string]harm{
		"lost":         {"", "level 1 at 0; it repeats 8 messages"},
		"unreadable":   {`{"offsetTable":{1:x`, "level 2 at 0; it repeats 2 messages"},
		"too low":      {`{"offsetTable":{1:5,2:2}}`, "level 1 at 5; it repeats 3 messages"},
		"inside":       {`{"offsetTable":{1:8,2:2,18:1}}`, "level 18 at 1; it skips 1 message"},
		"past the end": {`{"offsetTable":{1:8,2:2,17:509548}}`, "level 17 at 509548; it skips 1 message"},
	}
	of31 := map[string]harm{
		"lost":         {"", "level 1 at 0; it repeats 1 message"},
		"past the end": {`{"offsetTable":{1:1,16:77}}`, "level 16 at 77; it skips 2 messages"},
	}
	for store, harms := range map[string]map[string]harm{"3.1.4/clean": of31, "4.9.7/clean": of49, "5.3.3/clean": of49, "5.3.3/abort": of49} {
		for name, h := range harms {
			t.Run(store+"/"+name, func(t *testing.T) {
				dir := golden.Unpack(t, "rocketmq-"+store)
				waiting := delayedInTools(t, dir)
				require.NotEmpty(t, waiting)
				require.Empty(t, faultsOfFile(t, dir, layout.DelayOffsets))

				setDelayFile(t, dir, h.file)
				require.Contains(t, faultsOfFile(t, dir, layout.DelayOffsets), h.found)
				require.Equal(t, waiting, delayedInTools(t, dir))

				o := &rocketstore.Options{HoldDelayed: true}
				plan, _, err := rocketstore.Plan(t.Context(), dir, o)
				require.NoError(t, err)
				s := open(t, dir, o)
				isOther := func(w recovery.Warning) bool { return w.File != layout.DelayOffsets }
				require.Equal(t, slices.DeleteFunc(plan.Warnings, isOther), slices.DeleteFunc(slices.Clone(s.Report().Warnings), isOther))
				require.Empty(t, textOfWarnings(s, kinds.DelayUnknown))
				if !s.Report().Unclean { // otherwise a lag is ordinary
					require.NotEmpty(t, textOfWarnings(s, kinds.DelayProgress))
				}
				require.NoError(t, s.Close(t.Context()))
				require.Empty(t, faultsOfFile(t, dir, layout.DelayOffsets))
				require.Equal(t, waiting, delayedInTools(t, dir))
			})
		}
	}
}

// deliverTwoOfFour leaves a holding store in which the last two of four delayed messages wait.
func (w *workshop) deliverTwoOfFour(bodies ...string) {
	w.delay(bodies[0])
	w.delay(bodies[1])
	require.Len(w, w.arrived(), 2)
	w.stop()
	w.reopen(holding)
	w.delay(bodies[2])
	w.delay(bodies[3])
	require.NoError(w, w.Checkpoint(w.Context()))
}

func TestAWrongDelayProgressLosesAndRepeatsNothing(t *testing.T) {
	files := map[string]string{"lost": "", "zeros": "\x00\x00", "mistyped": `{"offsetTable":{1:two}}`}
	for _, offset := range []int{-7, 0, 1, 3, 4, 500} {
		files[strconv.Itoa(offset)] = fmt.Sprintf(`{"offsetTable":{1:%d}}`, offset)
	}
	for name, file := range files {
		for ending, end := range map[string]func(*workshop){"stop": (*workshop).stop, "kill": (*workshop).kill} {
			for _, sent := range [][]string{{"a", "b", "c", "d"}, {"x", "x", "x", "x"}} {
				t.Run(name+"/"+ending+"/"+sent[0], func(t *testing.T) {
					inWorkshop(t, func(w *workshop) {
						w.deliverTwoOfFour(sent...)
						end(w)
						setDelayFile(w.T, w.dir, file)
						require.Contains(w, faultsOfFile(w.T, w.dir, layout.DelayOffsets), finding.WrongDelay)
						require.Len(w, delayedInTools(w.T, w.dir), 2)
						w.reopen(running)
						require.Contains(w, textOfWarnings(w.Store, kinds.DelayProgress), "the level continues at 2")
						require.Equal(w, sent, w.arrived())
						w.stop()
						require.Empty(w, faultsOfFile(w.T, w.dir, layout.DelayOffsets))
					})
				})
			}
		}
	}
}

func TestALostDelayProgressWithExpiredSegments(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.deliverTwoOfFour("a", "b", "c", "d")
		w.expire()
		w.stop()
		for _, file := range []string{"", `{"offsetTable":{1:99}}`} {
			setDelayFile(w.T, w.dir, file)
			w.reopen(holding)
			require.Empty(w, textOfWarnings(w.Store, kinds.DelayUnknown))
			w.stop()
		}
		w.reopen(running)
		require.Equal(w, []string{"c", "d"}, w.arrived())
	})
}

func TestMessagesOfADeletedTopicDoNotHoldALevelBack(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		gone := &message.Message{Topic: "Gone"}
		gone.SetDelayLevel(1)
		w.put(gone)
		w.delay("a")
		w.put(gone)
		require.NoError(w, w.DeleteTopic(w.Context(), "Gone"))
		require.Len(w, w.arrived(), 1)
		w.stop()
		require.NoError(w, os.Remove(filepath.Join(w.dir, layout.Marker)))
		require.Empty(w, faultsOfFile(w.T, w.dir, layout.DelayOffsets))
		setDelayFile(w.T, w.dir, "")
		w.reopen(holding)
		require.Equal(w, map[int32]int64{1: 2}, (*assembly.Store)(w.Store).DelayOffsets())
	})
}

func TestOpeningReportsADeliveryThatDamageHides(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.delay("a")
		copied := w.end()
		w.arrived()
		w.put(&message.Message{Topic: "Later"})
		w.stop()
		w.zero(copied)
		w.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Skip(w.Context()) })
		w.reopen(func(o *rocketstore.Options) { o.HoldDelayed, o.Recovery.OnDamage = true, recovery.Skip })
		require.Empty(w, textOfWarnings(w.Store, kinds.DelayUnknown), "the progress is still there")
		w.stop()

		setDelayFile(w.T, w.dir, "")
		const text = "damage in the log hides the delivery of 1 message, which may arrive twice"
		require.Contains(w, faultsOfFile(w.T, w.dir, layout.DelayOffsets), text)
		w.reopen(running)
		require.Contains(w, textOfWarnings(w.Store, kinds.DelayUnknown), text)
		require.Equal(w, []string{"a"}, w.arrived())
	})
}

func TestCheckCountsWhatRocketMQWouldRepeatAfterOurKill(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.delay("a")
		timer := &message.Message{Topic: "T", Body: []byte("b")}
		timer.SetDeliverAt(time.Now().Add(2 * time.Second))
		w.put(timer)
		require.Len(w, w.arrived(), 2)
		w.kill()
		require.Contains(w, faultsOfFile(w.T, w.dir, layout.DelayOffsets), "it repeats 1 message")
		require.Contains(w, faultsOfFile(w.T, w.dir, timerlog.CheckpointFile), string(finding.TimersBehind)+": RocketMQ would deliver 1 timer once too often")
		w.reopen(holding)
		w.stop()
		require.Empty(w, faultsOfFile(w.T, w.dir, layout.DelayOffsets)+faultsOfFile(w.T, w.dir, timerlog.CheckpointFile))
	})
}
