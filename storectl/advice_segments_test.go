package main

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// firstAdvice returns the first thing to do. No later one may be a command, which could drop records.
func firstAdvice(t *testing.T, dir string) string {
	t.Helper()
	todo := agreedAdvice(t, dir, faultsOf(t, dir))
	require.Empty(t, commandsIn(t, strings.Join(todo, "\n")))
	return todo[0]
}

func TestARenamedSegmentIsBroughtBackFirst(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for suffix, files := range map[string][]string{
		".bak": {planted.Log2}, " copy": {planted.Log1}, "~": {planted.Log0}, ".gz": {planted.Log0, planted.Log1, planted.Log2},
	} {
		h := planted.New(t, golden.Unpack(t, planted.Store49))
		good := intactMessages(t, h.Dir)
		for _, file := range files {
			h.Move(file, file+suffix)
		}
		require.Contains(t, firstAdvice(t, h.Dir), "rename or unpack")
		if files[len(files)-1] == planted.Log2 {
			for _, args := range [][]string{{"recover"}, {"recover", "--on-damage", "skip"}, {"put", "--topic", "T", "--body", "x"}} {
				status, out, errOut := call(t, append(args, h.Dir)...)
				require.NotEqual(t, cli.StatusFine, status)
				require.Regexp(t, files[0]+suffix+".*rename or unpack", out+errOut)
				require.Empty(t, commandsIn(t, out+errOut))
			}
		}
		for _, file := range files {
			h.Move(file+suffix, file)
		}
		require.Empty(t, faultsOf(t, h.Dir))
		requireServed(t, h.Dir, good)
	}
}

func TestACopyBesideItsSegmentIsOnlyAForeignFile(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Write(planted.Log2+".bak", h.Read(planted.Log2)) })
	require.Equal(t, [][]string{{"repair", dir}}, commandsIn(t, mustWork(t, "check", dir)))
	require.Regexp(t, "move aside "+planted.Log2+".bak\n(?s:.*)verdict +healthy", mustWork(t, "repair", dir))
}

func TestALongSegmentIsCutToSize(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, file := range []string{planted.Log0, planted.Log2} {
		for _, extra := range []string{"\n", strings.Repeat("\x00", 262144)} {
			h := planted.New(t, golden.Unpack(t, planted.Store49))
			good := intactMessages(t, h.Dir)
			h.Write(file, h.Read(file)+extra)
			require.Contains(t, firstAdvice(t, h.Dir), "truncate -s 262144 "+path.Base(file))
			h.Cut(file, 262144)
			require.Empty(t, faultsOf(t, h.Dir))
			requireServed(t, h.Dir, good)
		}
	}
}

func TestALongSegmentIsNotCutIfThatLosesRecords(t *testing.T) {
	t.Parallel()
	joined := plantedStore(t, planted.Store49, func(h *planted.Harm) {
		h.Write(planted.Log1, h.Read(planted.Log1)+h.Read(planted.Log2))
		h.Remove(planted.Log2)
	})
	require.Regexp(t, "split .* 262144 bytes.*"+path.Base(planted.Log2), firstAdvice(t, joined))
	shifted := plantedStore(t, planted.Store49, func(h *planted.Harm) {
		h.Write(planted.Log1, strings.Repeat("x", 9000)+h.Read(planted.Log1))
	})
	require.NotContains(t, mustWork(t, "check", shifted), "truncate")
}
