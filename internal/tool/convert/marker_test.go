package convert_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func TestChoicesThatOnlyTheMarkerShowsAreKept(t *testing.T) {
	choices := func(t *testing.T, dir string) *ownfile.Marker {
		t.Helper()
		s, err := rocketstore.Open(dir, nil)
		require.NoError(t, err)
		require.NoError(t, s.Close(t.Context()))
		marker, err := ownfile.LoadMarker(mappedfile.IOFS(os.DirFS(dir)))
		require.NoError(t, err)
		marker.Clean = nil
		return marker
	}
	for name, change := range map[string]func(dir string) error{
		"whole":          func(string) error { return nil },
		"no index files": func(dir string) error { return os.RemoveAll(filepath.Join(dir, recovery.IndexDir)) },
		"no queue files": func(dir string) error { return os.RemoveAll(filepath.Join(dir, recovery.QueueDir)) },
		"a queue file cut short": func(dir string) error {
			return os.Truncate(filepath.Join(dir, recovery.QueueDir, "T", "0", mappedfile.SegmentName(0)), 100)
		},
	} {
		t.Run(name, func(t *testing.T) {
			source, result := golden.TempDir(t), filepath.Join(golden.TempDir(t), "plain")
			o := rocketstore.Options{
				SegmentSize: 8192, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 200,
				Compaction: rocketstore.Compaction{SegmentSize: 10_000, QueueSegmentSize: 4600},
			}
			s, err := rocketstore.Open(source, &o)
			require.NoError(t, err)
			_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("no key and no checksum")})
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))
			o.RecordCRC = true
			s, err = rocketstore.Open(source, &o)
			require.NoError(t, err)
			require.NoError(t, s.Close(t.Context()))
			want := choices(t, source)

			require.NoError(t, change(source))
			_, err = convert.Store(t.Context(), open(t, source), result, nil)
			require.NoError(t, err)
			require.Equal(t, want, choices(t, result))
		})
	}
}
