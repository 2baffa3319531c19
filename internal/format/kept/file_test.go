package kept_test

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The files in testdata are those of format version 9. If this test fails, released stores no longer open.
func TestTheGoldenFilesAreWrittenAndRead(t *testing.T) {
	goldenFile, err := os.ReadFile("testdata/kept-00000007")
	require.NoError(t, err)
	goldenList, err := os.ReadFile("testdata/kept.list")
	require.NoError(t, err)
	file, list := build(t, sample())
	require.Equal(t, goldenFile, file)
	require.Equal(t, goldenList, list.Encode())

	decoded, err := kept.DecodeList(goldenList)
	require.NoError(t, err)
	require.Equal(t, list, decoded)
	require.NoError(t, verify(decoded.Files[0], goldenFile))
}

func TestTheBytesAreThoseOfTheManual(t *testing.T) {
	m := messageOf(audit, 8, 400, "eight", "alice")
	file, list := build(t, []kept.Message{m})
	numbers := func(values ...any) (b []byte) {
		for _, v := range values {
			b, _ = binary.Append(b, binary.BigEndian, v)
		}
		return b
	}
	row := numbers(int64(400), int32(5), int64(-400), int64(0), int64(5), uint32(xxhash.Sum64String("eight")))
	key := uint32(xxhash.Sum64String("Audit")*31 + xxhash.Sum64String("alice"))
	want, sum := []byte("eight"), xxhash.Sum64(row)
	for _, entry := range [][]byte{row, numbers(int64(400), uint32(0)), numbers(int64(400), key)} {
		checksum := xxhash.Sum64(entry) ^ (((sum + uint64(len(want))) * 0x9E3779B97F4A7C15) >> 32)
		want = slices.Concat(want, entry, numbers(uint32(checksum)))
	}
	require.Equal(t, want, file)
	require.Equal(t, []kept.File{{Number: 7, From: 400, To: 401, Bytes: 5, Units: 1, Keys: 1, Sum: sum}}, list.Files)
	require.Len(t, file, len(m.Record)+kept.Overhead)
}

func TestASharedRecordIsStoredOnce(t *testing.T) {
	file, list := build(t, sample())
	require.Equal(t, 1, bytes.Count(file, []byte("seven")))
	require.EqualValues(t, len(sample()), list.Files[0].Units)
	require.EqualValues(t, len(file), list.Bytes())
}

func TestDamageOfEachByteOfAFileIsNoticedAndNeverServed(t *testing.T) {
	file, list := build(t, sample())
	want := askAll(shelfOf(t, file, list))
	for at := range file {
		for _, bits := range []byte{0x01, 0x80, 0xFF} {
			damaged := bytes.Clone(file)
			damaged[at] ^= bits
			damage, ok := verify(list.Files[0], damaged).(*mappedfile.CorruptError) //nolint:errorlint // it is not wrapped
			require.True(t, ok, "byte %d", at)
			require.Equal(t, kept.Name(7), damage.File)
			requireRightOrDamaged(t, want, askAll(shelfOf(t, damaged, list)))
		}
	}
}

func TestAFileOfEachShorterLengthIsNoticed(t *testing.T) {
	file, list := build(t, sample())
	want := askAll(shelfOf(t, file, list))
	for length := range file {
		s := shelfOf(t, file[:length], list)
		require.Len(t, s.Absent(), 1, "length %d", length)
		requireRightOrDamaged(t, want, askAll(s))
	}
}

func TestAnotherFileUnderTheSameNameIsNoticed(t *testing.T) {
	_, list := build(t, sample())
	others := sample()
	others[2].Record = []byte("EIGHT")
	file, _ := build(t, others)
	for _, got := range askAll(shelfOf(t, file, list)) {
		require.ErrorIs(t, got.err, mappedfile.ErrCorrupt)
	}
}

func TestARecordThatWasDamagedInTheLogStaysDamaged(t *testing.T) {
	messages := sample()
	messages[2].Damaged = true
	file, list := build(t, messages)
	var c kept.Chunk
	require.NoError(t, shelfOf(t, file, list).Read(audit, kept.Span{From: 7, To: 10}, 3, &c))
	for i, want := range []error{nil, mappedfile.ErrCorrupt, nil} {
		_, err := c.Record(i)
		require.ErrorIs(t, err, want)
	}
}

func TestNamesOfFiles(t *testing.T) {
	for base, want := range map[string]int64{
		"kept-00000007": 7, "kept-00000000": 0, "kept-123456789": 123456789,
		"kept-7": -1, "kept--0000007": -1, "kept-+0000007": -1, "kept-00000007.bak": -1, "kept.list": -1, "00000007": -1, "": -1,
	} {
		number, ok := kept.ParseName(base)
		require.Equal(t, want >= 0, ok, base)
		if ok {
			require.Equal(t, want, number)
			require.Equal(t, "commitlog/"+base, kept.Name(number))
		}
	}
}

func requireRightOrDamaged(tb testing.TB, want, got []answer) {
	tb.Helper()
	for i := range want {
		if got[i].err == nil {
			require.Equal(tb, want[i], got[i])
		} else {
			require.ErrorIs(tb, got[i].err, mappedfile.ErrCorrupt)
		}
	}
}
