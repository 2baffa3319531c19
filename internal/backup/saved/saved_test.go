package saved_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func sample() *saved.State {
	return &saved.State{LogStart: 4096, LogEnd: 9000, SegmentSize: 4096, Digest: [32]byte{1, 2, 3}, Files: []saved.File{
		{Name: "compaction/compactionLog", Folder: true},
		{Name: "config/topics.json", Size: 2, Parts: []saved.Part{{Length: 2, Data: []byte("{}")}}},
		{Name: "kvStore/000004.log", Size: 300, Parts: []saved.Part{{At: 1, Length: 1, Data: []byte("x")}, {At: 100, Length: 50, Object: "file/ab-1"}}},
	}}
}

// The file stands for the states in users' buckets. Never renew it.
func TestAStateOfVersion1KeepsItsBytes(t *testing.T) {
	b, err := os.ReadFile("testdata/state-1")
	require.NoError(t, err)
	s, err := saved.Decode(b)
	require.NoError(t, err)
	require.Equal(t, sample(), s)
	require.Equal(t, b, s.Encode())
	b[0] = 3
	_, err = saved.Decode(b)
	require.ErrorIs(t, err, pack.ErrVersion)
}

func TestOnlyAStateWithKeptFilesHasVersion2(t *testing.T) {
	s := sample()
	s.Files = append([]saved.File{{Name: "commitlog/kept-00000007"}, {Name: "commitlog/kept.list"}}, s.Files...)
	b := s.Encode()
	require.EqualValues(t, 2, b[0])
	decoded, err := saved.Decode(b)
	require.NoError(t, err)
	require.Equal(t, s, decoded)
}

func TestNoNameLeavesTheStoreOrReplacesItsLog(t *testing.T) {
	for _, name := range []string{
		"", ".", "..", "../x", "/x", "config/../../x", `config\..\..\x`, "config//x", "a\x00b",
		"commitlog/kept.list.tmp", "commitlog/kept-1/x",
		"commitlog/00000000000000000000", "consumequeue/T/0/x", "raft/member.json", "raft/other/x", "lock", "config/rocketstoreBackups.txt",
	} {
		_, err := saved.Decode((&saved.State{SegmentSize: 4096, Files: []saved.File{{Name: name}}}).Encode())
		require.ErrorContains(t, err, "cannot hold the file", name)
	}
}

func TestAStateOfAnOlderReleaseMayHoldAnIdentity(t *testing.T) {
	_, err := saved.Decode((&saved.State{SegmentSize: 4096, Files: []saved.File{{Name: "config/rocketstoreIdentity.json"}}}).Encode())
	require.NoError(t, err)
}

func TestDecodeRejects(t *testing.T) {
	for want, harm := range map[string]func(*saved.State){
		"the end of the log":   func(s *saved.State) { s.LogEnd = 1 },
		"the segment size":     func(s *saved.State) { s.SegmentSize = 0 },
		"out of order":         func(s *saved.State) { s.Files[2].Name = s.Files[1].Name },
		"the size of a file":   func(s *saved.State) { s.Files[2].Size = -1 },
		"the start of a part":  func(s *saved.State) { s.Files[2].Parts[1].At = 1 },
		"the length of a part": func(s *saved.State) { s.Files[2].Size = 149 },
		"invalid object name":  func(s *saved.State) { s.Files[2].Parts[1].Object = "file/../x" },
		"bytes are left":       func(s *saved.State) { s.Files[2].Parts[1].Object = "" },
	} {
		s := sample()
		harm(s)
		_, err := saved.Decode(s.Encode())
		require.ErrorIs(t, err, mappedfile.ErrCorrupt)
		require.ErrorContains(t, err, want)
	}
}

func TestALargeSparseFileComesBackFromItsParts(t *testing.T) {
	content, objects := make([]byte, 14<<20), map[string][]byte{}
	copy(content[4<<20-5:], "across two parts")
	copy(content[13<<20:], "after a hole")
	w := saved.NewWriter(nil, func(b []byte) (string, error) {
		name := fmt.Sprint("file/", len(objects))
		objects[name] = bytes.Clone(b)
		return name, nil
	})
	f, err := w.Create("kvStore/000004.log", int64(len(content)))
	require.NoError(t, err)
	_, err = sparse.Copy(f, bytes.NewReader(content))
	require.NoError(t, err)
	require.NoError(t, f.Close())
	s, err := saved.Decode(w.State(0, 0, 4096).Encode())
	require.NoError(t, err)
	require.Equal(t, []string{"file/0", "file/1"}, slices.Collect(s.Objects()))
	r := s.Files[0].Reader(func(name string) ([]byte, error) { return objects[name], nil })
	got := make([]byte, len(content)+1)
	n, err := r.ReadAt(got, 0)
	require.ErrorIs(t, err, io.EOF)
	require.True(t, bytes.Equal(content, got[:n]))
	require.NoError(t, iotest.TestReader(io.NewSectionReader(r, 4<<20-50, 100), content[4<<20-50:][:100]))
}

func FuzzDecode(f *testing.F) {
	f.Add(sample().Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := saved.Decode(b)
		if err != nil {
			return
		}
		again, err := saved.Decode(s.Encode())
		require.NoError(t, err)
		require.Equal(t, s, again)
		for _, file := range s.Files {
			_, _ = file.Reader(func(string) ([]byte, error) { return make([]byte, 50), nil }).ReadAt(make([]byte, 200), 1) // no panic
		}
	})
}

func TestAStateNamesItsAuthor(t *testing.T) {
	s := sample()
	_, named := s.Author()
	require.False(t, named)

	s.Writer = saved.Author{Store: "ABCDEFGHIJ", Place: "host:/my store"}
	decoded, err := saved.Decode(s.Encode())
	require.NoError(t, err)
	require.Equal(t, s, decoded)
	require.Equal(t, "store ABCDEFGH (host:/my store)", decoded.Writer.String())

	s.Writer.Place = string(bytes.Repeat([]byte("/long"), 1000))
	decoded, err = saved.Decode(s.Encode())
	require.NoError(t, err)
	require.Equal(t, s.Writer.Store, decoded.Writer.Store)
}
