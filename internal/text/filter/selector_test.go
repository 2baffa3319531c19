package filter_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/message"
)

// readTable returns decisions of RocketMQ 5.3.3. A case is an expression and one digit for each message, or none for a refusal.
func readTable(tb testing.TB, file string) (messages []message.Properties, cases [][2]string) {
	tb.Helper()
	var table struct {
		Messages []map[string]string
		Cases    [][2]string
	}
	b, err := os.ReadFile(file)
	require.NoError(tb, err)
	require.NoError(tb, json.Unmarshal(b, &table))
	for _, m := range table.Messages {
		var p message.Properties
		for name, value := range m {
			p, err = p.Set(name, value)
			require.NoError(tb, err)
		}
		messages = append(messages, p)
	}
	return messages, table.Cases
}

func TestDecidesAsRocketMQWithoutAllocating(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.json")
	require.NotEmpty(t, files)
	for _, file := range files {
		messages, cases := readTable(t, file)
		for _, c := range cases {
			s, err := filter.ParseSelector(c[0])
			if c[1] == "" {
				require.Error(t, err, c[0])
				continue
			}
			require.NoError(t, err)
			for i, p := range messages {
				require.Equal(t, c[1][i] == '1', s.Matches(p), "%s on %q", c[0], p)
			}
			require.Zero(t, testing.AllocsPerRun(5, func() {
				for _, p := range messages {
					s.Matches(p)
				}
			}), c[0])
		}
	}
}

func TestErrorsSayWhereAndWhat(t *testing.T) {
	for expression, want := range map[string]string{
		"":                    "position 1: expected a name, a number or a string, found the end",
		"a = '杭州' AND b != 1": "position 16: unexpected character '!'; write <>",
		`a = "x"`:             "single quotes",
		"a = 'x":              "position 5: the string has no closing quote",
		"a IN (1)":            `expected a string in single quotes, found "1"`,
		"a || b":              "TAGS IN",
		"NOT a > 1":           "put parentheses after NOT",
		"a > 0.0":             "write 0",
		"a = NULL":            "IS NULL",
		"(a LIKE 'x')":        `expected ")", found "LIKE"`,
	} {
		_, err := filter.ParseSelector(expression)
		require.ErrorContains(t, err, want)
	}
}

func TestWarnsOfAnIgnoredRest(t *testing.T) {
	for expression, want := range map[string]string{
		"b LIKE 'a%'": `after "b", and "LIKE 'a%'" is ignored`, "a + 1 = 4": `"+ 1 = 4"`, "a = 03": `"3"`, "a = 3)": `")"`,
		"a = 3 ": "", "a = 3 /* note */": "", "a = 3 -- note": "",
	} {
		s, err := filter.ParseSelector(expression)
		require.NoError(t, err)
		require.Contains(t, s.Warning(), want)
		require.Equal(t, want == "", s.Warning() == "", expression)
	}
}

func TestLimits(t *testing.T) {
	nested := func(before, after string, n int) string {
		return strings.Repeat(before, n) + "a = 1" + strings.Repeat(after, n)
	}
	for _, good := range []string{
		nested("(", ")", filter.MaxDepth), nested("a = 2 OR ", "", 3000), nested(" ", "", filter.MaxSelectorLength-5),
		nested("-(", ") BETWEEN 1 AND 2", 100) + " OR TRUE", // would never end if BETWEEN evaluated its operand twice
	} {
		s, err := filter.ParseSelector(good)
		require.NoError(t, err)
		require.True(t, s.Matches("a\x011"))
	}
	for _, level := range [][2]string{{"(", ")"}, {"NOT ", ""}, {"+", ""}, {"-", ""}, {"", " = a"}, {"", " IS NULL"}} {
		_, err := filter.ParseSelector(nested(level[0], level[1], filter.MaxDepth+1))
		require.ErrorContains(t, err, "at most 256 levels")
		require.Less(t, len(err.Error()), 300)
	}
	_, err := filter.ParseSelector(nested(" ", "", filter.MaxSelectorLength))
	require.ErrorContains(t, err, "at most 32768")
}

func FuzzParse(f *testing.F) {
	f.Add("a > 1.5 AND NOT (b IN ('x', 'it''s') OR a NOT BETWEEN -1 AND 3L) /* c */", "a\x010x1p3\x02b\x01y")
	f.Add("b CONTAINS 'a' -- c\n OR a IS NOT NULL LIKE", "a\x01٣")
	f.Add("NOT a = 1 AND vip OR -a <> TRUE", "a\x011.5\x02vip\x01true")
	f.Fuzz(func(t *testing.T, expression, properties string) {
		p := message.Properties(properties)
		for _, parse := range []func(string) (*filter.Selector, error){filter.ParseSelector, filter.ParseStandard} {
			s, err := parse(expression)
			if err != nil || !s.Matches(p) || s.Warning() != "" {
				continue
			}
			if opposite, err := parse("NOT (" + expression + ")"); err == nil {
				require.False(t, opposite.Matches(p))
			}
		}
	})
}

func BenchmarkMatches(b *testing.B) {
	s, err := filter.ParseSelector("TAGS IN ('paid', 'sent') AND region = 'eu' AND price > 29.5")
	require.NoError(b, err)
	p, err := message.NewProperties("UNIQ_KEY", strings.Repeat("7F", 16), "TAGS", "paid", "KEYS", "order-1", "region", "eu", "price", "31.25")
	require.NoError(b, err)
	b.ReportAllocs()
	for b.Loop() {
		s.Matches(p)
	}
}
