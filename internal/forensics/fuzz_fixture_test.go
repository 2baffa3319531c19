package forensics_test

import (
	"encoding/binary"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/diff"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	reasons "github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// fixture is a golden store in memory: its files by name.
func fixture(tb testing.TB, name string) (fstest.MapFS, []string) {
	tb.Helper()
	dir := golden.Unpack(tb, name)
	files := fstest.MapFS{}
	var names []string
	for file, s := range golden.Snapshot(tb, dir) {
		if s.Hash == "" {
			continue // a folder
		}
		b, err := os.ReadFile(filepath.Join(dir, file))
		require.NoError(tb, err)
		files[file] = &fstest.MapFile{Data: b, Mode: 0o644}
		names = append(names, file)
	}
	slices.Sort(names)
	return files, names
}

// fixtures are golden stores in memory, changed by a fuzzer.
type fixtures []struct {
	files fstest.MapFS
	names []string
}

func fuzzedFixtures(f *testing.F) (all fixtures) {
	f.Helper()
	for _, name := range []string{store31, store49, "rocketmq-5.3.3/clean", storeBCQ} {
		files, names := fixture(f, name)
		all = append(all, struct {
			files fstest.MapFS
			names []string
		}{files, names})
	}
	f.Add(uint8(0), []byte{})
	f.Add(uint8(0), []byte{0, 3, 0, 0, 2, 0, 9, 1, 7, 0, 0, 60, 0, 0xFF})
	f.Add(uint8(1), []byte{1, 0, 0, 0, 40, 0, 0, 2, 5, 0, 0, 0, 0, 0})
	f.Add(uint8(2), []byte{0, 1, 0, 1, 0, 3, 0x80})
	return all
}

// changed returns a store with up to 8 changes: altered bytes, truncation, zeroed ranges, and removed or replaced
// files.
func (all fixtures) changed(which uint8, changes []byte) fstest.MapFS {
	s := all[int(which)%len(all)]
	changed := maps.Clone(s.files)
	for range 8 {
		if len(changes) < 7 {
			break
		}
		name := s.names[int(changes[1])%len(s.names)]
		at := int(binary.BigEndian.Uint32(changes[2:6]) & 0xFFFFFF)
		if file := changed[name]; file != nil && len(file.Data) > 0 {
			b := slices.Clone(file.Data)
			at %= len(b)
			switch changes[0] % 4 {
			case 1:
				b = b[:at]
			case 2:
				clear(b[at:min(len(b), at+int(changes[6])*16)])
			default:
				b[at] ^= changes[6]
			}
			changed[name] = &fstest.MapFile{Data: b, Mode: 0o644}
			switch {
			case changes[0]%4 == 3 && changes[6] > 0xF0:
				delete(changed, name)
			case changes[0]%4 == 3 && changes[6] > 0xE0: // replace it with another file
				changed[name] = changed[s.names[at%len(s.names)]]
				if changed[name] == nil {
					delete(changed, name)
				}
			}
		}
		changes = changes[7:]
	}
	return changed
}

// FuzzCheckOfFixtures checks randomly damaged golden stores. The check must end without a panic or read error, and
// each finding must name a file.
func FuzzCheckOfFixtures(f *testing.F) {
	stores := fuzzedFixtures(f)
	f.Fuzz(func(t *testing.T, which uint8, changes []byte) {
		d, err := read.Open(stores.changed(which, changes))
		if err != nil {
			return
		}
		for f, err := range checker.Run(t.Context(), d, checker.Options{Max: 10}) {
			require.NoError(t, err)
			require.NotEmpty(t, f.File)
			require.GreaterOrEqual(t, f.Offset, int64(0))
		}
	})
}

// FuzzVerbsOfFixtures runs the other whole-store operations on such stores. None may panic, hang or fail to read.
func FuzzVerbsOfFixtures(f *testing.F) {
	stores := fuzzedFixtures(f)
	f.Fuzz(func(t *testing.T, which uint8, changes []byte) {
		whole, err := read.Open(stores[int(which)%len(stores)].files)
		require.NoError(t, err)
		files := stores.changed(which, changes)
		d, err := read.Open(files)
		if err != nil {
			return
		}
		c := &collector{}
		s, err := stat.Run(t.Context(), d, stat.Options{}, c.add)
		require.NoError(t, err)
		require.GreaterOrEqual(t, s.Log.Records, int64(0))
		for _, list := range []iter.Seq2[transactions.Transaction, error]{transactions.InStateTable(t.Context(), d, c.add), transactions.List(t.Context(), d, transactions.Query{}, c.add)} {
			for tx, err := range list {
				require.NoError(t, err)
				require.GreaterOrEqual(t, tx.Number, int64(0))
			}
		}
		for _, err := range transactions.RedoUnits(t.Context(), d, c.add) {
			require.NoError(t, err)
		}
		n := 0
		for r, err := range d.Log(t.Context(), read.LogRange{}, c.add) {
			require.NoError(t, err)
			n++
			if n%97 != 1 || n > 500 {
				continue
			}
			id, topic, queue, offset := r.ID(), string(r.Topic), r.QueueID, r.QueueOffset
			if w, err := reasons.Run(t.Context(), d, reasons.Request{ID: id}, c.add); err == nil {
				require.Less(t, w.Break, len(w.Steps))
			}
			_, _ = reasons.Run(t.Context(), d, reasons.Request{Topic: topic, QueueID: queue, QueueOffset: offset}, c.add)
			_, _ = reasons.Trace(t.Context(), d, id, reasons.TraceOptions{}, c.add)
		}
		_, err = diff.Run(t.Context(), whole, d, diff.Options{Max: 10}, c.add)
		require.NoError(t, err)
		m := &memTarget{}
		_, err = backup.Run(t.Context(), d, m, c.add)
		require.NoError(t, err)
		for name, file := range m.files {
			require.LessOrEqual(t, len(file.b), len(files[name].Data))
		}
	})
}
