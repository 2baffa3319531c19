package workload

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

const smallest = "topic.a.share=1\ntopic.a.queues=2\ntopic.a.bodies=100\n"

func TestFilesAsPeopleSaveThem(t *testing.T) {
	text := string(mixed().text())
	wide := func(order binary.AppendByteOrder) string {
		var b []byte
		for _, r := range "\ufeff" + text {
			b = order.AppendUint16(b, uint16(r))
		}
		return string(b)
	}
	for name, saved := range map[string]string{
		"plain": text, "BOM": "\ufeff" + text, "no final newline": strings.TrimSpace(text),
		"CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "CR": strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16LE": wide(binary.LittleEndian), "UTF-16BE": wide(binary.BigEndian),
		"comments": strings.ReplaceAll(text, "\n", " # why\n\t"), "percent": strings.ReplaceAll(text, ":90", ":90%,"),
	} {
		file := filepath.Join(t.TempDir(), "traffic")
		require.NoError(t, os.WriteFile(file, []byte(saved), 0o600))
		p, err := Load(file)
		require.NoError(t, err, name)
		require.Equal(t, mixed(), p, name)
	}
}

func TestBadFilesAreRefused(t *testing.T) {
	many := func(line string) string {
		var text []byte
		for i := range 300 {
			text = fmt.Appendf(text, line, i)
		}
		return string(text)
	}
	file := filepath.Join(t.TempDir(), "traffic")
	for _, tt := range [][2]string{
		{"brust=2", `line 4: "brust": unknown key: expected rate, burst`},
		{"topic.a.key=2", "line 4.*unknown key"},
		{"topic.a.share=2", "line 4.*already set in line 1"},
		{"b\x00u\x00", "line 4 has a zero byte"},
		{"burst=0", "line 4.*from 1 to 10000"},
		{"rate=NaN", "line 4.*expected a number"},
		{"topic.a.keys=1,5", "line 4.*such as 1.5"},
		{"topic.b.bodies=1,024", "line 4.*without units or separators"},
		{"topic.b.bodies=1 024", "line 4.*BYTES:SHARE"},
		{"topic.b.bodies=4194305", "line 4.*to 4194304"},
		{"topic.b.bodies=1:0", "line 4.*from 0.000001"},
		{"topic.b.bodies=", "line 4.*1 to 64 sizes"},
		{"topic.b.share=1", "line 4.*add topic.b.queues"},
		{"topic.b/c.share=1", "line 4.*expected a name"},
		{"topic.SCHEDULE_TOPIC_XXXX.share=1", "line 4.*does not reserve"},
		{"topic.b.share=1\ntopic.b.queues=9999\ntopic.b.bodies=1", "line 5.*at most 10000 queues"},
		{"group.g.lag=1\ngroup.g.topic=b", "line 5.*a topic of this file"},
		{many("topic.t%d.share=1\n"), "line 259.*at most 256 topics"},
		{many("group.g%d.lag=1\n"), "line 68.*at most 64 groups"},
		{strings.Repeat("#", maxFile), "larger than the limit"},
	} {
		require.NoError(t, os.WriteFile(file, []byte(smallest+tt[0]), 0o600))
		_, err := Load(file)
		require.ErrorContains(t, err, file)
		require.Regexp(t, tt[1], err.Error())
	}
	_, err := parse("")
	require.ErrorContains(t, err, "at least one topic")
}

func FuzzParse(f *testing.F) {
	f.Add(smallest)
	f.Add(string(mixed().text()))
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parse(text)
		if err != nil {
			return
		}
		again, err := parse(string(p.text()))
		require.NoError(t, err)
		require.Equal(t, p, again)
		require.True(t, message.ValidTopic(p.Source(1).Next().Topic))
	})
}
