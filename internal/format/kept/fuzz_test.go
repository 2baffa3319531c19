package kept_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The input is also tried with right checksums, which a fuzzer would not find. A list that decodes is then used on a real file.
func FuzzDecodeList(f *testing.F) {
	file, list := build(f, sample())
	content := list.Encode()
	f.Add(content)
	f.Add(content[:len(content)/2-4])
	fsys := folder(f, map[string][]byte{kept.Name(7): file})
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, content := range [][]byte{b, sealed(b)} {
			list, err := kept.DecodeList(content)
			if err != nil {
				require.ErrorIs(t, err, mappedfile.ErrCorrupt)
				continue
			}
			again, err := kept.DecodeList(list.Encode())
			require.NoError(t, err)
			require.Equal(t, list, again)
			s := kept.NewShelf(fsys, list)
			for _, got := range askAll(s) {
				if got.err != nil && !errors.Is(got.err, mappedfile.ErrOutOfRange) {
					require.ErrorIs(t, got.err, mappedfile.ErrCorrupt)
				}
			}
			s.Close()
		}
	})
}

// Whatever a file holds, each read returns what was written or reports damage.
func FuzzReadFile(f *testing.F) {
	file, list := build(f, sample())
	want := askAll(shelfOf(f, file, list))
	f.Add(file)
	f.Add(file[:len(file)/2])
	f.Add(make([]byte, len(file)))
	f.Fuzz(func(t *testing.T, b []byte) {
		s := shelfOf(t, b, list)
		requireRightOrDamaged(t, want, askAll(s))
		_, err := s.Seek(audit, 400)
		require.NoError(t, err)
		first := list.Queues[audit].Runs[0].From
		narrow, err := s.Narrow(map[names.Queue]kept.Live{audit: {Spans: []kept.Span{{From: first, To: first + 1}}}}, list.Boundary)
		require.NoError(t, err)
		require.Positive(t, narrow.Files[0].Dead)
		require.Equal(t, bytes.HasPrefix(b, file), verify(list.Files[0], b) == nil)
	})
}
