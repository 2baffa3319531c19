package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// sealedStore has a payment between other messages. Their properties end in all ways.
func sealedStore(t *testing.T) *tinyStore {
	s := openTiny(t).add("A", 2, "").add("A", 1, "KEYS\x01pay\x02AMOUNT\x01EUR 100").add("A", 2, "KEYS\x01other\x02zeros\x01\x00\x00\x02")
	return s.add("D", 1, "DELAY\x0118")
}

func requireAllSealed(t *testing.T, dir string) {
	t.Helper()
	require.Contains(t, output(t, cli.StatusFine, "check", dir, "--json"), `"unsealed":0,`)
}

func TestWhateverChangesARecordSealsItAgain(t *testing.T) {
	t.Parallel()
	imported := func(t *testing.T, lines string) string {
		dir, status, errOut := importSmall(t, []string{lines})
		require.Zero(t, status, errOut)
		return dir
	}
	for name, change := range map[string]func(t *testing.T, s *tinyStore) (dir string){
		"erase": func(t *testing.T, s *tinyStore) string {
			s.stop()
			mustWork(t, "erase", s.dir, "--key", "pay", "--yes")
			require.NotContains(t, output(t, cli.StatusFine, "cat", s.dir, "--json"), "EUR 100")
			return s.dir
		},
		"import with edits": func(t *testing.T, s *tinyStore) string {
			s.stop()
			lines := output(t, cli.StatusFine, "export", s.dir, "--body", "redacted")
			require.Contains(t, lines, `"keys":"pay"`)
			dir := imported(t, strings.Replace(lines, `"keys":"pay"`, `"keys":"a longer key"`, 1))
			require.Contains(t, output(t, cli.StatusFine, "cat", dir), "a longer key")
			return dir
		},
		"convert": func(t *testing.T, s *tinyStore) string {
			s.add("Junk", 40, "")
			require.NoError(t, s.DeleteTopic(t.Context(), "Junk"))
			_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
			require.NoError(t, err)
			s.stop()
			require.FileExists(t, filepath.Join(s.dir, "commitlog", "kept.list"))
			dir := filepath.Join(golden.TempDir(t), "new")
			mustWork(t, "convert", s.dir, "--to", dir)
			return dir
		},
		"repair": func(t *testing.T, s *tinyStore) string {
			s.stop()
			s.poke(s.at[2]+19, 1)
			mustWork(t, "repair", s.dir, "skip")
			require.NotContains(t, output(t, cli.StatusFine, "cat", s.dir, "--json"), "EUR 100")
			return s.dir
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			requireAllSealed(t, change(t, sealedStore(t)))
		})
	}
}

func TestNoVerbShowsTheSeal(t *testing.T) {
	t.Parallel()
	s := sealedStore(t)
	s.stop()
	log, err := os.ReadFile(filepath.Join(s.dir, "commitlog", strings.Repeat("0", 20)))
	require.NoError(t, err)
	place := string(log[s.at[1]-14:][:7])
	for _, args := range [][]string{{"cat"}, {"cat", "--json"}, {"export"}, {"get", "--offset", "0"}, {"report", "-o", "-"}} {
		require.NotContains(t, output(t, cli.StatusFine, append(args, s.dir)...), place[:5], args)
	}
	require.Regexp(t, `seal +matches`, output(t, cli.StatusFine, "explain", s.dir, "commitlog/"+strings.Repeat("0", 20), "0"))
}

func TestNoVerbPassesOnAChangedHeaderAsSound(t *testing.T) {
	t.Parallel()
	s := sealedStore(t)
	s.stop()
	s.poke(s.at[2]+88+1000+4+int64(len("KEYS\x01pay\x02AMOUNT\x01EUR ")), '9')
	url, made := "file://"+golden.TempDir(t), golden.TempDir(t)
	for _, args := range [][]string{
		{"check", s.dir},
		{"cat", s.dir},
		{"get", s.dir, "--topic", "A", "--key", "pay"},
		{"export", s.dir},
		{"backup", s.dir, url},
		{"convert", s.dir, "--to", filepath.Join(made, "converted")},
		{"rebuild", s.dir, "--to", filepath.Join(made, "rebuilt")},
	} {
		status, out, errOut := call(t, args...)
		require.NotEqual(t, cli.StatusFine, status, args)
		require.Regexp(t, "(?i)seal|damage|CRC", out+errOut, args)
	}
	status, _, _ := call(t, "cat", url)
	require.Equal(t, cli.StatusFindings, status)
	call(t, "erase", s.dir, "--key", "pay", "--yes")
	require.Contains(t, output(t, cli.StatusFindings, "check", s.dir, "--json"), `"damaged":1,`)
}

func TestADamagedLastRecordOfAClosedStoreIsNamedAsSuch(t *testing.T) {
	t.Parallel()
	s := openTiny(t).add("A", 2, "")
	s.stop()
	s.poke(s.at[1]+19, 1)
	_, err := rocketstore.Open(s.dir, nil)
	require.ErrorContains(t, err, fmt.Sprintf("the record at %d is damaged (the seal does not match", s.at[1]))
}
