package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/fix"
)

var repairSeeds = flag.Int("repair.seeds", 400, "randomly damaged stores that one repair must make healthy")

// repairAll runs a repair without a kind.
func repairAll(t *testing.T, dir string, flags ...string) (result fix.RepairResult, status int) {
	t.Helper()
	status, out, errOut := call(t, append([]string{"repair", dir, "--json"}, flags...)...)
	require.NoError(t, json.Unmarshal([]byte(out), &result), errOut)
	return result, status
}

// storeBytes returns the content of each file of a store, and "folder" for a folder. It leaves out the lock and the journals.
func storeBytes(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil, name == "lock":
		case name == "lost+found":
			return fs.SkipDir
		case e.IsDir():
			all[name] = "folder"
		default:
			all[name] = planted.New(t, dir).Read(name)
		}
		return err
	}))
	return all
}

func requireSameBytes(t *testing.T, want map[string]string, dir string) {
	t.Helper()
	got := storeBytes(t, dir)
	for name := range got {
		require.Contains(t, want, name)
	}
	for name, content := range want {
		isSame := got[name] == content
		require.True(t, isSame, name)
	}
}

var storesOfEveryLine = append([]string{
	"rocketstore-c1eb98c2/3.1-clean", "rocketstore-c1eb98c2/4.9-killed", "rocketstore-c1eb98c2/5.3-clean", "rocketstore-c1eb98c2/4.9-table-killed",
	"rocketmq-5.3.3/timer", "rocketmq-4.9.7/lmq",
}, storesOfRocketMQ...)

// addFault damages a store in one way, as a disk, a crash or a careless copy does.
func addFault(t *testing.T, rnd *rand.Rand, dir string) {
	h := planted.New(t, dir)
	pick := func(patterns ...string) (name string, size int64) {
		names, _ := fs.Glob(os.DirFS(dir), patterns[rnd.IntN(len(patterns))])
		if len(names) == 0 {
			return "", 0
		}
		name = names[rnd.IntN(len(names))]
		if info, err := os.Stat(h.Path(name)); err == nil && !info.IsDir() {
			size = int64(len(strings.TrimRight(h.Read(name), "\x00")))
		}
		return name, size
	}
	derived := []string{"consumequeue/*/*/*", "consumequeue/*/*/*", "index/*", "transaction/*/*", "checkpoint", "timerlog/*"}
	how := rnd.IntN(10)
	name, used := pick(derived...)
	if how < 4 {
		name, used = pick("commitlog/0*")
	}
	first, _ := filepath.Glob(h.Path("commitlog/0*"))
	isFirstSegment := h.Path(name) == first[0] // without it the log looks expired, or lacks its size
	at := rnd.Int64N(max(used, 1))
	switch {
	case how == 7:
		name, _ = pick("consumequeue", "consumequeue/*", "consumequeue/*/*", "index", "transaction/*", "timerwheel")
		if name != "" {
			h.Remove(name)
		}
	case how == 8:
		name = []string{"abort", "commitlog/copy", "index/notes"}[rnd.IntN(3)]
		h.Write(name, "")
	case how == 9:
		name, _ = pick("config/topics.json", "config/consumerOffset.json")
		if name != "" && json.Valid([]byte(h.Read(name))) {
			h.Write(name+".bak", h.Read(name))
			h.Cut(name, 5)
		}
	case used == 0:
	case how <= 1 || how == 4 || isFirstSegment:
		at -= at % 512
		h.Zero(name, at, min(used-at, 512<<rnd.IntN(6)))
	case how == 2 || how == 5:
		h.Cut(name, at*rnd.Int64N(2))
	default:
		h.Remove(name)
	}
	t.Log("fault", how, "in", name, "at", at)
}

func TestOneRepairLeavesAHealthyStoreThatLacksOnlyWhatItAnnounced(t *testing.T) {
	t.Parallel()
	for seed := range longtest.Size(8, *repairSeeds) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			rnd, name := rand.New(rand.NewPCG(uint64(seed), 2)), storesOfEveryLine[(5*seed)%len(storesOfEveryLine)]
			t.Log(name)
			dir := golden.Unpack(t, name)
			before, stored := consume(t, dir), intactMessages(t, dir)
			for range 2 + rnd.IntN(3) {
				addFault(t, rnd, dir)
			}
			damaged, intact := storeBytes(t, dir), intactMessages(t, dir)
			maps.DeleteFunc(intact, func(text string, _ bool) bool { return !stored[text] })
			stats, _ := statsOfCheck(t, dir)

			result, status := repairAll(t, dir, "--accept-loss")
			require.Equal(t, verdict.Healthy, result.Verdict, "%s; %q; %v", result.Refused, result.Todo, faultsOf(t, dir))
			require.Equal(t, verdict.Count(&stats.Loss).Messages, result.Messages, "check and repair")
			require.Equal(t, result.Any() || len(result.Unknown) > 0, status == cli.StatusFindings)

			announced, after, missed := placesOf(t, result.Ranges), consume(t, dir), map[place]bool{}
			for p := range before {
				if after[p] != before[p] {
					missed[p] = true
				}
			}
			if len(result.Unknown) > 0 { // it has announced that more may be lost; the good records are required below
				maps.DeleteFunc(missed, func(p place, _ bool) bool { return !announced[p] })
			}
			require.Equal(t, announced, missed)

			repaired := golden.Copy(t, dir)
			if result.Journal != "" {
				mustWork(t, "repair", dir, "--undo")
			}
			requireSameBytes(t, damaged, dir)
			requireIntactAreServed(t, repaired, intact, before)
		})
	}
}

// requireIntactAreServed requires every good record that consumers got before the damage.
func requireIntactAreServed(t *testing.T, dir string, intact map[string]bool, before map[place]received) {
	t.Helper()
	after := consume(t, dir)
	kept := map[string]bool{}
	for text := range intact {
		where, _, _ := strings.Cut(text, " ")
		kept[where] = true
	}
	for p := range before {
		if kept[fmt.Sprintf("%s/%d/%d", p.topic, p.queue, p.offset)] {
			require.Equal(t, before[p], after[p], p)
		}
	}
}

// threeFaults destroys 1 message in the middle of the log and 85 at its end, and the index.
func threeFaults(h *planted.Harm) {
	flipBody(h)
	h.Remove(planted.Log2)
	h.Remove("index")
}

func TestAllVerbsCountOneLoss(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*planted.Harm){
		"stopped by RocketMQ": func(*planted.Harm) {},
		"stopped by us":       func(h *planted.Harm) { mustWork(t, "recover", h.Dir) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { stop(h); threeFaults(h) })
			for _, verb := range []string{
				"check", "plan", "plan --on-damage skip", "recover", "repair", "repair --dry-run", "repair skip --dry-run",
				"recover --on-damage skip", "repair --accept-loss",
			} {
				words, store := strings.Fields(verb), dir
				if words[0] == "recover" {
					store = golden.Copy(t, dir)
				}
				status, out, errOut := call(t, append([]string{words[0], store}, words[1:]...)...)
				require.Regexp(t, `(?m)^(destroyed|lost|would lose) +(at least )?86 messages`, out, verb+errOut)
				require.Equal(t, cli.StatusFindings, status, verb)
			}
			for _, verb := range []string{"check", "plan", "recover", "repair"} {
				status, out, errOut := call(t, verb, dir)
				require.Equal(t, cli.StatusFine, status, out)
				require.NotContains(t, out+errOut, "storectl repair", verb)
			}
		})
	}
}

func TestRecoverAdvisesARepairOnlyForDamageThatIsLeft(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { mustWork(t, "recover", h.Dir); flipBody(h) })
	mustWork(t, "repair", dir, "skip")
	_, _, errOut := call(t, "recover", dir, "--on-damage", "skip")
	require.Empty(t, commandsIn(t, errOut))

	h := planted.New(t, dir)
	h.Xor(planted.Log0, h.Record(planted.Normal, 5)+90)
	require.NoError(t, os.Chtimes(h.Path(planted.Log0), time.Time{}, time.Unix(1e9, 0))) // as after damage by the disk
	status, _, errOut := call(t, "recover", dir, "--on-damage", "skip")
	require.Equal(t, cli.StatusFindings, status)
	require.Equal(t, [][]string{{"repair", dir, "--accept-loss"}}, commandsIn(t, errOut))
}

func TestARepairWithoutConsentChangesNothing(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store31, func(h *planted.Harm) { h.Zero(planted.Log0, 4700, 400); h.Remove("index") })
	before := golden.Snapshot(t, dir)
	refused, _ := repairAll(t, dir)
	require.Contains(t, refused.Refused, "--accept-loss")
	dry, _ := repairAll(t, dir, "--dry-run")
	require.Equal(t, before, golden.Snapshot(t, dir))

	done, _ := repairAll(t, dir, "--accept-loss")
	require.Equal(t, verdict.Lost{Messages: 1, Prepared: []int64{4672}}, done.Lost)
	require.Equal(t, done.Lost, refused.Lost)
	require.Equal(t, done.Lost, dry.Lost)
	require.Equal(t, done.Actions, dry.Actions)
	require.Equal(t, verdict.Healthy, done.Verdict)
}

func TestUndoTakesBackAWholeRepairWithItsRecovery(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, "rocketmq-4.9.7/abort", func(h *planted.Harm) { threeFaults(h); h.Remove("consumequeue/GoldenTiny") })
	damaged := storeBytes(t, dir)
	result, _ := repairAll(t, dir, "--accept-loss")
	require.Equal(t, verdict.Healthy, result.Verdict)
	require.NoFileExists(t, filepath.Join(dir, "abort"))
	require.Equal(t, 2, strings.Count(mustWork(t, "repair", dir, "--list"), "\n"), "a heading and one journal")
	mustWork(t, "repair", dir, "--undo")
	requireSameBytes(t, damaged, dir)
}

func TestARepairThatRecoveryRefusesChangesNothing(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) {
		flipBody(h)
		h.Cut("config/consumerOffset.json", 5)
		h.Remove("config/consumerOffset.json.bak")
	})
	damaged := storeBytes(t, dir)
	result, _ := repairAll(t, dir, "--accept-loss")
	require.Contains(t, result.Refused, "consumerOffset.json")
	require.Contains(t, result.Todo[0], "(config/consumerOffset.json)")
	requireSameBytes(t, damaged, dir)
	require.NoDirExists(t, filepath.Join(dir, "lost+found"))
}

func TestARepairNeverGivesUpASecondLogFolder(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackMode(t, "paths-4.9.7")
	whole := storeBytes(t, dir)
	call(t, "repair", dir, "--accept-loss")
	requireSameBytes(t, whole, dir)
}

func TestARepairKeepsTheDirectoriesOfTheLog(t *testing.T) {
	t.Parallel()
	log := filepath.Join(golden.TempDir(t), "log")
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) {
		flipBody(h)
		h.Remove(planted.Log1)
		h.Cut(planted.Normal, 30)
		require.NoError(t, os.Rename(h.Path("commitlog"), log))
	})
	result, _ := repairAll(t, dir, "--accept-loss", "--commitlog", log)
	require.Equal(t, verdict.Healthy, result.Verdict)
	require.FileExists(t, filepath.Join(log, filepath.Base(planted.Log1)))
	require.Regexp(t, "^healthy", mustWork(t, "check", dir), "the marker names the log")
}

func TestAnEmptyLastFileNeedsOnlyARepair(t *testing.T) {
	t.Parallel()
	const last = "transaction/statetable/00000000000000001152"
	dir := plantedStore(t, planted.Store31, func(h *planted.Harm) { h.Cut(last, 0) })
	require.Equal(t, [][]string{{"repair", dir}}, commandsIn(t, mustWork(t, "check", dir)))
	result, status := repairAll(t, dir)
	require.Equal(t, cli.StatusFine, status, result)
	require.Contains(t, result.Actions[0], last)
}

func TestARecordWhosePropertiesEndInTheDamageIsDestroyed(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Zero(planted.Log0, h.Record(planted.Normal, 3)-20, 120) })
	result, _ := repairAll(t, dir)
	require.EqualValues(t, 2, result.Messages)
}

func TestATornRecordIsAllThatAKillDestroys(t *testing.T) {
	t.Parallel()
	stats, _ := statsOfCheck(t, golden.Unpack(t, "rocketmq-4.9.7/abort-torn"))
	require.Empty(t, stats.Loss.Unknown)
	require.Equal(t, map[place]bool{{"GoldenNormal", 1, 113}: true}, destroyedIn(stats.Loss))
}

func TestEveryVerbCountsADestroyedOpenTransaction(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store31, func(h *planted.Harm) { h.Zero(planted.Log0, 4700, 400) })
	require.Regexp(t, "^not healthy: 1 message is destroyed\n.*\n +prepared messages of open transactions: 1 .at 4672.\n", mustWork(t, "check", dir))
	require.Regexp(t, "(?m)^lost +the prepared message at 4672", mustWork(t, "plan", dir, "--on-damage", "skip"))
}
