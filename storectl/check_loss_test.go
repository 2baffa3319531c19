package main

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
)

// place names a message in its queue.
type place struct {
	topic  string
	queue  int32
	offset int64
}

// received is what a consumer gets at a place.
type received struct {
	physical int64
	body     uint32 // its CRC
	zeroed   bool   // its properties end with a zero, so it is not the message that was sent
}

// consume returns all that consumers get from a store.
func consume(t *testing.T, dir string) (all map[place]received) {
	t.Helper()
	s, err := rocketstore.Open(dir, &rocketstore.Options{ReadOnly: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	all = map[place]received{}
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			if err == nil {
				all[place{q.Topic, q.QueueID, r.QueueOffset}] = received{r.PhysicalOffset, crc32.ChecksumIEEE(r.Body), strings.HasSuffix(string(r.Properties), "\x00")}
			}
		}
	}
	return all
}

func statsOfCheck(t *testing.T, dir string) (stats check.Stats, status int) {
	t.Helper()
	status, out, errOut := call(t, "check", dir, "--json")
	var last struct{ Summary check.Stats }
	out = strings.TrimSpace(out)
	require.NoError(t, json.Unmarshal([]byte(out[strings.LastIndexByte(out, '\n')+1:]), &last), errOut)
	return last.Summary, status
}

func addPlaces(to map[place]bool, topic string, queue int32, from, last int64) {
	for offset := from; offset <= last; offset++ {
		to[place{topic, queue, offset}] = true
	}
}

func destroyedIn(l check.Loss) map[place]bool {
	all := map[place]bool{}
	for _, topic := range l.Topics {
		for _, r := range topic.Ranges {
			addPlaces(all, topic.Topic, r.QueueID, r.From, r.To)
		}
	}
	return all
}

// lostByTools returns the messages that a dry repair and plan name.
func lostByTools(t *testing.T, dir string) map[place]bool {
	all := map[place]bool{}
	if _, out, _ := call(t, "repair", dir, "skip", "--dry-run", "--json"); out != "" {
		var j repair.Journal
		require.NoError(t, json.Unmarshal([]byte(out), &j))
		for _, l := range j.Lost {
			addPlaces(all, l.Topic, l.QueueID, l.From, l.To)
		}
	}
	if _, out, _ := call(t, "plan", dir, "--on-damage", "skip", "--json"); out != "" {
		var p opening.Plan
		require.NoError(t, json.Unmarshal([]byte(out), &p))
		for _, l := range p.Ranges {
			addPlaces(all, l.Topic, l.QueueID, l.From, l.To)
		}
	}
	return all
}

// repairWithoutACopy follows the commands of check. It returns false if the store still needs work by hand, or a replica.
func repairWithoutACopy(t *testing.T, dir string) bool {
	for range 4 {
		problems := slices.DeleteFunc(adviceOfCheck(t, dir), func(p finding.Problem) bool { return commandsIn(t, p.Todo)[0][0] == "explain" })
		if len(problems) == 0 {
			break
		}
		for _, args := range commandsIn(t, problems[0].Todo) {
			status, _, _ := call(t, args...)
			t.Log(args, status)
		}
	}
	if status, out, _ := call(t, "recover", dir, "--on-damage", "skip"); status == cli.StatusTrouble || strings.HasPrefix(out, "refused") {
		return false
	}
	return len(slices.DeleteFunc(adviceOfCheck(t, dir), func(p finding.Problem) bool { return commandsIn(t, p.Todo)[0][0] == "explain" })) == 0
}

// requireLossIsWhatConsumersMiss repairs a damaged store. Before holds what consumers got from it while it was whole.
func requireLossIsWhatConsumersMiss(t *testing.T, dir string, before map[place]received) {
	stats, status := statsOfCheck(t, dir)
	destroyed := destroyedIn(stats.Loss)
	t.Logf("clean %t, destroyed %v, unknown %q", stats.Clean, destroyed, stats.Loss.Unknown)
	if status == cli.StatusFine {
		require.Empty(t, stats.Loss.Topics, "a healthy store")
		require.Empty(t, stats.Loss.Unknown, "a healthy store")
	}
	if named := lostByTools(t, dir); len(named) > 0 {
		require.Equal(t, destroyed, named, "check, and repair with plan")
	}
	if !repairWithoutACopy(t, dir) {
		require.NotEqual(t, cli.StatusFine, status)
		t.Log("by hand")
		return
	}
	after := consume(t, dir)
	missed := map[place]bool{}
	for p, r := range before {
		looksExpired := r.physical < stats.LogStart
		got, ok := after[p]
		isSame := ok && got.body == r.body
		if !isSame && !looksExpired {
			missed[p] = true
		}
	}
	if len(stats.Loss.Unknown) > 0 {
		maps.DeleteFunc(missed, func(p place, _ bool) bool { return !destroyed[p] })
	}
	require.Equal(t, missed, destroyed)
}

func TestTheLossOfCheckIsWhatConsumersMissAfterTheRepair(t *testing.T) {
	t.Parallel()
	for seed := range longtest.Size(4, *agreementSeeds) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			rnd := rand.New(rand.NewPCG(seed, 0))
			dir := filepath.Join(golden.TempDir(t), "store") // advice makes folders beside it
			require.NoError(t, os.Rename(someStore(t, rnd), dir))
			before := consume(t, dir)
			if damageStore(t, rnd, dir) {
				requireLossIsWhatConsumersMiss(t, dir, before)
			}
		})
	}
}

// zeroMiddle destroys GoldenNormal/0 9 to 18 and GoldenNormal/1 15 to 27 in the clean store of 5.3.
func zeroMiddle(h *planted.Harm) { h.Zero(planted.Log0, 1<<16, 1<<16) }

const store53 = "rocketmq-5.3.3/clean"

func setOffsets(h *planted.Harm, offsets string) {
	ofTransactions := strings.Join(regexp.MustCompile(`"[A-Z_]+@CID_RMQ_SYS_TRANS":{[^}]*}`).FindAllString(h.Read("config/consumerOffset.json"), -1), ",")
	h.Write("config/consumerOffset.json", `{"offsetTable":{"GoldenNormal@GoldenNormalGroup":`+offsets+`,`+ofTransactions+`}}`)
}

func TestCheckBeginsWithTheVerdictAndTheLoss(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		store  string
		harm   func(*planted.Harm)
		status int
		want   []string // the first lines, as regular expressions
	}{
		"healthy": {planted.Store49, func(*planted.Harm) {}, cli.StatusFine, []string{"healthy: every message is reachable", "store .*"}},
		"zeros in the log": {store53, func(h *planted.Harm) { zeroMiddle(h); setOffsets(h, "{0:12,1:99}") }, cli.StatusFindings, []string{
			"not healthy: 23 messages are destroyed", "destroyed +23 messages, .*",
			` +topic GoldenNormal: 23 \(queue 0: offsets 9 to 18; queue 1: offsets 15 to 27\)`, " +group GoldenNormalGroup had not read 7 of them in GoldenNormal",
			"to do: +1. keep this result.*", "to do: +2. .*repair .*", ".*for: .*", "error .*",
		}},
		"zeros in the log, and no queues": {store53, func(h *planted.Harm) { zeroMiddle(h); h.Remove("consumequeue") }, cli.StatusFindings, []string{
			"not healthy: at least 23 messages are destroyed", "destroyed +at least 23 .*", ".*9 to 18.*15 to 27.*", "unknown +no queue tells what .*",
			"not queued +395 messages .*",
		}},
		"a segment is gone": {planted.Store49, func(h *planted.Harm) { h.Remove(planted.Log1) }, cli.StatusFindings, []string{
			"not healthy: 201 messages are destroyed",
		}},
		"the last segment is gone": {planted.Store49, func(h *planted.Harm) { h.Remove(planted.Log2) }, cli.StatusFindings, []string{
			"not healthy: 85 messages are destroyed",
		}},
		"only the checkpoint shows a lost end": {planted.Store49, func(h *planted.Harm) {
			h.Remove(planted.Log2)
			h.Remove("consumequeue")
			h.Remove("index")
			h.Remove("config")
		}, cli.StatusFindings, []string{"not healthy: messages may be lost", "unknown +the log has lost its end.*"}},
		"a queue is gone after a kill": {"rocketmq-4.9.7/abort", func(h *planted.Harm) { h.Remove("consumequeue/GoldenNormal") }, cli.StatusFindings, []string{
			"not healthy: 194 messages are not reachable by queue, and none is destroyed", "not queued .*", " +topic GoldenNormal: 194",
			" +group GoldenNormalGroup had not read 24 of them in GoldenNormal", "to do: +1. .*repair.*",
		}},
		"the end of a queue is gone, and RocketMQ would not replay it": {"rocketmq-4.9.7/abort", func(h *planted.Harm) {
			h.Remove("consumequeue/GoldenNormal/1/00000000000000001000")
			h.Remove("consumequeue/GoldenNormal/1/00000000000000002000")
		}, cli.StatusFindings, []string{"not healthy: 64 messages are not reachable by queue, .*"}},
		"the index is gone": {planted.Store49, func(h *planted.Harm) { h.Remove("index") }, cli.StatusFindings, []string{
			`not healthy: \d+ messages are not reachable by key, and none is destroyed`, "not indexed .*", " +topic GoldenNormal: 170",
		}},
		"the last record of 3.1 is a rollback": {"rocketmq-3.1.4/clean", func(h *planted.Harm) { h.Zero(planted.Log1, 15955, 100) }, cli.StatusFindings, []string{
			"not healthy: no message is destroyed", "to do: +1. .*repair .*",
		}},
		"delayed messages": {planted.Store49, func(h *planted.Harm) { h.Zero(planted.Log2, 0, 12288) }, cli.StatusFindings, []string{
			"(?s:.*)topic SCHEDULE_TOPIC_XXXX: .*meant for other topics.*",
		}},
		"the offsets are gone": {planted.Store49, func(h *planted.Harm) {
			h.Remove("config/consumerOffset.json")
			h.Remove("config/consumerOffset.json.bak")
		}, cli.StatusFindings, []string{"not healthy: no message is destroyed", "to do: +1. copy the config folder.*"}},
		"deleted before they were read": {planted.Store49, func(h *planted.Harm) { h.Remove(planted.Log0); setOffsets(h, "{0:5,1:10}") }, cli.StatusFine, []string{
			"healthy: every message that is left is reachable, but some were deleted unread", "deleted +groups have missed 76 messages.*",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := plantedStore(t, c.store, c.harm)
			status, out, _ := call(t, "check", dir)
			require.Regexp(t, "^"+strings.Join(c.want, "\n")+"\n", out)
			require.Equal(t, c.status, status)
			require.Regexp(t, `\nverdict +(not )?healthy: .*\n$`, out)
			headline, _, _ := strings.Cut(out, "\n")
			_, worst, _ := strings.Cut(headline, ": ")
			require.Contains(t, mustWork(t, "report", dir, "-o", "-"), worst[1:]+".</p>")
		})
	}
}

func TestRepairAndPlanCountAsCheckDoes(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, store53, zeroMiddle)
	require.Contains(t, mustWork(t, "repair", dir, "skip", "--dry-run"), " 23 messages in all")
	planted.New(t, dir).Remove("consumequeue")
	require.Contains(t, mustWork(t, "repair", dir, "skip", "--dry-run"), " 23 messages in all")
	dir = plantedStore(t, "rocketmq-5.3.3/abort", func(h *planted.Harm) { h.Zero(planted.Log2, 119760, 100) }) // only in its properties
	require.Equal(t, 1, strings.Count(mustWork(t, "repair", dir, "skip", "--dry-run"), "queue offset"))
	dir = plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Remove(planted.Log2) })
	require.Contains(t, mustWork(t, "plan", dir, "--on-damage", "skip"), " 85 messages in all")
}

func TestCheckPrintsTheWorstFindingsFirst(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, store53, func(h *planted.Harm) { h.Write("stray", ""); h.Write("index/stray", ""); zeroMiddle(h) })
	var order []string
	for _, m := range regexp.MustCompile(`(?m)^(error|warning|info): `).FindAllStringSubmatch(mustWork(t, "check", dir, "--all"), -1) {
		order = append(order, m[1])
	}
	require.Equal(t, []string{"error", "warning", "info"}, slices.Compact(order))
}

func TestTrimmedMessagesAreNoLoss(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("T", 10, "")
	require.NoError(t, s.Trim(t.Context(), "T", 0, 2))
	s.stop()
	s.poke(s.at[1]+200, 1)
	s.poke(s.at[4]+200, 1)
	stats, _ := statsOfCheck(t, s.dir)
	require.Equal(t, map[place]bool{{"T", 0, 4}: true}, destroyedIn(stats.Loss))
}

func TestAGroupPastTheEndShowsWhatACrashHasTaken(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("T", 3, "")
	s.kill(0).Write("config/consumerOffset.json", `{"offsetTable":{"T@ahead":{0:5},"T@behind":{0:1}}}`)
	stats, _ := statsOfCheck(t, s.dir)
	require.Equal(t, []check.GroupLoss{{Group: "behind", Topic: "T", Destroyed: 2}}, stats.Loss.Groups)
}
