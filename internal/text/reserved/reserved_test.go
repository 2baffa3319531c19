package reserved_test

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

func hasRow(name string) bool {
	return slices.ContainsFunc(reserved.Table, func(r reserved.Row) bool {
		return slices.Contains(r.Names, name) || slices.Contains(r.Names, name+"*")
	})
}

func read(t *testing.T, name string) string {
	b, err := os.ReadFile(filepath.Join("../../..", name))
	require.NoError(t, err)
	return string(b)
}

// It searches the source for the constants that name properties, and for names that are looked up without a constant.
func TestEveryPropertyHasARow(t *testing.T) {
	uses := regexp.MustCompile(`(?:roperty[A-Z]\w* += |\.Property\(|roperties\.(?:Get|Set|Delete)\(|Lookup\([\w.]+, )"([A-Z_1][\w#]+)"`)
	found := map[string]bool{}
	require.NoError(t, fs.WalkDir(os.DirFS("../../.."), ".", func(name string, d fs.DirEntry, err error) error {
		if slices.Contains([]string{".git", "testdata", "interop", "examples"}, name) && d.IsDir() {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		for line := range strings.Lines(read(t, name)) {
			if strings.Contains(line, "ropert") {
				for _, use := range uses.FindAllStringSubmatch(line, -1) {
					found[use[1]] = true
					require.True(t, hasRow(use[1]), "%s uses the property %s: add it to the table", name, use[1])
				}
			}
		}
		return nil
	}))
	for _, name := range regexp.MustCompile(`= "(\w+)"`).FindAllStringSubmatch(read(t, "internal/text/property/property.go"), -1) {
		found[name[1]] = true
		require.True(t, hasRow(name[1]), "add the property %s to the table", name[1])
	}
	require.Subset(t, slices.Collect(maps.Keys(found)), message.SystemProperties())
	for _, name := range regexp.MustCompile(`"([A-Z_1][A-Z_]+[A-Z])",`).FindAllStringSubmatch(read(t, "message/header.go"), -1) {
		require.True(t, hasRow(name[1]), name[1])
	}
}

func TestEverySystemTopicAndGroupHasARow(t *testing.T) {
	prefixes := map[string]string{"SystemPrefix": names.SystemPrefix, "GroupPrefix": names.GroupPrefix}
	all := regexp.MustCompile(`\w += (?:(\w+) \+ )?"(.+?)"`).FindAllStringSubmatch(read(t, "internal/text/names/system.go"), -1)
	require.Greater(t, len(all), 25)
	for _, c := range all {
		name := prefixes[c[1]] + c[2]
		require.True(t, hasRow(name), name)
		require.Equal(t, !names.Added(name), reserved.Program.May(reserved.Topic, name), name)
		require.Equal(t, !names.BrokerOnly(name) && !names.OfTimers(name), reserved.Client.May(reserved.Topic, name), name)
	}
}

func TestEveryFlagHasARow(t *testing.T) {
	all := regexp.MustCompile(`Flag\w+ +SysFlag = (\w+)`).FindAllStringSubmatch(read(t, "message/sysflag.go"), -1)
	require.Greater(t, len(all), 10)
	for _, c := range all {
		f, err := strconv.ParseInt(c[1], 0, 32)
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(reserved.Table, func(r reserved.Row) bool { return slices.Contains(r.Flags, message.SysFlag(f)) }), c[0])
	}
}

func TestTheManualListsWhatClientsMayNotSet(t *testing.T) {
	manual := read(t, "docs/operate/access.md")
	for _, row := range reserved.Table {
		for _, name := range row.Names {
			require.True(t, row.Setter == reserved.Client || strings.Contains(manual, "`"+name+"`"), name)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("\x02REAL_TOPIC\x01a\x02REAL_TOPICS\x01b\x02POP_CK\x02REAL_TOPIC\x01c")
	f.Add("INNER_MULTI_QUEUE_OFFSET\x019\x02INNER_MULTI_DISPATCH\x01T,%LMQ%a,,U\x02INNER_MULTI_QUEUE_OFFSET\x011,2,3,4,5")
	f.Fuzz(func(t *testing.T, text string) {
		p := message.Properties(text)
		want := p.Map()
		maps.DeleteFunc(want, func(name, _ string) bool { return !reserved.Client.May(reserved.Property, name) })
		require.Equal(t, want, reserved.Client.Keep(p).Map())
	})
}

func allowsAUsualSend() bool {
	const p = "TAGS\x01paid\x02KEYS\x01order-4711\x02UNIQ_KEY\x017F00000100002A9F0000000000000001\x02WAIT\x01true\x02"
	return reserved.Client.Keep(p) == p && reserved.Client.May(reserved.Topic, "Orders") && reserved.Client.Forbidden(0) == 0
}

func TestRulesAllocateNothing(t *testing.T) {
	require.True(t, allowsAUsualSend())
	require.Zero(t, testing.AllocsPerRun(10, func() { allowsAUsualSend() }))
}

func BenchmarkRules(b *testing.B) {
	for b.Loop() {
		allowsAUsualSend()
	}
}
