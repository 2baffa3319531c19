package bench

import (
	"flag"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// parseFlags takes texts such as "writers=1,2".
func parseFlags(texts ...string) (Values, error) {
	values, flags := Values{}, flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	values.DefineFlags(flags.Func)
	return values, flags.Parse(strings.Fields(strings.Join(append([]string{""}, texts...), " -")))
}

// small returns options with a folder and the values of parseFlags. Segments have 1 MiB, unless the values name a size.
func small(t testing.TB, texts ...string) *Options {
	values, err := parseFlags(texts...)
	require.NoError(t, err)
	if values["segment-size"] == nil {
		values["segment-size"] = []any{int64(1 << 20)}
	}
	return &Options{Dirs: []string{golden.TempDir(t)}, Values: values}
}

func TestSizesAreWrittenAsPeopleWriteThem(t *testing.T) {
	values, err := parseFlags("body=200,4KiB,4kib,1.5KiB,2kB,1MiB", "segment-size=64MiB,1048576", "segment-size=1GiB")
	require.NoError(t, err)
	require.Equal(t, []int64{200, 4096, 4096, 1536, 2000, 1 << 20}, values.Numbers("body"))
	require.Equal(t, []int64{64 << 20, 1 << 20, 1 << 30}, values.Numbers("segment-size"))
}

func TestABadValueSaysWhatIsExpected(t *testing.T) {
	for text, want := range map[string]string{
		"sync=group,intervall": `"intervall" is not one of group, interval`,
		"writers=0":            `"0" is not a whole number from 1 to 4096`,
		"writers=1,,2":         `"" is not a whole number`,
		"writers=1k":           `"1k" is not a whole number`,
		"body=1,024":           "write 1024 and not 1,024",
		"body=-1":              "not a size from 1 to 4MiB",
		"segment-size=64MiBs":  "not a size from 1MiB to 1TiB",
		"segment-size=99EiB":   "not a size",
	} {
		_, err := parseFlags(text)
		require.ErrorContains(t, err, want)
	}
}

func FuzzValues(f *testing.F) {
	for _, seed := range []string{"1,32", "1.5 KiB", "group,interval", "64MiB", "1e30", "0", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		for _, p := range parameters() {
			values, _ := p.parseList(list)
			for _, value := range values {
				again, err := p.parse(Variant{p.name: value}.text(p.name))
				require.NoError(t, err)
				require.Equal(t, value, again)
			}
		}
	})
}
