package main

import (
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

var manualRoot = flag.String("manual.root", "..", "the checkout whose manual is checked against this code, such as the last release")

// A release promises that programs and scripts which follow the manual keep working. So all that it shows must exist: its Go
// code type-checks, and its names, import paths, verbs and flags are there. With -manual.root, the failures list what needs an
// upgrade step.
func TestTheManualShowsOnlyWhatExists(t *testing.T) {
	longtest.SkipUnderRace(t)
	t.Parallel()
	api := loadAPI(t, "..")
	t.Run("the manual", func(t *testing.T) {
		m := checkManual(t, api, os.DirFS(*manualRoot))
		for _, problem := range m.problems {
			t.Error(problem)
		}
		for what, least := range map[string]int{"block": 20, "name": 200, "path": 5, "verb": 100, "flag": 200} {
			require.Greater(t, m.seen[what], least, what)
		}
	})
	t.Run("mistakes", func(t *testing.T) {
		for page, want := range map[string]string{
			"`Store.Put`, `q.Run`, `rocketstore.Options.Retention.MaxAge`, `storectl group reset DIR --json`, `cat --limit 3`": "",

			"`rocketstore.Opne`":                     "rocketstore.Opne",
			"`Store.Putt(ctx, m)`":                   "Store.Putt",
			"`Stor.Put`":                             "Stor.Put",
			"`store.Run`":                            "store.Run",
			"`Options.Retention.MaxAeg`":             "Options.Retention.MaxAeg",
			"`NoGatherings`":                         "NoGatherings",
			"`assembly.Store`":                       "assembly.Store",
			"`" + module + "/nothing`":               "/nothing is not a public package",
			"`" + module + "/internal/client`":       "/internal/client is not a public package",
			"`storectl chek DIR`":                    `no verb "chek"`,
			"`storectl group rest DIR`":              `no verb "group rest"`,
			"`check --peers A`":                      "check has no flag --peers",
			"`--limitt`":                             "no verb has the flag --limitt",
			"```sh\nstorectl cat D \\\n  -Z\n```":    "cat has no flag -Z",
			"```go\nstore.Put(m)\n```":               "not enough arguments",
			"```go\nfunc f() {}\n```":                "no example has this code",
			"```go\npackage main\nvar _ = x\n```":    "undefined: x",
			"```go\nfor {\n```":                      "expected",
			"```go\n_ = producer.Options{A: 1}\n```": "unknown field A",
		} {
			problems := checkManual(t, api, fstest.MapFS{"docs/page.md": {Data: []byte("# Title\n" + page + "\n")}}).problems
			if want == "" {
				require.Empty(t, problems)
				continue
			}
			require.NotEmpty(t, problems, page)
			require.Regexp(t, `^docs/page.md:\d+`, problems[0])
			require.Contains(t, problems[0], want)
		}
	})
}

// manualCheck collects what is wrong with one manual.
type manualCheck struct {
	api      *api
	verbs    map[string]*cobra.Command
	examples string         // the source of all examples
	seen     map[string]int // how many things of each kind were checked
	problems []string
}

// excerpt is a code block or a span in backquotes.
type excerpt struct {
	place    string // page:line
	language string // of a block
	text     string
}

var (
	blockOrSpan = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|`([^`]+)`")
	importPath  = regexp.MustCompile(regexp.QuoteMeta(module) + `(/[\w/]+)?([.@]\w)?`)
)

// exempt lists the pages that name what users do not have: what a release has removed, and the internal packages.
var exempt = []string{"docs/operate/upgrading.md", "docs/reference/design.md"}

// otherFlags matches the flags of other programs that a span shows alone: those of fio and mqbroker.
var otherFlags = regexp.MustCompile(`^--(rw=|ioengine=|enable-proxy)`)

func checkManual(t *testing.T, api *api, files fs.FS) *manualCheck {
	t.Helper()
	m := &manualCheck{api: api, verbs: allVerbs(), seen: map[string]int{}}
	for name, verb := range m.verbs {
		if !strings.Contains(name, " ") {
			flags.AddTiered(cli.New(io.Discard, io.Discard), verb)
		}
	}
	m.checkExamples(t, files)
	for _, pattern := range []string{"README.md", "examples/*.md", "docs/*.md", "docs/*/*.md"} {
		for _, page := range glob(t, files, pattern) {
			if !slices.Contains(exempt, page) {
				m.checkPage(page, readFrom(t, files, page))
			}
		}
	}
	return m
}

func glob(t *testing.T, files fs.FS, pattern string) []string {
	t.Helper()
	names, err := fs.Glob(files, pattern)
	require.NoError(t, err)
	return names
}

func readFrom(t *testing.T, files fs.FS, name string) string {
	t.Helper()
	text, err := fs.ReadFile(files, name)
	require.NoError(t, err)
	return string(text)
}

func (m *manualCheck) report(e excerpt, format string, args ...any) {
	m.problems = append(m.problems, e.place+": "+fmt.Sprintf(format, args...))
}

func (m *manualCheck) checkPage(page, text string) {
	var code []excerpt
	for _, at := range blockOrSpan.FindAllStringSubmatchIndex(text, -1) {
		line := 1 + strings.Count(text[:at[0]], "\n")
		var e excerpt
		if isSpan := at[6] >= 0; isSpan {
			e = excerpt{place: fmt.Sprint(page, ":", line), text: strings.Join(strings.Fields(text[at[6]:at[7]]), " ")}
			m.checkNames(e, path.Base(path.Dir(page)) == "reference")
			m.checkSpan(e)
		} else {
			e = excerpt{fmt.Sprint(page, ":", line+1), text[at[2]:at[3]], text[at[4]:at[5]]}
		}
		m.checkPaths(e)
		if e.language == "go" {
			code = append(code, e)
		} else {
			m.checkCommands(e)
		}
	}
	m.checkBlocks(code)
}

func (m *manualCheck) checkPaths(e excerpt) {
	for _, found := range importPath.FindAllStringSubmatch(e.text, -1) {
		m.seen["path"]++
		if !slices.Contains(m.api.paths, module+found[1]) {
			m.report(e, "%s is not a public package", module+found[1])
		}
	}
}

var (
	// commandLine matches a call of storectl up to the end of its arguments.
	commandLine = regexp.MustCompile(`(?m)(?:^|[\s"(/])storectl +((?:'[^'\n]*'|"[^"\n]*"|\\\n|[^|;&#"'` + "`" + `)\n])+)`)
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s\\])+`)
	flagWord    = regexp.MustCompile(`^\[?(--[a-z][\w-]*|-[a-zA-Z]\b)`)
	verbWord    = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// checkCommands checks each call of storectl.
func (m *manualCheck) checkCommands(e excerpt) {
	for _, found := range commandLine.FindAllStringSubmatch(e.text, -1) {
		m.checkCommand(e, shellWord.FindAllString(found[1], -1))
	}
}

// checkSpan checks a span that begins with a flag, or with a verb that has flags.
func (m *manualCheck) checkSpan(e excerpt) {
	words := shellWord.FindAllString(e.text, -1)
	switch {
	case !strings.Contains(" "+e.text, " --"), otherFlags.MatchString(e.text):
	case m.verbs[words[0]] != nil:
		m.checkCommand(e, words)
	case strings.HasPrefix(e.text, "--"):
		m.checkFlags(e, "", words)
	}
}

// checkCommand checks the arguments of storectl. Words in capitals stand for any verb.
func (m *manualCheck) checkCommand(e excerpt, words []string) {
	if len(words) > 0 && words[0] == "help" {
		words = words[1:]
	}
	name := ""
	for len(words) > 0 && verbWord.MatchString(words[0]) {
		longer := strings.TrimSpace(name + " " + words[0])
		if m.verbs[longer] == nil {
			needsVerb := name == "" || m.verbs[name].HasSubCommands() && !strings.Contains(m.verbs[name].Use, "DIR")
			if needsVerb && longer != "completion" { // cobra adds it
				m.report(e, "storectl has no verb %q", longer)
				return
			}
			break
		}
		m.seen["verb"]++
		name, words = longer, words[1:]
	}
	m.checkFlags(e, name, words)
}

// checkFlags looks for each flag in a verb and in those below it. The name "" stands for all verbs.
func (m *manualCheck) checkFlags(e excerpt, name string, words []string) {
	for _, word := range words {
		found := flagWord.FindStringSubmatch(word)
		if found == nil {
			continue
		}
		m.seen["flag"]++
		switch {
		case m.hasFlag(name, found[1]):
		case name == "":
			m.report(e, "no verb has the flag %s", found[1])
		default:
			m.report(e, "%s has no flag %s", name, found[1])
		}
	}
}

func (m *manualCheck) hasFlag(name, word string) bool {
	if slices.Contains([]string{"--json", "--help", "-h", "--version"}, word) { // those of the root
		return true
	}
	for other, verb := range m.verbs {
		if name != "" && !strings.HasPrefix(other+" ", name+" ") {
			continue
		}
		verb.InheritedFlags() // merges them into Flags
		long, isLong := strings.CutPrefix(word, "--")
		if isLong && verb.Flags().Lookup(long) != nil || !isLong && verb.Flags().ShorthandLookup(word[1:]) != nil {
			return true
		}
	}
	return false
}
