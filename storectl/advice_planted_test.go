package main

import (
	"fmt"
	"html"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
)

// awkward moves a store to a path that needs quoting, and that has the words of placeholders and options.
func awkward(t *testing.T, store string) string {
	t.Helper()
	dir := filepath.Join(golden.TempDir(t), `Bob's "NEW" DIR, SegmentSize; $x`)
	if runtime.GOOS == "windows" {
		dir = strings.ReplaceAll(dir, `"`, "") // no name may have one
	}
	require.NoError(t, os.Rename(store, dir))
	return dir
}

func inspected(t *testing.T, dir string) *read.Dir {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	return d
}

// faultsOf returns the errors and warnings that the library finds.
func faultsOf(t *testing.T, dir string) (faults []finding.Finding) {
	t.Helper()
	for f, err := range check.Run(t.Context(), inspected(t, dir), check.Options{}) {
		require.NoError(t, err)
		if f.Severity != finding.Info {
			faults = append(faults, f)
		}
	}
	return faults
}

// agreedAdvice returns the advice for a store. It must be the same from check, its JSON, the report and the findings.
func agreedAdvice(t *testing.T, dir string, faults []finding.Finding) (todo []string) {
	t.Helper()
	var own []string
	for _, f := range faults {
		_, text := f.Advice(remedy.Store{})
		own = append(own, remedy.Store{Dir: dir}.Fill(text))
	}
	for _, p := range problemsOfCheck(t, dir) {
		if !slices.Contains(todo, p.Todo) {
			todo = append(todo, p.Todo)
		}
		isShared := strings.HasPrefix(p.Todo, "follow the advice above") || strings.Contains(p.Todo, "storectl repair")
		if !isShared {
			require.True(t, slices.ContainsFunc(own, func(text string) bool { return strings.HasPrefix(p.Todo, text) }), p.Todo)
		}
	}
	for _, out := range []string{mustWork(t, "check", dir), html.UnescapeString(mustWork(t, "report", dir, "-o", "-"))} {
		var shown []string
		for _, m := range regexp.MustCompile(`to do: +(?:\d+\. )?([^<\n]*)`).FindAllStringSubmatch(out, -1) {
			if !strings.HasPrefix(m[1], "keep this result") {
				shown = append(shown, m[1])
			}
		}
		require.Equal(t, todo, shown)
	}
	return todo
}

// heal follows the advice from top to bottom until the store is healthy. It returns the store, which is another after convert.
// replica is a good copy, for the advice that needs one.
func heal(t *testing.T, dir, replica string) string {
	t.Helper()
	var done []string
	for round := 0; ; round++ {
		faults := faultsOf(t, dir)
		if len(faults) == 0 {
			require.Regexp(t, `verdict +healthy`, mustWork(t, "check", dir))
			return dir
		}
		require.Less(t, round, 2, "the advice does not help:\n%s\n%v", strings.Join(done, "\n"), faults[0])
		for _, todo := range agreedAdvice(t, dir, faults) {
			done = append(done, todo)
			for _, args := range commandsIn(t, todo) {
				mustWork(t, args...)
				if args[0] == "convert" {
					dir = args[3]
				}
			}
			for _, f := range faults {
				if _, own := f.Advice(remedy.Store{}); strings.HasPrefix(todo, remedy.Store{Dir: dir}.Fill(own)) {
					doByHand(planted.New(t, dir), planted.New(t, replica), f.File, todo)
				}
			}
		}
	}
}

// doByHand does the work that no command does.
func doByHand(h, replica *planted.Harm, file, todo string) {
	says := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(todo, w) })
	}
	switch {
	case says("move it out"):
		h.Remove(file)
	case says("truncate -s 262144 "):
		h.Cut(file, 262144)
	case says("there is no copy"): // the commands were run instead
	case says("restore the file", "restore config/topics.json", "another good copy", "set the offset"):
		h.Write(file, replica.Read(file))
	}
}

// intactMessages returns the queued messages in the log of a store, each as a text with its place and content.
func intactMessages(t *testing.T, dir string) map[string]bool {
	t.Helper()
	all := map[string]bool{}
	for r, err := range inspected(t, dir).Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
		if err == nil && r.Damaged == "" && r.SysFlag.Queued() {
			all[messageText(&r.Record)] = true
		}
	}
	return all
}

func messageText(r *commitlog.Record) string {
	return fmt.Sprintf("%s/%d/%d %s %s", r.Topic, r.QueueID, r.QueueOffset, r.Properties, r.Body)
}

// requireServed verifies that reading every queue from its start meets no error, and yields the wanted messages.
func requireServed(t *testing.T, dir string, want map[string]bool) {
	t.Helper()
	require.NotEmpty(t, want)
	batches := exists(filepath.Join(dir, planted.Batch))
	s, err := rocketstore.Open(dir, &rocketstore.Options{ReadOnly: batches, HoldDelayed: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			require.NoError(t, err)
			delete(want, messageText(&r))
		}
	}
	d, ignore := inspected(t, dir), func(finding.Finding) {}
	if batches { // only inspect reads batch queues
		for u, err := range d.Queues(t.Context(), read.QueueFilter{}, ignore) {
			require.NoError(t, err)
			r, _, err := d.RecordAt(u.PhysicalOffset, ignore)
			require.NoError(t, err)
			delete(want, messageText(&r.Record))
		}
	}
	for m := range want {
		require.Failf(t, "good messages are not served", "%d, such as %.60q", len(want), m)
	}
}

func TestTheAdviceOfCheckRepairsEveryPlantedDamage(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	t.Parallel()
	for store, damages := range planted.All() {
		replica := golden.Unpack(t, store)
		stored := intactMessages(t, replica)
		for _, d := range damages {
			t.Run(d.Name, func(t *testing.T) {
				t.Parallel()
				dir := awkward(t, golden.Unpack(t, store))
				d.Do(planted.New(t, dir))
				good := intactMessages(t, dir)
				maps.DeleteFunc(good, func(m string, _ bool) bool { return !stored[m] })
				requireServed(t, heal(t, dir, replica), good)
			})
		}
	}
}

func TestAllAdviseOneCommandForATornEnd(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, version := range []string{"3.1.4", "4.9.7", "5.3.3"} {
		dir := awkward(t, golden.Unpack(t, "rocketmq-"+version+"/abort-torn"))
		good := intactMessages(t, dir)
		want := []string{"recover", dir}
		if version != "4.9.7" { // the state table or the checkpoint is wrong too
			want = []string{"repair", dir, "--accept-loss"}
		}
		require.Equal(t, [][]string{want}, commandsIn(t, strings.Join(agreedAdvice(t, dir, faultsOf(t, dir)), "\n")))
		requireServed(t, heal(t, dir, ""), good)
	}
}

func TestAllAdviseConvertForADLedgerStore(t *testing.T) {
	t.Parallel()
	dir := awkward(t, golden.UnpackMode(t, "dledger-mixed-4.9.7"))
	good := intactMessages(t, dir)
	for u, err := range inspected(t, dir).Queues(t.Context(), read.QueueFilter{}, func(finding.Finding) {}) {
		require.NoError(t, err)
		planted.New(t, dir).Put64(u.File, 0, 1<<63)
		break
	}
	require.Equal(t, [][]string{{"convert", dir, "--to", dir + ".new"}}, commandsIn(t, strings.Join(agreedAdvice(t, dir, faultsOf(t, dir)), "\n")))
	requireServed(t, heal(t, dir, ""), good)
}

// Recovery trusts more of a log that this library has synced.
func TestTheAdviceForADamagedLastRecordWorksAfterEveryKindOfStop(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, store := range []string{planted.Store49, "rocketmq-4.9.7/abort", "rocketstore-43fdf86/4.9-clean", "rocketstore-43fdf86/4.9-killed", "synced"} {
		for field, at := range map[string]int64{"magic": 4, "place": 35, "body": 88} {
			t.Run(store+", "+field, func(t *testing.T) {
				t.Parallel()
				dir := awkward(t, golden.Unpack(t, strings.Replace(store, "synced", planted.Store49, 1)))
				h := planted.New(t, dir)
				if store == "synced" {
					mustWork(t, "recover", dir)
					h.Write("abort", "")
				}
				var last read.LogRecord
				for r, err := range inspected(t, dir).Log(t.Context(), read.LogRange{}, func(finding.Finding) {}) {
					require.NoError(t, err)
					last = r
				}
				start, _ := mappedfile.ParseSegmentName(filepath.Base(last.File))
				h.Xor(last.File, last.PhysicalOffset-start+at)
				good := intactMessages(t, dir)
				requireServed(t, heal(t, dir, ""), good)
			})
		}
	}
}

// Every verb that writes refuses a member's directory.
func TestAMemberIsAdvisedToRejoin(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { flipBody(h); h.Write(layout.MemberIdentity, "{}") })
	todo := strings.Join(agreedAdvice(t, dir, faultsOf(t, dir)), "\n")
	require.Contains(t, todo, "start it on an empty directory")
	require.Empty(t, commandsIn(t, todo))
}

func TestARefusalLeavesTheWordsOfAPathAlone(t *testing.T) {
	t.Parallel()
	dir := awkward(t, plantedStore(t, planted.Store49, flipBody))
	_, _, errOut := call(t, "put", dir, "--topic", "T", "--body", "x")
	require.Equal(t, []string{"recover", dir, "--on-damage", "skip"}, commandsIn(t, errOut)[0])
	_, _, errOut = call(t, "check", dir+" gone")
	require.Contains(t, errOut, dir+" gone")
}

func TestTheCommandThatResumesAnImportNamesItsLogs(t *testing.T) {
	t.Parallel()
	logs := []string{"/a,b", `/Bob's "log"`}
	var parsed []string
	verb := &cobra.Command{}
	flags.AddLogDirs(verb, &parsed)
	require.NoError(t, verb.ParseFlags(commandsIn(t, `"storectl `+resume.ImportCommand(&rocketstore.Options{}, logs)+`"`)[0]))
	require.Equal(t, logs, parsed)
}

// Recover refuses some damage outside the log, so that must be repaired first.
func TestTheAdviceForTwoDamagesComesInAnOrderThatWorks(t *testing.T) {
	longtest.SkipUnderRace(t)
	longtest.Only(t)
	t.Parallel()
	replica, named := golden.Unpack(t, planted.Store49), map[string]planted.Damage{}
	for _, d := range planted.All()[planted.Store49] {
		named[d.Name] = d
	}
	for _, log := range []string{"body", "last segment cut", "segment in the middle cut"} {
		for _, other := range []string{"file of a queue cut", "file cut", "unit, place", "checkpoint cut", "topics cut, no backup"} {
			t.Run(log+", "+other, func(t *testing.T) {
				t.Parallel()
				dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { named[log].Do(h); named[other].Do(h) })
				good := intactMessages(t, dir)
				requireServed(t, heal(t, dir, replica), good)
			})
		}
	}
}
