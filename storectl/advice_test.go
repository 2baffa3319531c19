package main

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/text/shell"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// commandsIn returns the arguments of the commands that a text recommends, split as a shell would.
func commandsIn(t *testing.T, text string) (commands [][]string) {
	t.Helper()
	for _, command := range remedy.Commands(text) {
		require.Contains(t, text, `"`+command+`"`, "a command outside of quotes")
		commands = append(commands, shell.Split(command)[1:])
	}
	return commands
}

// mustWork runs a command, which may report findings but must neither fail nor refuse.
func mustWork(t *testing.T, args ...string) string {
	t.Helper()
	status, out, errOut := call(t, args...)
	require.NotEqual(t, cli.StatusTrouble, status, "%v: %s%s", args, out, errOut)
	require.NotRegexp(t, `(?m)^refused`, out, args)
	return out
}

// adviceOfCheck returns the entries of check's summary that recommend commands, in order.
func adviceOfCheck(t *testing.T, dir string, flags ...string) []finding.Problem {
	t.Helper()
	return slices.DeleteFunc(problemsOfCheck(t, dir, flags...), func(p finding.Problem) bool { return commandsIn(t, p.Todo) == nil })
}

// problemsOfCheck returns the errors and warnings in check's summary.
func problemsOfCheck(t *testing.T, dir string, flags ...string) []finding.Problem {
	t.Helper()
	_, out, errOut := call(t, append([]string{"check", dir, "--json"}, flags...)...)
	var summary struct{ Kinds []finding.Problem }
	out = strings.TrimSpace(out)
	require.NoError(t, json.Unmarshal([]byte(out[strings.LastIndexByte(out, '\n')+1:]), &summary), errOut)
	return slices.DeleteFunc(summary.Kinds, func(k finding.Problem) bool { return k.Severity == finding.Info })
}

// followCheck does what check recommends first, again and again, until it recommends no repair.
func followCheck(t *testing.T, dir string, flags ...string) {
	t.Helper()
	var done []string
	for {
		kinds := slices.DeleteFunc(adviceOfCheck(t, dir, flags...), func(k finding.Problem) bool {
			args := commandsIn(t, k.Todo)[0]
			return args[0] == "explain" && mustWork(t, args...) != ""
		})
		if len(kinds) == 0 {
			return
		}
		done = append(done, fmt.Sprintf("%s: %s", kinds[0].Kind, kinds[0].Todo))
		require.LessOrEqual(t, len(done), 3, "the advice does not help:\n%s", strings.Join(done, "\n"))
		for _, args := range commandsIn(t, kinds[0].Todo) {
			mustWork(t, args...)
		}
	}
}

// plantedStore unpacks a golden store into a folder of its own, which also receives the directories that advice creates.
func plantedStore(t *testing.T, name string, do func(*planted.Harm)) string {
	t.Helper()
	dir := filepath.Join(golden.TempDir(t), "my store")
	require.NoError(t, os.Rename(golden.Unpack(t, name), dir))
	do(planted.New(t, dir))
	return dir
}

func TestADeletedQueueFileNeedsNoBackup(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Remove("consumequeue/GoldenNormal/1/00000000000000001000") })
	_, out, _ := call(t, "check", dir)
	require.NotContains(t, out, "backup")
	followCheck(t, dir)
	status, out, _ := call(t, "check", dir)
	require.Equal(t, cli.StatusFine, status, out)
}

func flipBody(h *planted.Harm) { h.Xor(planted.Log0, h.Record(planted.Normal, 3)+90) }

// Recover trusts a clean stop of this library, and a log elsewhere needs its flag in every command.
func TestAdviceWorksAfterOurOwnStopWithTheLogElsewhere(t *testing.T) {
	t.Parallel()
	log := filepath.Join(golden.TempDir(t), "log")
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) {
		mustWork(t, "recover", h.Dir)
		flipBody(h)
		require.NoError(t, os.Rename(h.Path("commitlog"), log))
	})
	followCheck(t, dir, "--commitlog", log)
	status, out, _ := call(t, "check", dir, "--commitlog", log)
	require.Equal(t, cli.StatusFine, status, out)
}

func TestTheCommandsAfterARepairWork(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	t.Parallel()
	for name, do := range map[string]func(*planted.Harm){
		"damaged body":            flipBody,
		"cut inside a record":     func(h *planted.Harm) { h.Cut(planted.Log1, 200_000) },
		"cut between two records": func(h *planted.Harm) { h.Cut(planted.Log0, h.Record(planted.Normal, 3)) },
		"cut inside a size field": func(h *planted.Harm) { h.Cut(planted.Log0, h.Record(planted.Normal, 3)+3) },
		"cut to nothing":          func(h *planted.Harm) { h.Cut(planted.Log1, 0) },
		"damaged, and last cut":   func(h *planted.Harm) { flipBody(h); h.Cut(planted.Log2, 30_000) },
		"damaged, and last gone":  func(h *planted.Harm) { flipBody(h); h.Remove(planted.Log2) },
	} {
		for _, kind := range []string{"skip", "cut"} {
			t.Run(name+", "+kind, func(t *testing.T) {
				t.Parallel()
				dir := plantedStore(t, planted.Store49, do)
				h := planted.New(t, dir)
				before := h.Read(planted.Log0) + h.Read(planted.Log1)
				mustWork(t, "repair", dir, kind)
				mustWork(t, "repair", dir, "--undo")
				require.Equal(t, []byte(before), []byte(h.Read(planted.Log0)+h.Read(planted.Log1)))

				commands := commandsIn(t, mustWork(t, "repair", dir, kind))
				require.NotEmpty(t, commands)
				for _, args := range commands {
					mustWork(t, args...)
				}
				mustWork(t, "put", dir, "--topic", "T", "--body", "x")
				require.Empty(t, adviceOfCheck(t, dir))
			})
		}
	}
}

func TestEveryChoiceInARefusalWorks(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for kind, tt := range map[string]struct {
		do      func(*planted.Harm)
		choices int
	}{
		kinds.Damage:    {flipBody, 2},
		kinds.Missing:   {func(h *planted.Harm) { h.Cut(planted.Log2, 30_000) }, 1},
		kinds.EmptyLog:  {func(h *planted.Harm) { h.Remove("commitlog") }, 1},
		kinds.PartOfLog: {func(h *planted.Harm) { h.Remove(planted.Log2); h.Write("abort", "") }, 1},
	} {
		for i := range tt.choices {
			for _, verb := range [][]string{{"recover"}, {"put", "--topic", "T", "--body", "x"}} {
				t.Run(fmt.Sprint(kind, ", ", verb[0], ", ", i), func(t *testing.T) {
					t.Parallel()
					args := slices.Concat(verb, []string{plantedStore(t, planted.Store49, tt.do)})
					_, out, errOut := call(t, args...)
					require.Contains(t, out+errOut, kind)
					commands := commandsIn(t, out+errOut)
					require.Len(t, commands, tt.choices)
					mustWork(t, commands[i]...)
					mustWork(t, args...)
				})
			}
		}
	}
}

func TestTheCommandsAfterAnInterruptedRebuildWork(t *testing.T) {
	t.Parallel()
	dir, made := plantedStore(t, planted.Store49, func(*planted.Harm) {}), golden.TempDir(t)
	planted.New(t, made).Write(rebuild.SummaryFile, `{"unfinished":true}`)
	_, _, errOut := call(t, "swap", dir, "--from", made)
	commands := commandsIn(t, errOut)
	require.Len(t, commands, 1)
	for _, args := range commands {
		mustWork(t, args...)
	}
}

func TestAnArchiveIsUnpackedBeforeARepair(t *testing.T) {
	t.Parallel()
	var packed bytes.Buffer
	w, archive := zip.NewWriter(&packed), filepath.Join(golden.TempDir(t), "store.zip")
	require.NoError(t, w.AddFS(os.DirFS(plantedStore(t, planted.Store49, flipBody))))
	require.NoError(t, w.Close())
	require.NoError(t, os.WriteFile(archive, packed.Bytes(), 0o600))
	for _, verb := range [][]string{{"check"}, {"report", "-o", "-"}} {
		_, out, _ := call(t, append(verb, archive)...)
		require.Regexp(t, "to do: +(1. )?unpack", out)
		require.NotRegexp(t, "storectl (repair|recover)", out)
	}
}

// Any message of the module that quotes a command on a store must give the verb the arguments and flags that it needs.
func TestEveryQuotedCommandIsComplete(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	t.Parallel()
	var sources []string
	err := filepath.WalkDir("..", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") {
			sources = append(sources, name)
		}
		return err
	})
	require.NoError(t, err)
	onStore, found := regexp.MustCompile(`"storectl ([a-z]+ DIR[^"\\$\n]*)\\?"`), 0
	inError := regexp.MustCompile(`(Errorf|errors\.New)\(\s*(.*\+\n)*.*"storectl [a-z]+ DIR`)
	value := regexp.MustCompile(`\bRun\("[a-z]+"(, "[^"]+")*\)`)
	spell := func(call string) string {
		words := strings.Split(call[len(`Run("`):len(call)-len(`")`)], `", "`)
		return remedy.Run(words[0], words[1:]...).TextFor(remedy.Store{})
	}
	for _, source := range sources {
		text, err := os.ReadFile(source)
		require.NoError(t, err)
		ofStores := strings.ReplaceAll(string(text), "storectl bench DIR", "") // that DIR is any folder, and the user chooses it
		require.Empty(t, inError.FindString(ofStores), "%s: use remedy.Errorf and remedy.Run, or DIR stays in the message", source)
		for _, m := range onStore.FindAllStringSubmatch(value.ReplaceAllStringFunc(string(text), spell), -1) {
			program := &cobra.Command{}
			program.PersistentFlags().Bool("json", false, "")
			for _, g := range sections(cli.New(io.Discard, io.Discard)) {
				program.AddCommand(g.verbs...)
			}
			verb, args, err := program.Find(strings.Fields(m[1]))
			require.NoError(t, err, source)
			err = errors.Join(verb.ParseFlags(args), verb.ValidateArgs(verb.Flags().Args()), verb.ValidateRequiredFlags())
			require.NoError(t, err, "%s: %s", source, m[0])
			found++
		}
	}
	require.Greater(t, found, 15)
}

func TestTheConvertCommandOfARefusalWorks(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"dledger-mixed-4.9.7", "rocksdb-double-5.3.3"} {
		dir := filepath.Join(golden.TempDir(t), "store")
		require.NoError(t, os.Rename(golden.UnpackMode(t, name), dir))
		_, out, _ := call(t, "recover", dir)
		commands := commandsIn(t, out)
		require.Equal(t, [][]string{{"convert", dir, "--to", dir + ".new"}}, commands)
		mustWork(t, commands[0]...)
		mustWork(t, "recover", dir+".new")
	}
}

func TestAdviceNamesTheSegmentSizeIfTheOnlyLogFileWasCut(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) {
		h.Remove(planted.Log1)
		h.Remove(planted.Log2)
		h.Cut(planted.Log0, h.Record(planted.Normal, 20)+50)
	})
	_, refused, _ := call(t, "recover", dir)
	for _, text := range []string{refused, adviceOfCheck(t, dir)[0].Todo} {
		commands := commandsIn(t, text)
		last := commands[len(commands)-1]
		require.Contains(t, last, "--segment-size")
		// Plan decides the same, without padding the file to 1 GiB.
		mustWork(t, append([]string{"plan", dir, "--on-damage", "skip"}, last[slices.Index(last, "--segment-size"):]...)...)
	}
}

func TestASecondLogFolderIsNamedAndNeverGivenUp(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackMode(t, "paths-4.9.7")
	_, out, _ := call(t, "recover", dir, "--on-damage", "cut-and-keep")
	require.Contains(t, out, kinds.PartOfLog+": commitlog2")
	commands := commandsIn(t, out)
	require.Len(t, commands, 1)
	require.Regexp(t, `messages +97\n`, mustWork(t, append(commands[0], "--count")...))

	dir = golden.UnpackMode(t, "paths-4.9.7")
	planted.New(t, dir).Remove("commitlog2")
	_, out, _ = call(t, "recover", dir)
	require.Regexp(t, `19 messages are missing.*lack 31 more`, out)
}

func TestCutEndsTheLogAtAGap(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, offset := range [][]string{nil, {"262144"}} {
		dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Remove(planted.Log1) })
		mustWork(t, append([]string{"repair", dir, "cut"}, offset...)...)
		require.Contains(t, mustWork(t, "recover", dir), "0 to 262144,")
		require.Empty(t, adviceOfCheck(t, dir))
	}
}

func TestAdviceWorksFromTopToBottom(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, do := range []func(*planted.Harm){
		func(h *planted.Harm) { h.Remove(planted.Log2) },
		func(h *planted.Harm) { h.Cut(planted.Log1, 1500) },
	} {
		dir := plantedStore(t, planted.Store49, do)
		_, refused, _ := call(t, "recover", dir)
		require.NotEmpty(t, commandsIn(t, refused))
		_, out, _ := call(t, "check", dir)
		for _, args := range commandsIn(t, out) {
			mustWork(t, args...)
		}
		require.Empty(t, adviceOfCheck(t, dir))
	}
}
