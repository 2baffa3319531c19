package filter_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/message"
)

func TestAStandardFilterMeansWhatItSays(t *testing.T) {
	p, err := message.NewProperties("price", "30.5", "big", "9007199254740993", "word", "abc", "vip", "TRUE", "zero", "-0.0", "nan", "NaN", "days", "3d", "n", "3")
	require.NoError(t, err)
	check := func(want bool, expressions ...string) {
		for _, expression := range expressions {
			s, err := filter.ParseStandard(expression)
			require.NoError(t, err)
			require.Equal(t, want, s.Matches(p), expression)
			require.Zero(t, testing.AllocsPerRun(5, func() { s.Matches(p) }), expression)
		}
	}
	check(true,
		"price > 30", "30 < price", "price BETWEEN 30 AND 31", "price <> 30", "price > 0.0", "price > n", "-price < -30", "n = 3.0",
		"big > 30", "big > 9007199254740992", "big <> 9007199254740992", "zero = 0", "zero >= 0",
		"word > 2 OR n = 3", "word <> 3", "NOT n = 4", "NOT n > 4 AND n = 3", "NOT NOT n = 3", "NOT word IN ('x')",
		"vip", "vip AND n = 3", "NOT word", "vip <> FALSE", "word CONTAINS ''", "gone IS NULL", "n IS NOT NULL", "n = 3 -- note")
	check(false,
		"price = 30", "price <= 30", "word > 2", "NOT word > 2", "nan > 1", "days = 3", "zero < 0", "word = FALSE", "NOT vip", "NOT n = 3",
		"gone = lost", "'x' <> gone", "gone <> 'x'", "NOT gone CONTAINS 'x'", "NOT gone", "n IS NULL")
}

func TestAStandardFilterHasNoIgnoredRest(t *testing.T) {
	for expression, want := range map[string]string{
		"b LIKE 'a%'": `position 3: expected AND, OR or the end, found "LIKE 'a%'"`, "a + 1 = 4": "no arithmetic", "a = 03": `found "3"`,
		"a = 3)": `found ")"`, "a = 1 b = 2": "position 7", "a > 1,000": "position 6", strings.Repeat("NOT ", 300) + "a": "at most 256 levels",
	} {
		_, err := filter.ParseStandard(expression)
		require.ErrorContains(t, err, want)
	}
}

func TestCheckTagsRefusesWhatOnlyLooksLikeAListOrAPattern(t *testing.T) {
	for _, good := range []string{"", "*", "paid", "paid || sent", "order.paid||a:b", "two words", "north || 已付"} {
		require.NoError(t, filter.CheckTags(good))
	}
	for _, bad := range []string{" * ", "* || paid", "order*", "paid, sent", "paid | sent", "paid && sent", "paid OR sent", "!paid", "not paid", "a = 'b'"} {
		require.ErrorContains(t, filter.CheckTags(bad), "would be part of a tag", bad)
	}
	require.ErrorContains(t, filter.CheckTags(" || "), "no tag")
}
