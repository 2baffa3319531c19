package consensus

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// The keys under which raft stores its term and its last vote.
const keyTerm, keyCandidate = "CurrentTerm", "LastVoteCand"

var flipEvery = flag.Int("flip.every", 97, "flip each nth bit of raft's files")

// With any flipped bit, raft's files are refused, are doubted, or hold all entries and allow no second vote.
func TestNoFlippedBitInRaftsFilesGoesUnnoticed(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 3, 10)
	sink, err := f.Snapshots.Create(1, 2, 1, raft.Configuration{Servers: []raft.Server{serverOf("A", "a:1")}}, 1, new(raft.InmemTransport))
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	require.NoError(t, f.StoreLogs([]*raft.Log{{Index: 4, Term: 5, Type: raft.LogNoop}, {Index: 5, Term: 5, Type: raft.LogBarrier}}))
	require.NoError(t, f.SetUint64([]byte(keyTerm), 5))
	require.NoError(t, f.Set([]byte(keyCandidate), []byte("B")))
	want, err := entriesOf(f.Dir)
	require.NoError(t, err)
	m := newMember(t.Context(), Options{Dir: golden.TempDir(t), Logger: f.member.opts.Logger})
	dir, doubted := filepath.Join(m.opts.Dir, raftdir.Name), 0
	for _, pattern := range []string{"*.wal", "wal-meta.db", "witness", "snapshots/*/meta.json"} {
		names, _ := filepath.Glob(filepath.Join(f.member.raftPath(), pattern))
		b, err := os.ReadFile(names[0])
		require.NoError(t, err)
		for _, bit := range bitsToFlip(pattern, b) {
			require.NoError(t, os.RemoveAll(dir))
			require.NoError(t, os.CopyFS(dir, os.DirFS(f.member.raftPath())))
			rewrite(t, filepath.Join(dir, pattern), func(b []byte) []byte { b[bit/8] ^= 1 << (bit % 8); return b })
			files, err := m.openRaftFiles()
			if err != nil {
				require.ErrorContains(t, err, rejoinAdvice)
				continue
			}
			got, err := entriesOf(files)
			if files.Testimony().Doubt {
				doubted++
			} else if err == nil {
				require.Equal(t, want, got[max(0, len(got)-len(want)):], "bit %d of %s", bit, pattern)
			}
			term, _ := files.GetUint64([]byte(keyTerm))
			vote, _ := files.Get([]byte(keyCandidate))
			require.True(t, term > 5 || term == 5 && string(vote) == "B", "bit %d of %s", bit, pattern)
			require.NoError(t, files.Close())
		}
	}
	require.Positive(t, doubted)
}

// bitsToFlip samples the used part of a file. Of the database it takes the two first pages and the values. A wrong pointer in
// another page can end the process, which loses nothing but cannot be tested here.
func bitsToFlip(name string, b []byte) (bits []int) {
	spans := [][]int{{0, len(bytes.TrimRight(b, "\x00"))}}
	page := os.Getpagesize()
	if name == "wal-meta.db" {
		values := regexp.MustCompile(`\{"Next[ -~]*\]\}|CurrentTerm\x05|LastVoteCandB`)
		spans = append(values.FindAllIndex(b, -1), []int{16, 80}, []int{page + 16, page + 80})
	}
	for _, span := range spans {
		for bit := 8 * span[0]; bit < 8*span[1]; bit += *flipEvery {
			bits = append(bits, bit)
		}
	}
	return bits
}

func entriesOf(f *raftdir.Dir) (all []raft.Log, err error) {
	err = f.Scan(func(l *raft.Log) error {
		all = append(all, raft.Log{Index: l.Index, Term: l.Term, Type: l.Type, Data: slices.Clone(l.Data)})
		return nil
	})
	return all, err
}

func TestDamageIsFoundWithoutAWitness(t *testing.T) {
	harms := walHarms()
	delete(harms, "zeroed") // only the witness or the store can show that
	harms["none"] = slices.Clone
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			f := newTestFiles(t)
			f.add(1, 5, 1000)
			require.NoError(t, os.Truncate(filepath.Join(f.member.raftPath(), "witness"), 0))
			rewrite(t, filepath.Join(f.member.raftPath(), "*.wal"), harm)
			n, err := f.reopen()
			require.NoError(t, err)
			require.Equal(t, name != "none", f.Testimony().Doubt)
			f.add(uint64(n+1), uint64(n+1), 1000)
			f.requireEntries(n + 1) // the old entries after it stay away
		})
	}
}

func TestEntriesThatRaftDeletesAreNoLoss(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 5, 10)
	require.NoError(t, f.DeleteRange(4, 5))
	f.requireEntries(3)
	require.False(t, f.Testimony().Doubt)
}

func TestAWriteThatAKillHasTornIsNoLoss(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 5, 10)
	rewrite(t, filepath.Join(f.member.raftPath(), "*.wal"), func(b []byte) []byte { b[5000] = 1; return b })
	f.requireEntries(5)
	require.Equal(t, f.Testimony().Boot == 0, f.Testimony().Doubt, "without a boot id, it may have been a power cut")
}

func TestNoFlippedBitInTheMemberFileIsBelieved(t *testing.T) {
	m := newMember(t.Context(), *newGroup(t).opts[0])
	require.NoError(t, m.found())
	name := filepath.Join(m.opts.Dir, raftdir.Name, "member.json")
	sound, err := os.ReadFile(name)
	require.NoError(t, err)
	for at := range sound {
		b := slices.Clone(sound)
		b[at] ^= 1
		require.NoError(t, os.WriteFile(name, b, 0o600))
		if id, err := readIdentity(m.opts.Dir); err != nil {
			require.ErrorContains(t, err, name)
		} else {
			require.Equal(t, m.identity, id)
		}
	}
}
