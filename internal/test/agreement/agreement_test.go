package agreement_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/agreement"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

var update = flag.Bool("update", false, "write the facts of the first way into the cases")

// The quick run gives each case one dialect, and the ways take turns. A costly way has fewer turns.
func TestAllWaysAgree(t *testing.T) {
	files, err := filepath.Glob("testdata/*.case")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	dialects := []string{"4.9", "5.3", "3.1"}
	eachCase, allWays := longtest.Size(1, len(dialects)), longtest.Size(false, true)
	for i, file := range files {
		for turn := range eachCase {
			dialect := dialects[(i+turn)%len(dialects)]
			t.Run(strings.TrimSuffix(filepath.Base(file), ".case")+"/"+dialect, func(t *testing.T) {
				if !*update {
					t.Parallel()
				}
				play(t, file, dialect, func(way, cost int) bool { return allWays || *update || (i+way)%max(2*cost, 3) == 0 })
			})
		}
	}
}

// An import goes by the names of messages, so it alone does not repeat the deliveries of this case.
func TestWaysAgreeAboutDeliveriesThatArePendingAgain(t *testing.T) {
	for _, dialect := range longtest.Size([]string{"5.3"}, []string{"3.1", "4.9", "5.3"}) {
		t.Run(dialect, func(t *testing.T) {
			play(t, "testdata/repeats/compacted-deliveries-cut.case", dialect, func(way, cost int) bool {
				return longtest.Size(cost == 0, true) && !strings.HasPrefix(agreement.Ways()[way].Name, "export")
			})
		})
	}
}

// The protocol of a live copy carries only the commit log, which lacks the skipped message.
func TestCutsKeepTheCopyOfAnEarlierSkippedMessage(t *testing.T) {
	for _, name := range []string{"first", "last", "middle"} {
		t.Run(name, func(t *testing.T) {
			play(t, "testdata/orphans/"+name+".case", "5.3", func(way, cost int) bool {
				name := agreement.Ways()[way].Name
				return longtest.Size(cost == 0, true) && !strings.HasPrefix(name, "follow") && name != "cut-back"
			})
		})
	}
}

func play(t *testing.T, file, dialect string, chosen func(way, cost int) bool) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	c, err := agreement.ParseCase(string(text))
	require.NoError(t, err)
	subject, err := c.Play(t, dialect)
	require.NoError(t, err)
	renewed := map[agreement.Kind]bool{agreement.Ask: true}
	for i, way := range agreement.Ways() {
		if !way.Fits(subject) || !chosen(i, way.Cost) {
			continue
		}
		t.Run(way.String(), func(t *testing.T) {
			got, err := way.Run(t, subject)
			require.NoError(t, err)
			want := c.Want(way.Kind)
			if strings.HasPrefix(way.Name, "export") {
				dropSingles(t, subject, got)
			}
			if way.Kind == agreement.Copy && way.Name == "convert" && strings.Contains(file, "by-key-kept") {
				require.Equal(t, "2", got["jobs"], "the redriven letter is parked now, where it counts as unread behind its key")
				got["jobs"] = want["jobs"]
			}
			if *update && !renewed[way.Kind] {
				clear(want)
				maps.Copy(want, got)
				require.NoError(t, os.WriteFile(file, []byte(c.String()), 0o644))
			}
			renewed[way.Kind] = true
			if wrong := way.Differences(want, got); wrong != "" {
				t.Error(wrong)
			}
		})
	}
}

// dropSingles takes the jobs that were kept alone out of the messages of an import. There they are in the log, where every consumer
// can read them; docs/tools/move.md states that limit.
func dropSingles(t *testing.T, s *agreement.Subject, got agreement.Facts) {
	file := s.Files[layout.KeptList]
	if file == nil {
		return
	}
	list, err := kept.DecodeList(file.Data)
	require.NoError(t, err)
	for name, q := range list.Queues {
		question := "messages " + name.String()
		rest := slices.DeleteFunc(strings.Fields(got[question]), func(m string) bool {
			var at int64
			_, err := fmt.Sscanf(m, "%d:", &at)
			return err == nil && at < q.First && q.Has(at)
		})
		got[question] = strings.Join(rest, " ")
		if len(rest) == 0 {
			delete(got, question)
		}
	}
}

func FuzzParseCase(f *testing.F) {
	f.Add("put Orders a\ncut-here\n---- outcome\nend Orders/0: 1\n---- after the cut\nsays: Orders\n")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := agreement.ParseCase(text)
		if err != nil || strings.Count(c.String(), "----") > 2 {
			return
		}
		again, err := agreement.ParseCase(c.String())
		require.NoError(t, err)
		require.Equal(t, c.Outcome, again.Outcome)
	})
}
