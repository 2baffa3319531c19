package selection_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/tool/selection"
)

func inUTF16(text string, order binary.AppendByteOrder) (b []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return b
}

func keysFrom(t *testing.T, content []byte) ([]string, error) {
	name := filepath.Join(t.TempDir(), "keys.txt")
	require.NoError(t, os.WriteFile(name, content, 0o600))
	s, err := selection.Spec{KeyFiles: []string{name}}.Compile(nil)
	if err != nil {
		return nil, err
	}
	return s.AllKeys, nil
}

func TestListsOfKeysAreReadAsPeopleSaveThem(t *testing.T) {
	for _, text := range []string{"a-1\n王一", "\ufeffa-1\r\n\r\n 王一\t\r\n", "a-1\r王一\r", "\"a-1\"\n\"\"\n\ufeff王一\n"} {
		for _, b := range [][]byte{[]byte(text), inUTF16("\ufeff"+text, binary.LittleEndian), inUTF16("\ufeff"+text, binary.BigEndian)} {
			keys, err := keysFrom(t, b)
			require.NoError(t, err, "%q", b)
			require.Equal(t, []string{"a-1", "王一"}, keys)
		}
	}
	for text, want := range map[string]string{
		"a\x00\n\x00": "without a byte order mark", "": "empty",
		"\xff\xfe": "empty", "a\r\n\xb6\xa9": "line 2", "PK\x03\x04": "line 1", "\xff\xfea\x00b": "line 1",
	} {
		_, err := keysFrom(t, []byte(text))
		require.ErrorContains(t, err, want)
	}
}

func TestAnotherTextIsNoListOfKeys(t *testing.T) {
	for text, want := range map[string]string{
		"a\n" + strings.Repeat("x", 40_000):          "line 2 has 40000 bytes",
		strings.Repeat("12:00 INFO started\n", 2000): "more than 1000 of the first 1001 lines have spaces",
	} {
		_, err := selection.ParseKeys([]byte(text))
		require.ErrorContains(t, err, want)
	}
}

func FuzzParseKeys(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\n\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		keys, err := selection.ParseKeys(b)
		require.Equal(t, err != nil, len(keys) == 0)
		require.NotContains(t, keys, "")
	})
}

func TestAnEmptyValueNamesItsFlag(t *testing.T) {
	_, err := selection.Spec{Keys: []string{"a", ""}}.Compile(nil)
	require.Equal(t, &selection.Error{Flag: "key", Err: selection.ErrEmpty}, err)
}
