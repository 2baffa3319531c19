package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

var agreementSeeds = flag.Uint64("agreement.seeds", 40, "randomly damaged stores on which check and opening must agree")

func TestCheckNamesTheCauseWhereverOpeningRefuses(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for seed := range *agreementSeeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			dir := someStore(t, rnd)
			if damageStore(t, rnd, dir) {
				requireAgreement(t, dir)
			}
		})
	}
}

// damageStore removes some derived files, and damages a record or a file. It returns false if no store is left.
func damageStore(t *testing.T, rnd *rand.Rand, dir string) bool {
	if rnd.IntN(2) == 0 {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
	}
	for _, name := range []string{"checkpoint", "config/rocketstore.json", "index", "consumequeue"} {
		if rnd.IntN(4) == 0 {
			t.Log("removed", name)
			require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	if rnd.IntN(2) == 0 {
		damageRecord(t, rnd, dir)
	} else {
		damageFile(t, rnd, dir)
	}
	return exists(filepath.Join(dir, "commitlog")) || exists(filepath.Join(dir, "consumequeue"))
}

// requireAgreement reports whether opening refuses a store, and then requires check to name the cause.
func requireAgreement(t *testing.T, dir string) bool {
	t.Helper()
	plans, _, _ := rows[opening.Plan](t, "plan", dir)
	refusal := plans[0].Error
	if refusal == nil {
		return false
	}
	want := "(error|warning|storectl): .*" + regexp.QuoteMeta(refusal.File)
	switch refusal.Kind {
	case kinds.Damage:
		want = "error: " + refusal.File
	case kinds.Missing, kinds.PartOfLog:
		want = "(error|warning): (commitlog|.* beyond the end of the log)"
	}
	status, out, errOut := call(t, "check", dir)
	require.Regexp(t, "(?m)^"+want, out+errOut, refusal.Text)
	require.NotEqual(t, cli.StatusFine, status)
	return true
}

func TestTheAdviceOfCheckRepairsDamageThatNoChecksumShows(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(log []byte, to int64){
		"torn properties":  func(log []byte, to int64) { clear(log[(to-1)&^511 : to]) },
		"false blank":      func(log []byte, _ int64) { copy(log, commitlog.AppendBlank(nil, len(log))) },
		"magic of a blank": func(log []byte, to int64) { copy(log, commitlog.AppendBlank(nil, int(to))) },
	} {
		t.Run(name, func(t *testing.T) {
			s := openTiny(t).add("T", 4, message.Properties("KEYS\x01"+strings.Repeat("k", 600)))
			file := s.kill(0).Path("commitlog/00000000000000000000")
			require.NoError(t, os.Remove(filepath.Join(s.dir, "config", "rocketstore.json")))
			log, err := os.ReadFile(file)
			require.NoError(t, err)
			damage(log, s.at[1])
			require.NoError(t, os.WriteFile(file, log, 0o600))
			require.True(t, requireAgreement(t, s.dir))
			followCheck(t, s.dir)
			require.False(t, requireAgreement(t, s.dir))
			left, _, _ := rows[records.Row](t, "cat", s.dir, "--topic", "T")
			require.Len(t, left, 3)
		})
	}
}

func TestCheckNamesAFileThatOpeningCannotUse(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"lock", "abort", "config/rocketstore.json", "config/topics.json.bak"} {
		s := openTiny(t).add("T", 1, "")
		file := s.stop().Path(name)
		require.NoError(t, errors.Join(os.RemoveAll(file), os.Mkdir(file, 0o750)))
		require.True(t, requireAgreement(t, s.dir), name)
	}
	s := openTiny(t).add("T", 1, "")
	require.NoError(t, os.Truncate(s.stop().Path("consumequeue/T/0/00000000000000000000"), 450))
	require.True(t, requireAgreement(t, s.dir))
	s = openTiny(t).add("T", 1, "")
	s.stop().Write("lost+found", "")
	require.True(t, requireAgreement(t, s.dir))
}

// someStore returns a store of RocketMQ, or one of ours whose properties span sectors.
func someStore(t *testing.T, rnd *rand.Rand) string {
	names := []string{"rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/crc"}
	if i := rnd.IntN(2 * len(names)); i < len(names) {
		t.Log(names[i])
		return golden.Unpack(t, names[i])
	}
	s := openTiny(t).add("T", 1+rnd.IntN(40), message.Properties("KEYS\x01"+strings.Repeat("k", 1+rnd.IntN(1200))))
	s.stop()
	return s.dir
}

// damageRecord overwrites a part of one record.
func damageRecord(t *testing.T, rnd *rand.Rand, dir string) {
	all, _, _ := rows[records.Row](t, "cat", dir)
	r := all[rnd.IntN(len(all))]
	file := filepath.Join(dir, r.File)
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	from := int(r.PhysicalOffset) % len(b)
	to, how := from+int(r.StoreSize), rnd.IntN(6)
	t.Log("damage", how, "to the record at", r.PhysicalOffset)
	switch how {
	case 0:
		b[from+rnd.IntN(90)] ^= 1 << rnd.IntN(8)
	case 1:
		clear(b[from+rnd.IntN(2)*rnd.IntN(to-from):])
	case 2:
		copy(b[from+4:], "\xcb\xd4\x31\x94") // the magic of a blank
	case 3:
		copy(b[from:], commitlog.AppendBlank(nil, len(b)-from))
	default:
		clear(b[max(from, (to-1)&^511):to])
	}
	require.NoError(t, os.WriteFile(file, b, 0o600))
}

// damageFile removes, resizes or replaces one file or folder.
func damageFile(t *testing.T, rnd *rand.Rand, dir string) {
	patterns := []string{"*", "commitlog/*", "commitlog/*", "config/*", "*/*", "*/*/*", "*/*/*/*"}
	var names []string
	for len(names) == 0 {
		names, _ = fs.Glob(os.DirFS(dir), patterns[rnd.IntN(len(patterns))])
	}
	name, how := names[rnd.IntN(len(names))], rnd.IntN(6)
	t.Log("damage", how, "to", name)
	file := filepath.Join(dir, name)
	b, _ := os.ReadFile(file) // a folder becomes an empty file
	require.NoError(t, os.RemoveAll(file))
	switch how {
	case 0:
		return
	case 1:
		require.NoError(t, os.Mkdir(file, 0o750))
		return
	case 2:
		b = b[:rnd.IntN(len(b)+1)]
	case 3:
		b = append(b, make([]byte, 1+rnd.IntN(100))...)
	case 4:
		clear(b)
	case 5:
		b = nil
	}
	require.NoError(t, os.WriteFile(file, b, 0o600))
}
