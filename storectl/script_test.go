package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// TestScripts runs testdata/script, with these additional commands:
//
//	store NAME | case NAME    puts a fresh copy of a golden store, or of a case, into $STORE
//	copy FROM TO              copies a folder
//	shorten FILE BYTES        truncates a file
//	storectl STATUS ARGS…     runs the program and expects an exit status; stdout shows the store's path as $STORE
//
// $MISSING matches the system's words for a missing file.
//
// "go test ./storectl -update" rewrites the expected output in the scripts.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:           "testdata/script",
		WorkdirRoot:   golden.TempDir(t), // links and clones need the same file system as the stores
		UpdateScripts: *update,
		Setup: func(e *testscript.Env) error {
			e.Setenv("MISSING", "("+regexp.QuoteMeta(syscall.ENOENT.Error())+")")
			if runtime.GOOS == "windows" { // it has another text for a missing folder
				e.Setenv("MISSING", "("+e.Getenv("MISSING")+"|"+regexp.QuoteMeta(syscall.ENOTDIR.Error())+")")
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"store": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Setenv("STORE", golden.Unpack(t, args[0]))
			},
			"copy": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Check(os.CopyFS(ts.MkAbs(args[1]), os.DirFS(ts.MkAbs(args[0]))))
			},
			"shorten": func(ts *testscript.TestScript, _ bool, args []string) {
				size, err := strconv.ParseInt(args[1], 10, 64)
				ts.Check(err)
				ts.Check(os.Truncate(ts.MkAbs(args[0]), size))
			},
			"case": func(ts *testscript.TestScript, _ bool, args []string) {
				ts.Setenv("STORE", golden.LoadCase(t, args[0]).Store)
			},
			"storectl": func(ts *testscript.TestScript, _ bool, args []string) {
				want, err := strconv.Atoi(args[0])
				ts.Check(err)
				var stdout, stderr bytes.Buffer
				got := run(t.Context(), args[1:], &stdout, &stderr)
				fmt.Fprint(ts.Stdout(), strings.ReplaceAll(stdout.String(), cmp.Or(ts.Getenv("STORE"), "$STORE"), "$STORE"))
				fmt.Fprint(ts.Stderr(), withoutLooked(withoutProcesses(stderr.String()))) // that time differs on every run
				if got != want {
					ts.Fatalf("exit status %d, want %d", got, want)
				}
			},
		},
	})
}
