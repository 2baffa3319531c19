package main

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/test/gapped"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
)

// output runs a command that must end with the given status, and returns what it printed.
func output(t *testing.T, status int, args ...string) string {
	t.Helper()
	got, out, errOut := call(t, args...)
	require.Equal(t, status, got, "%s%s", out, errOut)
	return out
}

func TestRebuildFillsTheGapsOfTheLastFormat(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, name := range []string{"skip", "import"} {
		t.Run(name, func(t *testing.T) {
			s := gapped.Whole(t).Damage()
			s.Dir = golden.Unpack(t, "gaps-43fdf86/"+name)
			require.Less(t, len(s.Model().Pull("Middle", "")), len(s.Of("Middle")))
			text := output(t, cli.StatusFindings, "check", s.Dir)
			require.Contains(t, text, "unit 5 of Middle/0 is a filler, and so RocketMQ passes over the messages that follow")
			require.Contains(t, text, `"storectl repair `)

			made := filepath.Join(golden.TempDir(t), "new")
			output(t, 0, "rebuild", s.Dir, "--to", made)
			require.NotContains(t, output(t, 0, "swap", s.Dir, "--from", made), "\nlost ")
			output(t, map[string]int{"skip": cli.StatusFindings}[name], "recover", s.Dir) // the damage hides deliveries of delayed messages
			output(t, 0, "check", s.Dir)
			m := s.Model()
			require.True(t, m.Dispatches())
			for _, topic := range s.Topics() {
				require.Equal(t, gapped.Bodies(s.Of(topic)), slices.Compact(m.Pull(topic, "")), topic)
			}
			output(t, 0, "recover", s.Dir)
			output(t, 0, "check", s.Dir)
		})
	}
}

func TestRepairsEndWithTheLostMessages(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	t.Parallel()
	damaged := func() *gapped.Store { return gapped.Whole(t).Damage() }
	withGaps := func() *gapped.Store { return damaged().Skip().Recover(recovery.Skip) }
	for _, tt := range []struct {
		args []string // with DIR after the first
		make func() *gapped.Store
		// whole is true if the store has all its units, false if it has gaps from an earlier repair, which are not lost again.
		whole bool
	}{
		{[]string{"repair", "skip"}, damaged, true},
		{[]string{"repair", "skip", "--dry-run"}, damaged, true},
		{[]string{"repair", "cut"}, damaged, true},
		{[]string{"recover", "--on-damage", "skip"}, func() *gapped.Store { return damaged().Kill() }, true},
		{[]string{"recover", "--on-damage", "cut-and-keep"}, func() *gapped.Store { return gapped.Whole(t).Zero(3000, 4096).Kill() }, true},
		{[]string{"repair", "skip"}, func() *gapped.Store { return withGaps().Zero(3000, 4096) }, false},
		{[]string{"repair", "cut"}, func() *gapped.Store { return withGaps().Zero(3000, 4096) }, false},
		{[]string{"repair", "drop"}, func() *gapped.Store { return withGaps().Lose(2 * gapped.SegmentSize) }, false},
		{[]string{"recover", "--on-damage", "skip"}, func() *gapped.Store { return withGaps().Zero(3000, 4096).Kill() }, false},
		{[]string{"recover", "--on-damage", "cut-and-keep"}, func() *gapped.Store { return withGaps().Zero(3000, 4096).Kill() }, false},
	} {
		t.Run(strings.Join(tt.args, " "), func(t *testing.T) {
			s, had := tt.make(), gapped.Whole(t)
			if !tt.whole {
				had = damaged()
			}
			command := func(dir string) []string { return slices.Insert(slices.Clone(tt.args), 1, dir) }
			text := output(t, cli.StatusFindings, command(golden.Copy(t, s.Dir))...)
			var out struct{ Lost []verdict.Range }
			require.NoError(t, json.Unmarshal([]byte(output(t, cli.StatusFindings, append(command(s.Dir), "--json")...)), &out))

			if slices.Contains(tt.args, "--dry-run") {
				s.Skip()
			}
			require.ElementsMatch(t, missingMessages(t, had, s), listedMessages(out.Lost))
			lines := strings.Split(strings.TrimSpace(text), "\n")
			require.Regexp(t, `^(lost|would lose) +(at least )?\d+ messages`, lines[len(lines)-1])
			lines = lines[:len(lines)-1]
			for i, line := range lines[len(lines)-len(out.Lost):] {
				l := out.Lost[i]
				offsets := "queue offsets " + itoa(l.From) + " to " + itoa(l.To)
				if l.From == l.To {
					offsets = "queue offset " + itoa(l.From)
				}
				after := ","
				if tt.args[1] == "cut" { // it names no next message
					after = "$"
				}
				require.Regexp(t, "^(lost|would lose) +"+l.Topic+"/0: "+offsets+after, line)
			}
		})
	}
}

func TestSwapListsTheMessagesThatTheRebuildLeftOut(t *testing.T) {
	t.Parallel()
	s, made := gapped.Whole(t).Damage(), filepath.Join(golden.TempDir(t), "new")
	output(t, cli.StatusFindings, "rebuild", s.Dir, "--to", made, "queues")
	var out struct{ Lost []verdict.Range }
	require.NoError(t, json.Unmarshal([]byte(output(t, 0, "swap", s.Dir, "--from", made, "--json")), &out))
	require.ElementsMatch(t, missingMessages(t, gapped.Whole(t), s), listedMessages(out.Lost))
}

// missingMessages returns the messages of one store that have no unit in another, as topic and queue offset.
func missingMessages(t *testing.T, had, has *gapped.Store) (missing []string) {
	units, _, _ := rows[look.FillerRow](t, "queues", has.Dir)
	left := make(map[string]bool)
	for _, u := range units {
		left[u.Topic+" "+itoa(u.Index)] = !u.Filler
	}
	for _, m := range had.Messages {
		if name := m.Topic + " " + itoa(m.Offset); !left[name] {
			missing = append(missing, name)
		}
	}
	require.NotEmpty(t, missing)
	return missing
}

func listedMessages(lost []verdict.Range) (listed []string) {
	for _, l := range lost {
		for at := l.From; at <= l.To; at++ {
			listed = append(listed, l.Topic+" "+itoa(at))
		}
	}
	return listed
}

func TestReadingVerbsTakeNoFillerForAMessage(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	s := gapped.Whole(t).Damage().Skip().Recover(recovery.Skip)
	for _, verb := range []string{"cat", "export"} {
		require.Equal(t, len(s.Of("Middle")), strings.Count(output(t, 0, verb, s.Dir, "--topic", "Middle", "--json"), "\n"), verb)
	}
	require.Equal(t, 1, strings.Count(output(t, 0, "queues", s.Dir, "--topic", "Middle"), "filler"))
	require.Contains(t, output(t, cli.StatusFindings, "why", s.Dir, "Middle", "0", "5"), "lost to damage")
	require.Contains(t, output(t, 0, "explain", s.Dir, "consumequeue/Middle/0/00000000000000000000", "100"), "a filler")
	other := *s
	other.Dir = golden.Copy(t, s.Dir)
	output(t, 0, "diff", s.Dir, other.PlainFillers().Dir)
}

func TestOurBrokerServesEachMessageAroundGapsOnce(t *testing.T) {
	t.Parallel()
	s := gapped.Whole(t).Damage().Skip()
	mq := rocketstoretest.StartWith(t, &rocketstoretest.Options{Topics: []string{"Many"}, Broker: broker.Options{Dir: s.Dir}})
	want := gapped.Bodies(s.Of("Many"))
	status, out, errOut := consumeVerb(t, "-n", mq.NameServerAddr(), "-t", "Many", "--from", "first", "--count", itoa(int64(len(want))))
	require.Zero(t, status, errOut)
	require.ElementsMatch(t, want, regexp.MustCompile(`Many-\d+`).FindAllString(out, -1))
}

func TestImportCountsTheOffsetsWithoutAMessage(t *testing.T) {
	t.Parallel()
	_, status, errOut := importSmall(t, slices.Delete(exportedLines(t, source(t, 12)), 5, 6))
	require.Zero(t, status)
	require.Contains(t, errOut, "queue offsets without a message: 1 (for each, RocketMQ may deliver the next message once more")
}
