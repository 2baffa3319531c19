package transfer

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

// sample returns message n of a queue in which message n lies at physical offset 1000*n.
func sample(n int64) *commitlog.Record {
	body := fmt.Appendf(nil, "m%d", n)
	return &commitlog.Record{
		Magic: commitlog.MagicV1, Topic: []byte("T"), QueueOffset: n, PhysicalOffset: 1000 * n, StoreTimestamp: 1700000000000 + n,
		Body: body, BodyCRC: message.CRC(body), Properties: []byte("TAGS\x01é}\"😀\x02KEYS\x01k\xff\x02"),
	}
}

func lineOf(t testing.TB, r *commitlog.Record) string {
	t.Helper()
	b, err := json.Marshal(NewLine(r, r.AppendTo(nil)))
	require.NoError(t, err)
	return string(b) + "\n"
}

// edit appends fields to a line. They override earlier fields of the same name.
func edit(line, fields string) string { return strings.TrimSuffix(line, "}\n") + "," + fields + "}\n" }

// readAll returns the bytes of all records.
func readAll(in io.Reader) (all []byte, err error) {
	for r, err := range Read(in) {
		if err != nil {
			return all, err
		}
		all = r.AppendTo(all)
	}
	return all, nil
}

func inUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestEveryWayOfSavingGivesTheSameRecords(t *testing.T) {
	a, b := lineOf(t, sample(0)), lineOf(t, sample(1))
	raw := sample(1).AppendTo(sample(0).AppendTo(nil))
	var pretty bytes.Buffer
	require.NoError(t, json.Indent(&pretty, []byte("["+a+","+b+"]"), "", "  "))
	for name, input := range map[string]string{
		"lines":              a + b,
		"raw":                string(raw),
		"blank lines, CRLF":  strings.ReplaceAll("\n "+a+"\n"+b, "\n", "\r\n"),
		"no line ends":       strings.ReplaceAll(a+b, "\n", ""),
		"PowerShell":         inUTF16("\ufeff"+a+b, binary.LittleEndian),
		"UTF-16 big-endian":  inUTF16("\ufeff"+a+b, binary.BigEndian),
		"a mark":             "\ufeff" + a + b,
		"jq -s":              pretty.String(),
		"joined arrays":      "[" + a + "][][" + b + "]",
		"respelled numbers":  edit(a, `"queueId":"0","storeTimestamp":1.7e12`) + edit(b, `"queueOffset":1.0,"tags":null`),
		"a long extra field": edit(a, `"note":{"x":"`+strings.Repeat("x", 3*bufferSize)+`"}`) + b,
	} {
		got, err := readAll(iotest.HalfReader(strings.NewReader(input)))
		require.NoError(t, err, name)
		require.Equal(t, raw, got, name)
	}
}

func TestBadInputIsRefusedWithItsPlace(t *testing.T) {
	a, damaged := lineOf(t, sample(0)), sample(1)
	damaged.BodyCRC++
	for input, want := range map[string]string{
		a + "\n" + a[:40]:                    "record 2: line 3: the input ends in the middle",
		"[" + a:                              "ends in the middle",
		inUTF16(a, binary.BigEndian):         "UTF-16 without a byte order mark",
		a + "\ufeff" + a:                     `line 2: invalid JSON: invalid character '\ufeff'`,
		a + "# part 2\n" + a:                 "without comments",
		a + "\n7\n" + a:                      "line 3: invalid JSON: found 7",
		a + edit(a, " "):                     "line 2: invalid JSON",
		"\x1f\x8b\x08\x00":                   "unpack a packed file",
		a + "\n{\n}\n" + a:                   `line 3: the field "record"`,
		string(sample(0).AppendTo(nil)[:50]): "record 1: the input ends in the middle",
		a + "looked at":                      "line 2: invalid JSON: invalid character 'l'",
		a[:120] + "\n" + a[120:]:             `line 1: invalid JSON: invalid character '\n' in string`,
		a + lineOf(t, damaged):               "line 2: body CRC",
		`{"topic":"T"}`:                      `"record" is missing`,
		"PK\x03\x04":                         "unpack a packed file",
		edit(a, `"topic":" "`):               "invalid topic",
		edit(a, `"topic":7`):                 `"topic" must be text`,
		edit(a, `"topic":"SELF_TEST_TOPIC"`): "reserved",
		edit(a, `"storeTimestamp":17e8`):     "must be in ms",
		"/* x */" + a:                        "without comments",
		edit(a, `"body":"aGk="`):             `remove "body"`,
		edit(a, `"properties":{"KEYS":"z"}`): `remove "properties"`,
		edit(a, `"queueId":-1`):              "whole number",
		edit(a, `"queueId":1.5`):             "whole number",
		edit(a, "\"tags\":\"caf\xe9\""):      "save the file as UTF-8",
		edit(a, `"tags":"a\u0001"`):          `"tags": `,

		edit(a, `"keys":"`+strings.Repeat("k", 1<<15)+`"`): "too long",
	} {
		_, err := readAll(strings.NewReader(input))
		require.ErrorContains(t, err, want)
	}
}

// endless is an input of letters that never ends.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return copy(p, bytes.Repeat([]byte("A"), len(p))), nil }

func TestAnOversizedMessageIsRefusedBeforeItsEnd(t *testing.T) {
	longtest.Only(t)
	for _, start := range []string{`[{"record":"`, `{"record":"`, "\x40\x00\x00\x00\xda\xa3\x20\xa7"} {
		_, err := readAll(io.MultiReader(strings.NewReader(start), endless{}))
		require.ErrorIs(t, err, ErrTooLarge)
		require.NotContains(t, err.Error(), "invalid JSON")
	}
}

func TestEditsChangeTheRecord(t *testing.T) {
	for fields, want := range map[string]map[string]string{
		`"tags":"new","keys":["a","b"]`: {"TAGS": "new", "KEYS": "a b"},
		`"tags":"","key":"a"`:           {"KEYS": "a"},
	} {
		b, err := readAll(strings.NewReader(edit(lineOf(t, sample(0)), `"topic":"Orders","queueId":"3",`+fields)))
		require.NoError(t, err)
		r, err := commitlog.Decode(b)
		require.NoError(t, err)
		require.Equal(t, "Orders/3 m0", fmt.Sprintf("%s/%d %s", r.Topic, r.QueueID, r.Body))
		require.Equal(t, want, message.Properties(r.Properties).Map())
	}
}

func FuzzRead(f *testing.F) {
	line := edit(lineOf(f, sample(0)), `"topic":"U","tags":"x"`)
	f.Add([]byte(line))
	f.Add([]byte(inUTF16("\ufeff["+line+"]", binary.LittleEndian)))
	f.Add(sample(0).AppendTo(nil))
	f.Fuzz(func(t *testing.T, input []byte) {
		accepted, _ := readAll(bytes.NewReader(input))
		again, err := readAll(bytes.NewReader(accepted))
		require.NoError(t, err)
		require.Equal(t, accepted, again)
	})
}

// cycle is a reader that repeats its text for ever.
type cycle string

func (c cycle) Read(b []byte) (int, error) { return copy(b, c), nil }

func TestEndlessBlanksAreRefused(t *testing.T) {
	var last error
	for _, err := range Read(cycle(strings.Repeat(" ", 1<<16))) {
		last = err
	}
	require.ErrorContains(t, last, "line 1: ")
	require.ErrorContains(t, last, "limit of 96 MiB")
}
