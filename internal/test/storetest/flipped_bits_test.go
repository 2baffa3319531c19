package storetest

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/recovery"
)

// Only the body of a record has a checksum. After any other bit flips, the other messages reach their queues, folder
// names stay readable, and inspection works.
func TestAFlippedBitOutsideOfTheBodyHarmsNoOtherMessage(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const seed = 17
	rng := rand.New(rand.NewPCG(seed, seed))
	base := newHarmed(t, "4.9", true)
	log, err := os.ReadFile(base.log())
	require.NoError(t, err)
	at := base.put[5].PhysicalOffset
	r, err := commitlog.Decode(log[at:])
	require.NoError(t, err)
	body := int64(88)                                   // after the header and the body length
	for i := rng.Int64N(4); i < int64(r.Size); i += 4 { // all of them pass; it takes a minute
		if body <= i && i < body+int64(len(r.Body)) {
			continue
		}
		bit := byte(1) << rng.IntN(8)
		for _, queues := range []bool{true, false} {
			dir := golden.TempDir(t)
			require.NoError(t, os.CopyFS(dir, os.DirFS(base.dir)))
			h := &harmed{dir: dir, put: base.put, opts: base.opts}
			writeAt(t, h.log(), at+i, []byte{log[at+i] ^ bit})
			if !queues {
				remove(t, h.path("consumequeue"))
			}
			remove(t, h.path("config"))
			s, err := rocketstore.Open(dir, &h.opts)
			if refused, ok := errors.AsType[*recovery.RefusedError](err); ok {
				require.Equal(t, kinds.Damage, refused.Kind, "byte %d, bit %x, queues %v", i, bit, queues)
				continue
			}
			require.NoError(t, err, "byte %d, bit %x, queues %v", i, bit, queues)
			_, end := s.Bounds()
			good := 0
			for _, err := range s.Messages("T", 0, 0) {
				if err == nil {
					good++
				}
			}
			require.GreaterOrEqual(t, good, 9, "byte %d, bit %x, queues %v: %+v", i, bit, queues, s.Report().Warnings)
			require.Equal(t, base.put[9].PhysicalOffset+int64(base.put[9].Size), end)
			require.NoError(t, s.Close(t.Context()))
			checkInspectable(t, dir)
		}
	}
}

// checkInspectable checks that names are readable and that check and identify finish.
func checkInspectable(t *testing.T, dir string) {
	t.Helper()
	topics, err := os.ReadDir(filepath.Join(dir, "consumequeue"))
	require.NoError(t, err)
	for _, e := range topics {
		require.True(t, utf8.ValidString(e.Name()), "%q", e.Name())
		for _, c := range e.Name() {
			require.False(t, unicode.IsControl(c), "%q", e.Name())
		}
	}
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for _, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
	}
	_, err = identify.Run(t.Context(), d)
	require.NoError(t, err)
}

// A queue folder with a damaged name is a finding, and the rest of the store can be inspected.
func TestAFolderWithoutAReadableNameIsAFinding(t *testing.T) {
	ostest.SkipOnWindows(t, "has only Unicode names")
	h := newHarmed(t, "4.9", true)
	folder := h.path("consumequeue/\xd4/0")
	err := os.MkdirAll(folder, 0o750)
	if errors.Is(err, syscall.EILSEQ) {
		t.Skipf("the file system has only Unicode names: %v", err)
	}
	require.NoError(t, err)
	units, err := os.ReadFile(h.queue())
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(folder, filepath.Base(h.queue())), units, 0o600))
	d, err := read.Open(os.DirFS(h.dir))
	require.NoError(t, err)
	found := 0
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		require.Equal(t, finding.ForeignFile, f.Kind, "%+v", f)
		require.Equal(t, "consumequeue/\xd4", f.File)
		found++
	}
	require.Equal(t, 1, found)
	id, err := identify.Run(t.Context(), d)
	require.NoError(t, err)
	require.EqualValues(t, 10, id.Queues[0].Units)
	s := open(t, h.dir, nil)
	require.Len(t, bodies(t, s, "T", 0), 10)
	require.NoError(t, s.Close(t.Context()))
}
