package draft_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/tool/draft"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func filesOf(t *testing.T, fsys mappedfile.FS) map[string]string {
	all := map[string]string{}
	require.NoError(t, fs.WalkDir(readfs.Of(fsys), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := safefile.Read(fsys, name, 1<<20)
		all[name] = string(b)
		return err
	}))
	return all
}

// change makes a random change, which may fail.
func change(rnd *rand.Rand, fsys mappedfile.FS) (err error) {
	someName := func() string { return fmt.Sprintf("%d/%d", rnd.IntN(2), rnd.IntN(3)) }
	name, other, how, at, value := someName(), someName(), rnd.IntN(6), rnd.Int64N(12000), byte(1+rnd.IntN(255))
	switch how {
	case 0:
		return fsys.Remove(name)
	case 1:
		return fsys.Rename(name, other)
	}
	if err := fsys.MkdirAll(path.Dir(name), 0o750); err != nil {
		return err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	switch how {
	case 2:
		return f.Truncate(at)
	case 3:
		_, err = f.WriteAt([]byte{value, value}, at)
		return err
	}
	m, err := f.Map(at+1, mappedfile.ReadWrite)
	if err != nil {
		return err
	}
	if how == 4 {
		m.Bytes()[at] = value
	}
	return m.Unmap()
}

func TestADraftActsLikeACopyAndItsChangesTurnTheStoreIntoThat(t *testing.T) {
	for seed := range uint64(40) {
		store, copied, scratch := ostest.OpenDir(t, t.TempDir(), nil), memfs.New(), memfs.New()
		d := draft.New(store, scratch)
		play := func(fsys mappedfile.FS, part uint64, steps int) (failed []bool) {
			rnd := rand.New(rand.NewPCG(seed, part))
			for range steps {
				failed = append(failed, change(rnd, fsys) != nil)
			}
			return failed
		}
		play(store, 0, 40)
		play(copied, 0, 40)
		files := filesOf(t, store)

		require.Equal(t, play(copied, 1, 12), play(d, 1, 12), "seed %d", seed)
		require.Equal(t, filesOf(t, copied), filesOf(t, d), "seed %d", seed)
		changes, err := d.Changes(func(string) bool { return false })
		require.NoError(t, errors.Join(err, d.Close()))
		require.Equal(t, files, filesOf(t, store), "seed %d: the store is only read", seed)

		for _, c := range changes {
			if c.Removes {
				delete(files, c.File)
			}
			if c.New != "" {
				require.NotContains(t, files, c.File)
				files[c.File] = filesOf(t, scratch)[c.New]
			}
			for _, p := range c.Patches {
				b := []byte(files[c.File])
				copy(b[p.Offset:], p.Bytes)
				files[c.File] = string(b)
			}
		}
		require.Equal(t, filesOf(t, copied), files, "seed %d", seed)
	}
}
