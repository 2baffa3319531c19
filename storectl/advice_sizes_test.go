package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// followRefusals runs recover, and then the command that each refusal recommends, until the store opens. It returns those commands.
func followRefusals(t *testing.T, dir string) (advised string) {
	t.Helper()
	args := []string{"recover", dir}
	for range 4 {
		status, out, errOut := call(t, args...)
		require.NotEqual(t, cli.StatusTrouble, status, errOut)
		if !strings.Contains(out, "refused") {
			return advised
		}
		commands := commandsIn(t, out)
		require.NotEmpty(t, commands, out)
		if args = commands[0]; args[0] == "check" {
			followCheck(t, dir)
			args = []string{"recover", dir}
		}
		advised += out
	}
	require.Fail(t, "the advice does not help", advised)
	return advised
}

// requireFileSizes verifies that a store works, and that all files of a folder have a size. 0 accepts any.
func requireFileSizes(t *testing.T, dir, folder string, want int64) {
	t.Helper()
	mustWork(t, "put", dir, "--topic", "T", "--body", "x")
	followCheck(t, dir)
	files, err := os.ReadDir(filepath.Join(dir, folder))
	require.NoError(t, err)
	for _, f := range files {
		info, err := f.Info()
		require.NoError(t, err)
		require.True(t, want == 0 || info.Size() == want, "%s has %d bytes, want %d", f.Name(), info.Size(), want)
	}
}

// cutLog cuts the segments of a log to the given lengths. -1 removes a segment, and whole keeps it.
func cutLog(lengths ...int64) func(*planted.Harm) {
	return func(h *planted.Harm) {
		for i, file := range []string{planted.Log0, planted.Log1, planted.Log2} {
			if lengths[i] < 0 {
				h.Remove(file)
			} else {
				h.Cut(file, lengths[i])
			}
		}
	}
}

const whole = 262144 // bytes of a segment in planted.Store49

func TestTheSegmentSizeComesFromAllEvidence(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	t.Parallel()
	for name, do := range map[string]func(*planted.Harm){
		"second cut":               cutLog(whole, 30_001, -1),
		"second cut to a divisor":  cutLog(whole, 32768, -1),
		"second cut to a header":   cutLog(whole, 5, -1),
		"second empty":             cutLog(whole, 0, -1),
		"first cut":                cutLog(30_001, whole, -1),
		"both cut":                 cutLog(50_001, 30_001, -1),
		"both cut to divisors":     cutLog(65536, 32768, -1),
		"all cut alike":            cutLog(32768, 32768, 32768),
		"two cut alike":            cutLog(whole, 32768, 32768),
		"first expired, last cut":  cutLog(-1, whole, 30_001),
		"a gap, last cut":          cutLog(whole, -1, 30_001),
		"only file cut in blank":   cutLog(whole-1, -1, -1),
		"only file, with a marker": func(h *planted.Harm) { mustWork(t, "recover", h.Dir); cutLog(30_001, -1, -1)(h) },
	} {
		for _, way := range []string{"recover", "recover after a crash", "check"} {
			t.Run(name+", "+way, func(t *testing.T) {
				t.Parallel()
				dir := plantedStore(t, planted.Store49, do)
				if way == "check" {
					require.NotContains(t, fmt.Sprint(adviceOfCheck(t, dir)), "segment-size")
					followCheck(t, dir)
				} else {
					if way != "recover" {
						planted.New(t, dir).Write("abort", "")
					}
					require.NotContains(t, followRefusals(t, dir), "segment-size")
				}
				requireFileSizes(t, dir, "commitlog", whole)
			})
		}
	}
}

func TestTheAdvisedSizeFitsTheNameOfTheOnlySegment(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, length := range []int64{30_001, 32768, 5} {
		for _, way := range []string{"recover", "recover after a crash", "check"} {
			t.Run(fmt.Sprint(length, ", ", way), func(t *testing.T) {
				t.Parallel()
				dir := plantedStore(t, planted.Store49, cutLog(-1, length, -1))
				if way == "recover after a crash" {
					planted.New(t, dir).Write("abort", "")
				}
				if way == "check" && length > 5 { // without a record, check gives no command
					followCheck(t, dir)
				} else {
					require.Contains(t, followRefusals(t, dir), "--segment-size 262144")
				}
				requireFileSizes(t, dir, "commitlog", whole)
			})
		}
	}
}

// The length of a cut file must not become the segment size, and the broker's real size must be accepted.
func TestTheOnlySegmentNeedsASizeAfterACrashToo(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { cutLog(30_001, -1, -1)(h); h.Write("abort", "") })
	_, out, _ := call(t, "recover", dir)
	require.Equal(t, [][]string{{"recover", dir, "--segment-size", "1073741824"}}, commandsIn(t, out))
	_, out, _ = call(t, "recover", dir, "--segment-size", strconv.Itoa(whole))
	for _, args := range commandsIn(t, out) {
		mustWork(t, args...)
	}
	requireFileSizes(t, dir, "commitlog", whole)
}

// keepFiles leaves only the first files of a folder, cut to the given lengths.
func keepFiles(t *testing.T, h *planted.Harm, folder string, lengths ...int64) {
	t.Helper()
	files, err := os.ReadDir(h.Path(folder))
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), len(lengths))
	for i, f := range files {
		if i < len(lengths) {
			h.Cut(folder+"/"+f.Name(), lengths[i])
		} else {
			h.Remove(folder + "/" + f.Name())
		}
	}
}

func TestTheAdviceForTheSizeOfDerivedFilesWorks(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	t.Parallel()
	const queue = "consumequeue/GoldenNormal/1"
	onlyQueue := func(h *planted.Harm) {
		h.Move(queue, "kept")
		h.Remove("consumequeue")
		require.NoError(t, os.MkdirAll(h.Path(filepath.Dir(queue)), 0o750))
		h.Move("kept", queue)
	}
	for folder, store := range map[string]string{queue: planted.Store49, derive.StateTableDir: planted.Store31, derive.RedoLogDir: planted.Store31} {
		for _, damage := range []string{"only file cut", "only file tiny", "second cut", "first cut", "both cut"} {
			for _, way := range []string{"recover", "check"} {
				t.Run(fmt.Sprint(folder, ", ", damage, ", ", way), func(t *testing.T) {
					t.Parallel()
					var size int64
					dir := plantedStore(t, store, func(h *planted.Harm) {
						if folder == queue {
							onlyQueue(h)
						}
						size = int64(len(h.Read(folder + "/00000000000000000000")))
						keepFiles(t, h, folder, map[string][]int64{
							"only file cut": {107}, "only file tiny": {7}, "second cut": {size, 107}, "first cut": {107, size}, "both cut": {131, 107},
						}[damage]...)
					})
					if strings.HasPrefix(damage, "only") {
						size = 0 // nothing shows it
					}
					if way == "check" {
						followCheck(t, dir)
					}
					advised := followRefusals(t, dir)
					if size > 0 {
						require.NotContains(t, advised, "segment-size")
					}
					requireFileSizes(t, dir, folder, size)
				})
			}
		}
	}
}
