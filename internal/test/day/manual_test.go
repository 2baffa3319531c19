package day_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// readsOn matches a line that reads for as long as a program runs. Store.Messages only lists what there is.
var readsOn = regexp.MustCompile(`range .*\.(Tail|Jobs|PollCursors)\(|range [^s].*\.Messages\(|\.(Receive|TryReceive|Poll)\(|(q|queue)\.Run\(`)

// workerCount matches an option that the events set by themselves.
var workerCount = regexp.MustCompile(`Workers: \d+`)

// notPrograms lists the reads that no service repeats, by file and beginning, with the reason.
var notPrograms = map[string]string{
	"examples/workqueue/main.go: for result, err": "it waits for two known results",
	"examples/workqueue/main.go: dead, err":       "it takes one known dead letter",
	"examples/pubsub/driver.go: jobs, err":        "Go CDK has the loop, and its conformance suite tests it",
	"example_test.go: for record, err := range s": "it waits for two known messages",
}

func TestEachLoopOfTheManualIsAProgram(t *testing.T) {
	root := os.DirFS("../../..")
	copies, err := os.ReadFile("programs_test.go")
	require.NoError(t, err)
	found, excused := 0, 0
	for _, name := range manualFiles(t, root) {
		text, err := fs.ReadFile(root, name)
		require.NoError(t, err)
		for _, loop := range loopsIn(string(text)) {
			switch {
			case isExcused(name + ": " + loop):
				excused++
			case strings.Contains(words(string(copies)), loop):
				found++
			default:
				t.Errorf("%s has a loop that programs_test.go lacks: %s", name, loop)
			}
		}
	}
	require.GreaterOrEqual(t, found, len(programs))
	require.Equal(t, len(notPrograms), excused, "a reason is left over")
}

// manualFiles returns the pages of the manual, and the code of the examples.
func manualFiles(t *testing.T, root fs.FS) []string {
	names := []string{"README.md", "example_test.go"}
	for _, dir := range []string{"docs", "examples"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
			if ext := path.Ext(name); ext == ".md" || ext == ".go" && !strings.HasSuffix(name, "_test.go") {
				names = append(names, name)
			}
			return err
		}))
	}
	return names
}

func isExcused(place string) bool {
	for beginning := range notPrograms {
		if strings.HasPrefix(place, beginning) {
			return true
		}
	}
	return false
}

// loopsIn returns each for statement that reads on, and each call of Run. For another statement, it returns the rest of its block.
func loopsIn(text string) (loops []string) {
	depth := func(line string) int { return len(line) - len(strings.TrimLeft(line, "\t")) }
	lines := strings.Split(text, "\n")
	for i, first := range lines {
		if !readsOn.MatchString(first) {
			continue
		}
		isRun := strings.Contains(first, ".Run(")
		if isRun && !strings.HasSuffix(first, "{") {
			loops = append(loops, words(first))
			continue
		}
		endsWithBrace := isRun || strings.HasPrefix(strings.TrimSpace(first), "for ")
		n := 1 + slices.IndexFunc(lines[i+1:], func(line string) bool {
			return line != "" && (depth(line) < depth(first) || endsWithBrace && depth(line) == depth(first))
		})
		if endsWithBrace {
			n++
		}
		loops = append(loops, words(strings.Join(lines[i:i+n], "\n")))
	}
	return loops
}

func words(text string) string {
	return workerCount.ReplaceAllString(strings.Join(strings.Fields(text), " "), "Workers")
}
