package ownfile_test

import (
	"encoding/json"
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestMarkerComesBack(t *testing.T) {
	fsys := memfs.New()
	_, err := ownfile.LoadMarker(fsys)
	require.ErrorIs(t, err, fs.ErrNotExist)
	want := &ownfile.Marker{
		Dialect: "4.9", TransactionEngine: "half topic", SegmentSize: 65536, QueueSegmentSize: 1000, IndexSlots: 50, IndexEntries: 40,
		Clean: &ownfile.CleanStop{LogEnd: 1 << 40, LastRecord: 77, Fingerprint: 1<<64 - 1, Dispatched: -1, Index: &ownfile.IndexMark{File: "20261130163057383", Header: make([]byte, 40), Sum: 1<<64 - 2, State: []byte{1, 2}}},
	}
	require.NoError(t, ownfile.SaveMarker(fsys, want))
	got, err := ownfile.LoadMarker(fsys)
	require.NoError(t, err)
	want.FormatVersion = layout.FormatVersion
	require.Equal(t, want, got)
	require.True(t, json.Valid([]byte(golden.ReadFile(t, fsys, layout.Marker))))

	for _, damaged := range []string{"", "\x00\x00", "{\"dialect\":", strings.Repeat("x", 2<<20)} {
		require.NoError(t, fsys.WriteFile(layout.Marker, []byte(damaged)))
		_, err = ownfile.LoadMarker(fsys)
		require.ErrorIs(t, err, fs.ErrNotExist, "an unreadable marker counts as missing")
	}
}

func TestAnEditedMarkerIsRead(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, fsys.WriteFile(layout.Marker, []byte("\uFEFF{dialect:'5.3', // moved\r\nsegmentSize:4096,clean:{logEnd:7,fingerprint:'9'},}")))
	marker, err := ownfile.LoadMarker(fsys)
	require.NoError(t, err)
	require.Equal(t, &ownfile.Marker{Dialect: "5.3", SegmentSize: 4096, Clean: &ownfile.CleanStop{LogEnd: 7, Fingerprint: 9}}, marker)
}

func TestAMarkerOfAnEarlierReleaseShowsACatalogByItsVersion(t *testing.T) {
	for text, want := range map[string]bool{
		`{}`: false, `{"formatVersion": 6}`: true, `{"formatVersion": 8}`: true, `{"formatVersion": 8, "hasCatalog": false}`: false,
	} {
		fsys := memfs.New()
		require.NoError(t, fsys.WriteFile(layout.Marker, []byte(text)))
		for range 2 { // saving raises the version, and keeps the answer
			m, err := ownfile.LoadMarker(fsys)
			require.NoError(t, err)
			require.Equal(t, want, m.HasCatalog, text)
			require.NoError(t, ownfile.SaveMarker(fsys, m))
		}
	}
}
