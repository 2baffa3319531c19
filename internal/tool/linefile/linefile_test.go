package linefile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/tool/linefile"
)

func readAll(in io.Reader, from int64) (all []string, _ error) {
	for l, err := range linefile.Read(in, from) {
		if err != nil {
			return all, err
		}
		all = append(all, l.Text)
	}
	return all, nil
}

func TestTextsAsPeopleSaveThem(t *testing.T) {
	for _, text := range []string{
		"a\né", "a\r\né\r\n\r\n", "\ufeffa\né\n \t\n\n ", "\xff\xfea\x00\r\x00\n\x00\xe9\x00\r\x00\n\x00", "\xfe\xff\x00a\x00\n\x00\xe9",
	} {
		got, err := readAll(iotest.OneByteReader(strings.NewReader(text)), 1)
		require.NoError(t, err)
		require.Equal(t, []string{"a", "é"}, got)
	}
	got, err := readAll(strings.NewReader("a\n\n\xd6\xd0\n \n b "), 3)
	require.NoError(t, err)
	require.Equal(t, []string{"\xd6\xd0", " ", " b "}, got)
}

func TestErrorsNameTheLine(t *testing.T) {
	for want, text := range map[string]string{
		"line 3 is empty": "a\nb\n\n\nc", "no line 2": "", "line 2 is longer": "a\n" + strings.Repeat("x", linefile.MaxLine+1),
	} {
		_, err := readAll(strings.NewReader(text), 2)
		require.ErrorContains(t, err, want)
	}
}

func TestALineComesBeforeTheNextRead(t *testing.T) {
	got, err := readAll(io.MultiReader(strings.NewReader("a\n"), iotest.ErrReader(io.ErrClosedPipe)), 1)
	require.ErrorIs(t, err, io.ErrClosedPipe)
	require.Equal(t, []string{"a"}, got)
}

func TestFilesThatWouldBeMisreadAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"a\rb\r": "carriage return", "\xff\xfea\x00\r\x00b\x00": "carriage return",
		"a\x00\n\x00": "without a byte order mark", "\x00a\x00\n": "without a byte order mark",
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32", "\xff\xfea\x00b": "half a character",
		"`O}Y\n\x00": "without a byte order mark", "a\x00b\n": "zero byte",
	} {
		got, err := readAll(strings.NewReader(text), 1)
		require.ErrorContains(t, err, want)
		require.Empty(t, got, want)
	}
	for _, text := range []string{"", "a\r", "a\rb\nc", "\xd6\xd0\r\n", "\xff\xfea\x00\r\x00\n\x00"} {
		_, err := readAll(strings.NewReader(text), 1)
		require.NoError(t, err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("\ufeffa\r\n \nb\n\n")
	f.Fuzz(func(t *testing.T, text string) {
		n := int64(0)
		for l, err := range linefile.Read(strings.NewReader(text), 1) {
			n++
			if err == nil {
				require.Equal(t, n, l.Number)
				require.NotEmpty(t, l.Text)
			}
		}
	})
}
