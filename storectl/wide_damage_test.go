package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
)

var storesOfRocketMQ = []string{
	"rocketmq-3.1.4/clean", "rocketmq-3.1.4/abort", "rocketmq-4.9.7/clean", "rocketmq-4.9.7/abort", "rocketmq-5.3.3/clean", "rocketmq-5.3.3/abort",
}

func segmentSizeOf(t *testing.T, dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, planted.Log0))
	require.NoError(t, err)
	return info.Size()
}

// zeroLog overwrites the physical offsets [from, to) with zeros.
func zeroLog(t *testing.T, dir string, from, to int64) {
	t.Log("zeros from", from, "to", to)
	size := segmentSizeOf(t, dir)
	for from < to {
		at := from % size
		n := min(to-from, size-at)
		planted.New(t, dir).Zero("commitlog/"+mappedfile.SegmentName(from-at), at, n)
		from += n
	}
}

// openingOf runs plan or recover with --on-damage skip.
func openingOf(t *testing.T, verb, dir string) (result opening.Plan) {
	t.Helper()
	_, out, errOut := call(t, verb, dir, "--on-damage", "skip", "--json")
	require.NoError(t, json.Unmarshal([]byte(out), &result), errOut)
	require.Nil(t, result.Error, verb)
	return result
}

func placesOf(t *testing.T, lost []verdict.Range) map[place]bool {
	all, listed := map[place]bool{}, int64(0)
	for _, l := range lost {
		addPlaces(all, l.Topic, l.QueueID, l.From, l.To)
		listed += l.To - l.From + 1
	}
	require.Len(t, all, int(listed), "a message is listed twice: %v", lost)
	return all
}

// requireOneSkipLosesWhatCheckNames recovers a damaged store once, and returns the number of lost messages.
func requireOneSkipLosesWhatCheckNames(t *testing.T, dir string, before map[place]received) int {
	stats, _ := statsOfCheck(t, dir)
	destroyed := destroyedIn(stats.Loss)
	plan := openingOf(t, "plan", dir)
	require.Zero(t, plan.Believed)
	require.Equal(t, destroyed, placesOf(t, plan.Ranges), "check and plan")
	require.Equal(t, destroyed, placesOf(t, openingOf(t, "recover", dir).Ranges), "check and recover")

	after, missed := consume(t, dir), map[place]bool{}
	for p := range before {
		if after[p] != before[p] {
			missed[p] = true
		}
	}
	require.Equal(t, destroyed, missed, "check and consumers")
	mustWork(t, "recover", dir)
	return len(destroyed)
}

func TestOneSkipCoversDamageAcrossSegments(t *testing.T) {
	t.Parallel()
	for _, name := range longtest.Size(longtest.EveryNth(5, storesOfRocketMQ), storesOfRocketMQ) {
		for shape, span := range map[string]func(size int64) (from, to int64){
			"across a border":      func(size int64) (int64, int64) { return 2*size - 8192, 2*size + 12288 },
			"over a whole segment": func(size int64) (int64, int64) { return size - 8192, 2*size + 12288 },
			"from the first byte":  func(size int64) (int64, int64) { return 0, size + 12288 },
		} {
			t.Run(name+"/"+shape, func(t *testing.T) {
				t.Parallel()
				dir := golden.Unpack(t, name)
				before := consume(t, dir)
				from, to := span(segmentSizeOf(t, dir))
				zeroLog(t, dir, from, to)
				require.Positive(t, requireOneSkipLosesWhatCheckNames(t, dir, before))
			})
		}
	}
}

func TestPlanAndRecoverNameWhatCheckCallsDestroyed(t *testing.T) {
	t.Parallel()
	for seed := range longtest.Size(4, *agreementSeeds) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			rnd := rand.New(rand.NewPCG(seed, 1))
			name := storesOfRocketMQ[rnd.IntN(len(storesOfRocketMQ))]
			t.Log(name)
			dir := golden.Unpack(t, name)
			before, end := consume(t, dir), openingOf(t, "plan", dir).LogEnd
			zeroWidely(t, rnd, dir, end)
			requireOneSkipLosesWhatCheckNames(t, dir, before)
		})
	}
}

// zeroWidely zeroes runs of sectors before end: at the start of a segment, across a border, or anywhere.
func zeroWidely(t *testing.T, rnd *rand.Rand, dir string, end int64) {
	const sector = 512
	size := segmentSizeOf(t, dir)
	for range 1 + rnd.IntN(3) {
		length := sector * (1 + rnd.Int64N(size/sector>>rnd.IntN(8)))
		border := size * rnd.Int64N(end/size+1)
		from := []int64{border, border - rnd.Int64N(length), rnd.Int64N(end)}[rnd.IntN(3)]
		from = max(0, from-from%sector)
		zeroLog(t, dir, from, min(from+length, end))
	}
}

func TestPlanNamesLostMessagesWhoseUnitsAreLostToo(t *testing.T) {
	t.Parallel()
	for seed := range longtest.Size(4, *agreementSeeds) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			rnd := rand.New(rand.NewPCG(seed, 2))
			name := storesOfRocketMQ[rnd.IntN(len(storesOfRocketMQ))]
			dir := golden.Unpack(t, name)
			zeroWidely(t, rnd, dir, openingOf(t, "plan", dir).LogEnd)
			pattern := []string{"consumequeue", "consumequeue/*/*", "consumequeue/*/*/*"}[rnd.IntN(3)] // all queues, one, or one file
			candidates, err := filepath.Glob(filepath.Join(dir, pattern))
			require.NoError(t, err)
			gone := candidates[rnd.IntN(len(candidates))]
			t.Log(name, "without", gone)
			require.NoError(t, os.RemoveAll(gone))

			stats, _ := statsOfCheck(t, dir)
			text := mustWork(t, "plan", dir, "--on-damage", "skip")
			planned := placesOf(t, openingOf(t, "plan", dir).Ranges)
			require.Equal(t, placesOf(t, openingOf(t, "recover", dir).Ranges), planned, "recover and plan")
			destroyed := destroyedIn(stats.Loss)
			for p := range planned {
				require.Contains(t, destroyed, p)
			}
			if len(planned) < len(destroyed) { // check also counts the offsets before the first good record of a queue
				require.NotContains(t, text, "in all")
			}
		})
	}
}

func TestSkipRestoresABlankThatIsShorterThanARecord(t *testing.T) {
	t.Parallel()
	const size, rest = 4096, 50
	dir := golden.TempDir(t)
	log := append(recovery.Fillers(0, size-rest, 1), make([]byte, rest)...)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "commitlog"), 0o750))
	h := planted.New(t, dir)
	h.Write(planted.Log0, string(log))
	h.Write("commitlog/"+mappedfile.SegmentName(size), string(append(recovery.Fillers(size, 2*size-rest, 2), make([]byte, rest)...)))
	require.Empty(t, openingOf(t, "recover", dir).Ranges)
	require.Equal(t, string(commitlog.AppendBlank(nil, rest)), h.Read(planted.Log0)[size-rest:][:commitlog.BlankSize])
}

func TestTheSumOfLostMessagesIncludesWhatOpeningDoesNotRead(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, planted.Store49)
	zeroLog(t, dir, 516096, 536576)
	for _, verb := range []string{"plan", "recover"} {
		require.Contains(t, mustWork(t, verb, dir, "--on-damage", "skip"), " 34 messages in all\n")
	}

	dir = plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Remove(planted.Log1) })
	mustWork(t, "recover", dir) // after this clean stop, opening reads nothing
	for _, verb := range []string{"plan", "recover"} {
		require.Regexp(t, "\nlost +201 messages in all\n", mustWork(t, verb, dir))
	}
}

func TestATornLastRecordIsLostIfItsQueueHasIt(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/abort")
	zeroLog(t, dir, 644048, 644148)
	require.Equal(t, map[place]bool{{"GoldenNormal", 1, 113}: true}, placesOf(t, openingOf(t, "plan", dir).Ranges))
}

func TestDamageThatAppearsDuringRecoveryIsNotTakenForARefusal(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, planted.Store31)
	damage := func(step string, done, total int64) {
		if step == "check" && done >= total {
			zeroLog(t, dir, 131072, 135168)
		}
	}
	_, err := rocketstore.Open(dir, &rocketstore.Options{Recovery: recovery.Options{Progress: damage}})
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	require.ErrorContains(t, err, "recovery stopped halfway, and has changed the store")
}

func TestARewrittenUnitIsReportedWithWhatDiffered(t *testing.T) {
	t.Parallel()
	const unit = 3 * 20
	for want, harm := range map[string]func(h *planted.Harm){
		`unit 3 pointed to 1, its record is at \d+; rewritten`:                 func(h *planted.Harm) { h.Put64(planted.Normal, unit, 1) },
		`unit 3 had the size 100, its record at \d+ has \d+ bytes; rewritten`:  func(h *planted.Harm) { h.Put32(planted.Normal, unit+8, 100) },
		`unit 3 had the tags code 7, its record at \d+ gives -?\d+; rewritten`: func(h *planted.Harm) { h.Put64(planted.Normal, unit+12, 7) },
	} {
		require.Regexp(t, want, mustWork(t, "recover", plantedStore(t, planted.Store49, harm)))
	}
}

func TestDiffDoesNotTakeTheFillerOfARepairForAMessage(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, store53, zeroMiddle)
	mustWork(t, "repair", dir, "skip")
	mustWork(t, "recover", dir, "--on-damage", "skip")
	whole := golden.Unpack(t, store53)
	out := mustWork(t, "diff", whole, dir, "--max", "-1")
	require.Contains(t, out, "GoldenNormal")
	require.NotContains(t, out, "LOST_AND_FOUND")
	require.Empty(t, mustWork(t, "diff", whole, dir, "--export", "second"))
}
