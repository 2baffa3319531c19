package gapped_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/gapped"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// harmful returns the texts of the findings about harmful fillers, by topic.
func harmful(t *testing.T, s *gapped.Store) map[string]string {
	found := make(map[string]string)
	for f, err := range check.Run(t.Context(), s.Inspect(), check.Options{Max: -1}) {
		require.NoError(t, err)
		if f.Kind == finding.HarmfulFiller {
			found[strings.Split(f.File, "/")[1]] += f.Text
		}
	}
	return found
}

func TestCheckReportsPlainFillersWhereRocketMQMissesMessages(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	plain := func() *gapped.Store { return gapped.Whole(t).Damage().Skip().PlainFillers().WithoutLastFillers() }
	for name, s := range map[string]*gapped.Store{
		"whole log":          plain(),
		"after retention":    plain().Lose(0),
		"log that is longer": gapped.Whole(t).Damage().Import().PlainFillers(),
	} {
		found, m := harmful(t, s), s.Model()
		for _, topic := range s.Topics() {
			misses := len(m.Pull(topic, "")) < len(s.Of(topic))
			require.Equal(t, misses, found[topic] != "", "%s: %s: %s", name, topic, found[topic])
		}
		require.Empty(t, found[names.ScheduleTopic], "%s: delivery steps over a filler", name)
	}
	require.Contains(t, harmful(t, plain().Lose(0))["Late"], "takes the messages before that for expired")
	require.Contains(t, harmful(t, gapped.Whole(t).Damage().Skip().PlainFillers())[names.ScheduleTopic], "queues no new message")
}

// smallStore returns a store whose only queue has n messages of the smallest size.
func smallStore(t *testing.T, n int) *gapped.Store {
	s := gapped.Empty(t)
	o := gapped.Options()
	o.NoSeal = true // for the smallest records that a log can have
	store, err := rocketstore.Open(s.Dir, o)
	require.NoError(t, err)
	for range n {
		_, err := store.Put(t.Context(), &message.Message{Topic: "T"})
		require.NoError(t, err)
	}
	require.NoError(t, store.Close(t.Context()))
	return s
}

const smallest = commitlog.MinRecordSize + 1

func TestDamageTooShortForANamedRecordLeavesAHarmlessGap(t *testing.T) {
	for _, s := range []*gapped.Store{
		smallStore(t, 5).Zero(2*smallest, 1).Skip(),
		smallStore(t, 5).Zero(2*smallest, 1).Kill().Recover(recovery.Skip),
	} {
		require.Len(t, s.Model().Pull("T", ""), 5, "four messages, and one of them again")
		require.Empty(t, harmful(t, s))
	}
}

func TestGapOverSeveralQueueFilesIsFilledInAll(t *testing.T) {
	for _, s := range []*gapped.Store{
		smallStore(t, 1000).Zero(10*smallest, 900*smallest).Skip(),
		smallStore(t, 1000).Zero(10*smallest, 900*smallest).Kill().Recover(recovery.Skip).Kill().Recover(recovery.Refuse),
	} {
		require.Equal(t, make([]string, 1000), s.Model().Pull("T", ""))
		require.Empty(t, harmful(t, s))
	}
}

// RocketMQ deletes a queue file if its last unit points before the log.
func TestCheckReportsAPlainFillerAtTheEndOfAQueueFile(t *testing.T) {
	const perSegment = (gapped.SegmentSize - commitlog.BlankSize) / smallest
	s := smallStore(t, 1300).Zero(gapped.SegmentSize+(1199-perSegment)*smallest, 1).Skip()
	require.Empty(t, harmful(t, s))
	require.Contains(t, harmful(t, s.PlainFillers())["T"], "deletes that file")
}

func TestRecoveryThatStoppedAfterFillingTheLogIsCompleted(t *testing.T) {
	longtest.Only(t)
	s := gapped.Whole(t).Damage().Kill()
	queues := golden.Copy(t, filepath.Join(s.Dir, recovery.QueueDir))
	s.Recover(recovery.Skip)
	require.NoError(t, os.RemoveAll(filepath.Join(s.Dir, recovery.QueueDir)))
	require.NoError(t, os.CopyFS(filepath.Join(s.Dir, recovery.QueueDir), os.DirFS(queues)))
	checkModel(t, s.Kill().Recover(recovery.Skip))
	checkOurReaders(t, s)
}

func TestSegmentThatComesBackReplacesItsFillers(t *testing.T) {
	longtest.Only(t)
	s := gapped.Whole(t).Damage().Skip().Recover(recovery.Skip)
	name := filepath.Join(s.Dir, derive.CommitLogDir, mappedfile.SegmentName(gapped.SegmentSize))
	segment, err := os.ReadFile(name)
	require.NoError(t, err)
	all := slices.Clone(s.Messages)
	s.Lose(gapped.SegmentSize).Rebuild()
	require.NoError(t, os.WriteFile(name, segment, 0o600))
	s.Messages = all
	checkModel(t, s.Kill().Recover(recovery.Refuse))
	require.Empty(t, harmful(t, s))
}

func TestRebuildOfARangeMendsItsGaps(t *testing.T) {
	s := gapped.Whole(t).Damage().Skip().PlainFillers()
	s.RebuildPart(rebuild.RebuiltPart{From: 4000, To: gapped.SegmentSize, Topic: "Middle"})
	require.Equal(t, gapped.Bodies(s.Of("Middle")), slices.Compact(s.Model().Pull("Middle", "")))
}

func TestFillersAreNotListedAsLostAtEachOpening(t *testing.T) {
	store, err := rocketstore.Open(gapped.Whole(t).Damage().Skip().Dir, gapped.Options())
	require.NoError(t, err)
	require.Empty(t, store.Report().Lost)
	require.NoError(t, store.Close(t.Context()))
}
