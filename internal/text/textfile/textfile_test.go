package textfile_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

func TestAMarkChoosesTheEncodingAndNothingIsGuessed(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "a\né": "a\né", "é": "é", "\ufeffa\né": "a\né", "\xff\xfe": "",
		"\xff\xfea\x00\n\x00\xe9\x00": "a\né", "\xfe\xff\x00a\x00\n\x00\xe9": "a\né", "\xff\xfe\x3d\xd8\x00\xde": "😀",
		"\xd6\xd0\n": "\xd6\xd0\n", "caf\xe9": "caf\xe9",
	} {
		got, err := io.ReadAll(textfile.NewReader(iotest.OneByteReader(strings.NewReader(saved))))
		require.NoError(t, err, "%q", saved)
		require.Equal(t, want, string(got))
	}
}

func TestTextThatWouldBeMisreadIsRefusedWithItsLine(t *testing.T) {
	for saved, want := range map[string]string{
		"a\x00\n\x00": "line 1 has a zero byte", "\x00a\x00\n": "UTF-16 without a byte order mark", "`O}Y\n\x00": "line 2",
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32", "\x00\x00\xfe\xff\x00\x00\x00a": "UTF-32",
		"\xff\xfea\x00\n\x00b": "line 2 ends with half a character",
	} {
		_, err := textfile.Decode([]byte(saved))
		require.ErrorIs(t, err, textfile.ErrNotText, "%q", saved)
		require.ErrorContains(t, err, want)
	}
}

func TestReadNamesTheFileAndHasALimit(t *testing.T) {
	name := filepath.Join(t.TempDir(), "broker.conf")
	require.NoError(t, os.WriteFile(name, []byte("a\x00=\x00"), 0o600))
	_, err := textfile.Read(name, 4)
	require.ErrorContains(t, err, name+": line 1")
	_, err = textfile.Read(name, 3)
	require.ErrorIs(t, err, safefile.ErrTooLarge)
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\n\x00"))
	f.Fuzz(func(t *testing.T, content []byte) {
		if text, err := textfile.Decode(content); err == nil {
			require.NotContains(t, text, byte(0))
		}
	})
}
