package agreement_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/agreement"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Each record of each case is damaged in turn. The quick run takes every other case, with one dialect.
func TestWaysToSkipDamageAgree(t *testing.T) {
	files, err := filepath.Glob("testdata/damage/*.case")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	dialects := []string{"4.9", "5.3", "3.1"}
	if !*update {
		files = longtest.Size(longtest.EveryNth(2, files), files)
	}
	for i, file := range files {
		for turn := range longtest.Size(1, len(dialects)) {
			dialect := dialects[(i+turn)%len(dialects)]
			t.Run(strings.TrimSuffix(filepath.Base(file), ".case")+"/"+dialect, func(t *testing.T) {
				if !*update {
					t.Parallel()
				}
				damageEachRecord(t, file, dialect)
			})
		}
	}
}

func damageEachRecord(t *testing.T, file, dialect string) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	c, err := agreement.ParseCase(string(text))
	require.NoError(t, err)
	subject, err := c.Play(t, dialect)
	require.NoError(t, err)
	undamaged, err := agreement.Undamaged(t, subject)
	require.NoError(t, err)
	victims, err := subject.Victims(t)
	require.NoError(t, err)
	require.NotEmpty(t, victims)

	got := agreement.Case{History: c.History, Outcome: withoutBytes(undamaged)}
	for _, victim := range victims {
		subject.Damaged = victim.PhysicalOffset
		facts := skipInAllWays(t, subject, victim.Name)
		requireCheckNamesTheLoss(t, subject, undamaged, facts, victim.Name)
		got.AfterDamage += fmt.Sprintf("without %s\n%s", victim.Name, changes(got.Outcome, withoutBytes(facts)))
	}
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got.String()), 0o644))
		return
	}
	require.Equal(t, c.String(), got.String())
}

// skipInAllWays compares each way with the first, and returns the facts of the first.
func skipInAllWays(t *testing.T, subject *agreement.Subject, victim string) (first agreement.Facts) {
	for _, way := range agreement.DamageWays() {
		got, err := way.Run(t, subject)
		require.NoError(t, err, "%v without %s", &way, victim)
		if first == nil {
			first = got
		}
		if wrong := way.Differences(first.AsWanted(), got); wrong != "" {
			t.Errorf("%v without %s:\n%s", &way, victim, wrong)
		}
	}
	return first
}

// requireCheckNamesTheLoss compares the destroyed messages of a check with those that consumers get before the damage, but not after it.
func requireCheckNamesTheLoss(t *testing.T, subject *agreement.Subject, before, after agreement.Facts, victim string) {
	var missed, destroyed []string
	for name, list := range before {
		queue, ok := strings.CutPrefix(name, "messages ")
		for m := range strings.FieldsSeq(list) {
			offset, _, _ := strings.Cut(m, ":")
			if ok && !slices.Contains(strings.Fields(after[name]), m) {
				missed = append(missed, queue+" "+offset)
			}
		}
	}
	loss, err := subject.Loss(t)
	require.NoError(t, err)
	for _, topic := range loss.Topics {
		for _, r := range topic.Ranges {
			queue := names.Queue{Topic: topic.Topic, ID: r.QueueID}
			for offset := r.From; offset <= r.To && slices.Contains(subject.Queues, queue); offset++ {
				destroyed = append(destroyed, fmt.Sprint(queue, " ", offset))
			}
		}
	}
	require.ElementsMatch(t, missed, destroyed, "without %s", victim)
}

// withoutBytes returns the facts that are the same in all dialects.
func withoutBytes(facts agreement.Facts) agreement.Facts {
	facts = maps.Clone(facts)
	maps.DeleteFunc(facts, func(name, _ string) bool { return strings.HasPrefix(name, "bytes ") })
	return facts
}

// changes returns an indented line for each fact that has changed.
func changes(before, after agreement.Facts) string {
	changed := agreement.Facts{}
	for name := range before {
		if after[name] == "" {
			changed["  "+name] = "none"
		}
	}
	for name, value := range after {
		if value != before[name] {
			changed["  "+name] = value
		}
	}
	return changed.String()
}
