package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// dirUse says what a verb does with its directory.
type dirUse int

const (
	readsLog   dirUse = iota
	readsFiles        // other files than the log, or only the bytes that it is asked for
	changes
	putsMessage
	servesPages // it does not end, and neither does the next
	servesStore
	createsStore
)

// dirCalls holds a command for each place in which a verb takes a store. GOOD is a sound store, and NEW does not exist.
var dirCalls = map[dirUse][]string{
	readsLog: {
		"cat DIR --count", "get DIR --offset 0", "pending DIR", "tail DIR", "trace DIR --key key0", "why DIR GoldenNormal 1 0",
		"check DIR", "diff DIR GOOD", "diff GOOD DIR", "identify DIR", "plan DIR", "report DIR -o NEW", "stat DIR", "top DIR", "tx DIR", "values DIR",
		"convert DIR --to NEW", "export DIR", "rebuild DIR --to NEW", "snapshot DIR --to NEW", "resend DIR --key key0 --dry-run",
	},
	readsFiles: {
		"explain DIR checkpoint 0", "index DIR", "queues DIR", "group list DIR", "group status DIR -g GoldenNormalGroup",
		"tx export --half DIR NEW", "backup verify BUCKET --store DIR", "bench NEW --like DIR --save-workload NEW.json",
	},
	changes: {
		"erase DIR --key key0 --yes", "expire DIR --max-bytes 1", "recover DIR", "repair DIR skip", "swap DIR --from REBUILT",
		"resend DIR --key key0 --in-place", "backup DIR file://NEW", "members recover DIR --plain",
		"group reset DIR -g G -t GoldenNormal --to start", "group pause DIR -g G", "group resume DIR -g G", "group rate DIR -g G --per-second 1",
		"group redrive DIR -g G", "group delete DIR -g G",
		"pending commit DIR --key tx3", "pending rollback DIR --key tx3", "pending retry DIR --key retry2", "pending cancel DIR --key retry2",
	},
	putsMessage:  {"put DIR -t T --body b"},
	servesPages:  {"serve DIR --listen 127.0.0.1:0"},
	servesStore:  {"broker --store DIR --bind 127.0.0.1 --port 0", "follow MASTER DIR", "tx export --half GOOD DIR"},
	createsStore: {"import DIR EXPORT", "restore BUCKET DIR"},
}

// dirInput is one kind of input.
type dirInput struct {
	// make changes a sound store, which lies in root/volume/store. It returns the path to give.
	make func(t *testing.T, root, store string) string
	says string // a pattern for the output, in which STORE stands for that store
}

func inStore(name string) func(*testing.T, string, string) string {
	return func(_ *testing.T, _, store string) string { return filepath.Join(store, filepath.FromSlash(name)) }
}

func without(names ...string) func(*testing.T, string, string) string {
	return func(t *testing.T, _, store string) string {
		for _, name := range names {
			require.NoError(t, os.RemoveAll(filepath.Join(store, filepath.FromSlash(name))))
		}
		return store
	}
}

func movedOut(name string) func(*testing.T, string, string) string {
	return func(t *testing.T, root, store string) string {
		to := filepath.Join(root, "loose")
		require.NoError(t, os.Rename(filepath.Join(store, filepath.FromSlash(name)), to))
		return to
	}
}

// ledgerAt copies the folder of a DLedger member.
func ledgerAt(name string) func(*testing.T, string, string) string {
	return func(t *testing.T, root, _ string) string {
		to := filepath.Join(root, filepath.FromSlash(name))
		require.NoError(t, os.CopyFS(to, os.DirFS(filepath.Join(golden.UnpackMode(t, "dledger-4.9.7"), "dledger-n0"))))
		return to
	}
}

func fileWith(name, content, give string) func(*testing.T, string, string) string {
	return func(t *testing.T, root, _ string) string {
		file := filepath.Join(root, filepath.FromSlash(name))
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		return filepath.Join(root, filepath.FromSlash(give))
	}
}

// dirBench runs the calls on inputs.
type dirBench struct {
	good, rebuilt, export, bucket, master string

	every int // an input gets every nth call, and the inputs take turns
}

func newDirBench(t *testing.T, every int) *dirBench {
	master, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, master.Close()) })
	work := golden.TempDir(t)
	b := &dirBench{
		good: golden.Unpack(t, "rocketmq-4.9.7/clean"), rebuilt: filepath.Join(work, "rebuilt"),
		bucket: "file://" + filepath.Join(work, "bucket"), master: master.Addr().String(), every: every,
	}
	b.export = tempFile(t, exportedLines(t, b.good)[:1]...)
	mustWork(t, "rebuild", b.good, "--to", b.rebuilt)
	mustWork(t, "backup", b.good, b.bucket)
	return b
}

// dirOutcome is the result of one call.
type dirOutcome struct {
	use        dirUse
	call, text string
	status     int
	changed    bool // a file has changed in or around the input
}

func (b *dirBench) run(t *testing.T, line, dir string) (status int, text string) {
	made := newPath(t)
	words := strings.NewReplacer("DIR", dir, "GOOD", b.good, "NEW", made,
		"REBUILT", b.rebuilt, "EXPORT", b.export, "BUCKET", b.bucket, "MASTER", b.master)
	args := strings.Fields(line)
	for i := range args {
		args[i] = words.Replace(args[i])
	}
	status, out, errOut := call(t, args...)
	if page, err := os.ReadFile(made); err == nil { // of report
		out += string(page)
	}
	return status, errOut + out
}

// each runs the calls of some uses on each input. In what they print, STORE stands for the store of which the input was made.
func (b *dirBench) each(t *testing.T, inputs map[string]dirInput, uses []dirUse, check func(*testing.T, dirInput, dirOutcome)) {
	for turn, name := range slices.Sorted(maps.Keys(inputs)) {
		in := inputs[name]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var root, store, dir string
			var before any
			for _, use := range uses {
				for i, line := range dirCalls[use] {
					if (i+turn)%b.every != 0 {
						continue
					}
					if root == "" {
						root = golden.TempDir(t)
						store = filepath.Join(root, "volume", "store")
						require.NoError(t, os.CopyFS(store, os.DirFS(b.good)))
						dir = in.make(t, root, store)
						before = stateOfTree(t, root)
					}
					o := dirOutcome{use: use, call: line}
					o.status, o.text = b.run(t, line, dir)
					o.text, o.changed = strings.ReplaceAll(o.text, store, "STORE"), before != stateOfTree(t, root)
					check(t, in, o)
					if o.changed {
						root = ""
					}
				}
			}
		})
	}
}

// stateOfTree lists the names in a folder, with the sizes and times of the files.
func stateOfTree(t *testing.T, root string) string {
	var list strings.Builder
	require.NoError(t, filepath.Walk(root, func(name string, info os.FileInfo, err error) error {
		list.WriteString(name + "\n")
		if err == nil && !info.IsDir() {
			list.WriteString(itoa(info.Size()) + " " + info.ModTime().String() + "\n")
		}
		return err
	}))
	return list.String()
}

func TestEachVerbRecognisesEachKindOfInput(t *testing.T) {
	t.Parallel()
	b := newDirBench(t, longtest.Size(4, 1))
	all := []dirUse{readsLog, readsFiles, changes, putsMessage, servesPages, servesStore, createsStore}
	ending := []dirUse{readsLog, readsFiles, changes, putsMessage}
	changingCommand := regexp.MustCompile(`storectl (recover|repair|swap|rebuild|expire|erase|put) (\S+)`)
	refused := func(t *testing.T, in dirInput, o dirOutcome) {
		require.Equal(t, cli.StatusTrouble, o.status, "%s: %s", o.call, o.text)
		require.False(t, o.changed, o.call)
		if o.use != createsStore { // those want a new directory, whatever this one is
			require.Regexp(t, in.says, o.text, o.call)
		}
		for _, advice := range changingCommand.FindAllStringSubmatch(o.text, -1) {
			require.Equal(t, "STORE", strings.Trim(advice[2], `'"`), o.call)
		}
	}
	const toStore = "give the folder that holds commitlog: STORE\n"
	b.each(t, map[string]dirInput{
		"the folder above":      {inStore(".."), "above one\n.*" + toStore},
		"two folders above":     {inStore("../.."), "above one\n.*" + toStore},
		"above, with a config":  {fileWith("volume/config/topics.json", "{}", "volume"), toStore},
		"above two stores":      {fileWith("volume/other/checkpoint", "", "volume"), "commitlog: .*other or STORE\n$"},
		"the folder of the log": {inStore("commitlog"), "inside one\n.*" + toStore},
		"the folder of a queue": {inStore("consumequeue/GoldenTiny/0"), toStore},
		"the config of a store": {inStore("config"), toStore},
		"a topic like the log":  {fileWith("volume/store/consumequeue/commitlog/0/x", "", "volume/store/consumequeue"), toStore},
		"a ledger in a store":   {ledgerAt("volume/store/dledger-n0"), "inside one\n.*" + toStore},
		"a ledger alone":        {ledgerAt("copy"), "the folder of a DLedger log"},
		"a new folder inside":   {inStore("index/new"), toStore},
		"a segment in a store":  {inStore("commitlog/00000000000000262144"), toStore},
		"a loose segment":       {movedOut("commitlog/00000000000000262144"), "one file of a commit log.*storectl carve .*loose"},
		"loose segments":        {movedOut("commitlog"), "storectl cat .*loose.? --commitlog .*loose"},
		"a 7z archive":          {fileWith("s.7z", "7z\xbc\xaf\x27\x1c", "s.7z"), "s.7z: .*unpack it"},
		"a tar.xz":              {fileWith("s.tar.xz", "\xfd7zXZ\x00", "s.tar.xz"), "does not end in .zip, .*unpack it"},
		"an export":             {fileWith("lines", `{"topic":"T"}`, "lines"), "storectl import NEW .*lines"},
	}, all, refused)
	b.each(t, map[string]dirInput{
		"a folder of another program": {fileWith("app/config/app.yml", "a: b", "app"), "not a store directory"},
		"an empty folder":             {emptyFolder, "not a store directory.*empty"},
	}, []dirUse{readsLog, readsFiles, changes, servesPages}, refused)

	sound := map[string]int{}
	for _, line := range slices.Concat(dirCalls[readsLog], dirCalls[readsFiles]) {
		sound[line], _ = b.run(t, line, b.good)
	}
	b.each(t, map[string]dirInput{
		"a tar.gz":                    {packedWithGzip, "is an archive"},
		"moved with the log beside":   {movedWithLog("../log"), "together with its log.*--commitlog .*moved.log"},
		"moved with the log below it": {movedWithLog("log"), "together with its log.*--commitlog .*moved.store.log"},
	}, ending, func(t *testing.T, in dirInput, o dirOutcome) {
		require.False(t, o.changed, o.call)
		if want, reads := sound[o.call]; reads {
			require.Equal(t, want, o.status, "%s: %s", o.call, o.text)
			return
		}
		require.NotZero(t, o.status, o.call)
		require.Regexp(t, in.says, o.text, o.call)
	})

	incomplete := func(t *testing.T, in dirInput, o dirOutcome) {
		takesLog := slices.Contains([]string{"erase", "backup", "resend", "repair", "recover"}, strings.Fields(o.call)[0])
		if o.use == readsLog || takesLog {
			require.NotZero(t, o.status, "%s: %s", o.call, o.text)
			require.Regexp(t, in.says+"|not healthy", o.text, o.call)
			require.NotRegexp(t, `(?m)^verdict +healthy`, o.text, o.call)
		}
		if o.use == readsLog {
			require.False(t, o.changed, o.call)
		}
	}
	const last = "commitlog/00000000000000524288"
	b.each(t, map[string]dirInput{
		"without its last segment":  {without(last), "messages missing|the log ends at"},
		"without that and the rest": {without(last, "config", "consumequeue", "index"), "messages missing|the log ends at"},
		"without a middle segment":  {without("commitlog/00000000000000262144"), "gap|bytes are missing"},
		"with a short last segment": {shortened(last), "short segment|messages missing|the log ends at"},
	}, []dirUse{readsLog, changes}, func(t *testing.T, in dirInput, o dirOutcome) {
		incomplete(t, in, o)
		if o.use == readsLog {
			require.Equal(t, cli.StatusFindings, o.status, "%s: %s", o.call, o.text)
		}
	})
	b.each(t, map[string]dirInput{
		"without its log":            {without("commitlog"), "the log is missing"},
		"without its log and queues": {without("commitlog", "consumequeue", "index"), "the log is missing|neither a commit log nor a queue"},
		"a copy that has only begun": {
			without("commitlog/00000000000000000000", "commitlog/00000000000000262144", last, "config", "consumequeue", "index"),
			"the log is missing|neither a commit log",
		},
		"only its config and lock": {without("commitlog", "consumequeue", "index", "checkpoint"), "the log is missing|neither a commit log"},
	}, []dirUse{readsLog, changes}, func(t *testing.T, in dirInput, o dirOutcome) {
		incomplete(t, in, o)
		require.NotZero(t, o.status, "%s: %s", o.call, o.text)
		require.False(t, o.changed, o.call)
	})
}

func emptyFolder(t *testing.T, root, _ string) string {
	require.NoError(t, os.Mkdir(filepath.Join(root, "empty"), 0o700))
	return filepath.Join(root, "empty")
}

func shortened(name string) func(*testing.T, string, string) string {
	return func(t *testing.T, _, store string) string {
		require.NoError(t, os.Truncate(filepath.Join(store, filepath.FromSlash(name)), 10000))
		return store
	}
}

func packedWithGzip(t *testing.T, root, store string) string {
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	tarred := tar.NewWriter(compressor)
	require.NoError(t, tarred.AddFS(os.DirFS(store)))
	require.NoError(t, tarred.Close())
	require.NoError(t, compressor.Close())
	return fileWith("s.tar.gz", packed.String(), "s.tar.gz")(t, root, store)
}

// movedWithLog lets the store remember its log in another folder, and then renames the volume that has both.
func movedWithLog(relative string) func(*testing.T, string, string) string {
	return func(t *testing.T, root, store string) string {
		log := filepath.Join(store, filepath.FromSlash(relative))
		require.NoError(t, os.Rename(filepath.Join(store, "commitlog"), log))
		mustWork(t, "recover", store, "--commitlog", log)
		require.NoError(t, os.Rename(filepath.Dir(store), filepath.Join(root, "moved")))
		return filepath.Join(root, "moved", "store")
	}
}

func TestTheTableOfInputsHasEachVerbThatTakesADirectory(t *testing.T) {
	t.Parallel()
	var lines []string
	for _, some := range dirCalls {
		lines = append(lines, some...)
	}
	var check func(verbs []*cobra.Command)
	check = func(verbs []*cobra.Command) {
		for _, verb := range verbs {
			takesDir := strings.Contains(verb.Use, "DIR") || verb.Flags().Lookup("store") != nil
			isCalled := slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, verbName(verb)+" ") })
			require.True(t, isCalled || !takesDir, verb.CommandPath())
			check(verb.Commands())
		}
	}
	for _, s := range sections(cli.New(io.Discard, io.Discard)) {
		check(s.verbs)
	}
}

func TestTheCommandsThatARefusalGivesWork(t *testing.T) {
	t.Parallel()
	store := golden.Unpack(t, "rocketmq-4.9.7/clean")
	advised := func(args ...string) []string {
		_, command, found := strings.Cut(printed(t, cli.StatusTrouble, args...), ": storectl cat ")
		require.True(t, found, args)
		return strings.Fields("cat " + strings.NewReplacer("'", "", `"`, "").Replace(command))
	}
	require.Equal(t, "377\n", printed(t, cli.StatusFine, advised("cat", filepath.Join(store, "index"), "--count")...))
	loose := movedOut("commitlog")(t, golden.TempDir(t), store)
	require.Equal(t, "377\n", printed(t, cli.StatusFine, append(advised("stat", loose), "--count")...))
	text := printed(t, cli.StatusTrouble, "resend", filepath.Join(store, "index"), "--key=k", "--dry-run", "--secret-key", "hidden")
	require.NotContains(t, text, "hidden")
}

func TestAMovedStoreTakesOnlyItsOwnLog(t *testing.T) {
	t.Parallel()
	root := golden.TempDir(t)
	store := filepath.Join(root, "volume", "store")
	require.NoError(t, os.CopyFS(store, os.DirFS(golden.Unpack(t, "rocketmq-4.9.7/clean"))))
	moved, log := movedWithLog("../log")(t, root, store), filepath.Join(root, "moved", "log")
	require.Contains(t, printed(t, cli.StatusTrouble, "broker", "--store", moved, "--bind=127.0.0.1", "--port=0"), "add --commitlog")
	printed(t, cli.StatusFine, "recover", moved, "--commitlog", log)
	require.Equal(t, "377\n", printed(t, cli.StatusFine, "cat", moved, "--count"), "the store remembers the new place")

	beside, elsewhere := filepath.Join(root, "moved", "copy"), filepath.Join(root, "other", "store")
	require.NoError(t, os.CopyFS(beside, os.DirFS(moved)))
	require.NoError(t, os.CopyFS(elsewhere, os.DirFS(moved)))
	require.NoError(t, os.Rename(filepath.Join(golden.Unpack(t, "rocketmq-5.3.3/clean"), "commitlog"), filepath.Join(root, "other", "log")))
	for _, dir := range []string{beside, elsewhere} {
		require.NotContains(t, printed(t, cli.StatusTrouble, "cat", dir), "together with its log", dir)
	}
}

func TestAStoreThatNeverHadAMessageIsHealthy(t *testing.T) {
	t.Parallel()
	s := openTiny(t)
	require.Contains(t, printed(t, cli.StatusFine, "cat", s.dir), "the store has no messages")
	s.stop()
	printed(t, cli.StatusFine, "check", s.dir)
}

func TestAProgramDoesNotTakeTheFolderOfALedgerForAStore(t *testing.T) {
	t.Parallel()
	ledger := ledgerAt("ledger")(t, golden.TempDir(t), "")
	before := stateOfTree(t, ledger)
	_, err := rocketstore.Open(ledger, nil)
	require.ErrorContains(t, err, "the folder of a DLedger log")
	_, err = inspect.OpenDir(ledger, nil)
	require.ErrorContains(t, err, "the folder of a DLedger log")
	require.Equal(t, before, stateOfTree(t, ledger))
}
