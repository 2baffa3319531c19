package config_test

import (
	"encoding/binary"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func toUTF16(order binary.AppendByteOrder, s string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestEditedFilesReadLikeCleanOnes(t *testing.T) {
	replace := func(pattern, with string) func(string) string {
		return func(s string) string { return regexp.MustCompile(pattern).ReplaceAllString(s, with) }
	}
	store := open(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))
	for name, edit := range map[string]func(string) string{
		"byte-order mark":  replace(`^`, "\uFEFF"),
		"DOS end of file":  replace(`$`, "\r\n\x1a"),
		"CRLF":             replace(`\n`, "\r\n"),
		"one line":         replace(`\s`, ""),
		"trailing commas":  replace(`\}`, ",}"),
		"line comments":    replace(`\n|$`, " // don't \"touch\" }\n"),
		"block comments":   replace(`^|,`, "$0/* 注释,\n */"),
		"single quotes":    replace(`"`, "'"),
		"bare names":       replace(`"(\w+)":`, "$1 : "),
		"quoted queue ids": replace(`(\d+):`, `"$1":`),
		"values in quotes": replace(`:(\d+|true|false)`, `:"$1"`),
		"decimal points":   replace(`:\d+`, "$0.0"),
		"other case":       replace(`Table"`, `_table"`),
	} {
		t.Run(name, func(t *testing.T) {
			for _, file := range []string{"topics.json", "subscriptionGroup.json", "consumerOffset.json", "delayOffset.json"} {
				fsys, table := memfs.New(), tableOf(file)
				clean := read(t, store, table.File())
				edited := edit(clean)
				write(t, fsys, table.File(), edited)
				require.NoError(t, config.CheckSyntax(file, []byte(edited)))
				require.Nil(t, load(t, fsys, table))
				requireText(t, clean, string(config.Encode(table)))
				save(t, fsys, table)
				requireText(t, edited, read(t, fsys, table.File()))
			}
		})
	}
}

// The expected values were measured with the classes of RocketMQ 4.9.7 and 5.3.3.
func TestValuesAreConvertedAsRocketMQDoes(t *testing.T) {
	topic := func(members string) *config.Topic {
		var topics config.Topics
		require.NoError(t, config.Decode([]byte(`{"topicConfigTable":{"A":{"perm":1},"T":{`+members+`}}}`), &topics), members)
		require.NoError(t, config.Decode(config.Encode(&topics), &topics))
		found, _ := topics.Table.Get("T")
		return found
	}
	for number, want := range map[string]int32{
		`"2"`: 2, `2.7`: 2, `"2.0"`: 2, `2E+1`: 20, `2.`: 2, `010`: 10, `+2`: 2, `2L`: 2, `2D`: 2, `"1,000"`: 1000,
		`""`: 6, `"null"`: 6, `NULL`: 6, `undefined`: 6,
	} {
		require.Equal(t, want, topic(`"perm":`+number).Perm, number)
	}
	for members, want := range map[string]int32{
		`"Perm":2`: 2, `"perm":2,"Perm":4`: 2, `"Perm":4,"perm":2`: 4, `"perm":2,"perm":4`: 4, `"$ref":"$.topicConfigTable.A"`: 1,
	} {
		require.Equal(t, want, topic(members).Perm, members)
	}
	for word, want := range map[string]bool{`"TRUE"`: true, `1`: true, `"Y"`: true, `0`: false, `2`: false, `"N"`: false} {
		require.Equal(t, want, topic(`"isOrder":`+word).Order, word)
	}
	require.Equal(t, "12", topic(`"topicName":12`).Name)
	require.Equal(t, "MULTI_TAG", topic(`"topicFilterType":1`).FilterType)
	require.Equal(t, 2, topic(`"attributes":{"a":1,"b":true,"c":null}`).Attributes.Len())

	var offsets config.ConsumerOffsets
	require.NoError(t, config.Decode([]byte(`{"offsetTable":{"T@G":{"0":1 "1":9007199254740993.0}}}`), &offsets))
	at, _ := offsets.At("T", "G", 1)
	require.Equal(t, int64(1<<53+1), at)
}

func TestAMistakeInAnEditIsAnErrorDespiteTheBackup(t *testing.T) {
	mistake := func(with string) string { return strings.Replace(goodOffsets, "1:4", with, 1) }
	for content, place := range map[string]string{
		mistake("1=4"):           `offset 19: .*line 2, column 18`,
		mistake(`1:"four"`):      `offset 20: .*line 2, column 19`,
		mistake(`"1:4`):          `closing quote .*line 2`,
		mistake("1:4，2:5"):       `found '，' .line 2`,
		mistake("1:4}"):          `line 4, column 1`,
		mistake("1:{2:4"):        `line 4, column 2`,
		`{"offsetTable":{1:4}`:   `line 1, column 21`,
		"# note\n" + goodOffsets: `found '#' .line 1, column 1`,
		toUTF16(binary.LittleEndian, "\uFEFF"+mistake("1=4")): `UTF-16 or UTF-32: save it as UTF-8`,
		toUTF16(binary.BigEndian, "\uFEFF"+goodOffsets):       `save it as UTF-8`,
		toUTF16(binary.LittleEndian, goodOffsets):             `save it as UTF-8`,
		toUTF16(binary.BigEndian, goodOffsets):                `save it as UTF-8`,
	} {
		fsys, table := memfs.New(), new(config.DelayOffsets)
		write(t, fsys, table.File(), content)
		require.False(t, config.BackupReadable(fsys, table.File()))
		write(t, fsys, table.File()+".bak", oldOffsets)
		require.True(t, config.BackupReadable(fsys, table.File()))
		_, err := config.Load(fsys, table)
		require.ErrorContains(t, err, "correct the file, or remove it to use the older config/delayOffset.json.bak", content)
		require.Regexp(t, place, err.Error())
		require.Zero(t, table.Table.Len())
	}
}

func TestAFileCutAnywhereFallsBackAndIsKept(t *testing.T) {
	topics := &config.Topics{Line: "5.3"}
	topics.Table.Set("T\x01", config.NewTopic("T"))
	whole := string(config.Encode(topics))
	for n := 1; n < len(whole); n++ {
		fsys := memfs.New()
		write(t, fsys, topics.File(), whole[:n])
		write(t, fsys, topics.File()+".bak", whole)
		require.Error(t, config.CheckSyntax(topics.File(), []byte(whole[:n])))
		require.NotNil(t, load(t, fsys, topics))
		require.NoError(t, config.SaveChanges(fsys, topics))
		requireText(t, whole, read(t, fsys, topics.File()))
		entries, err := fsys.ReadDir("config")
		require.NoError(t, err)
		require.Len(t, entries, 3)
		require.Regexp(t, `^topics\.json\.unreadable-[0-9a-f]{8}$`, entries[2].Name())
		requireText(t, whole[:n], read(t, fsys, "config/"+entries[2].Name()))
	}
}

func TestAnUnchangedTableDoesNotUndoALaterEdit(t *testing.T) {
	fsys, table := memfs.New(), new(config.DelayOffsets)
	write(t, fsys, table.File(), `{"offsetTable": {"1": 3}}`)
	load(t, fsys, table)
	const edited = `{offsetTable:{1:0}}`
	write(t, fsys, table.File(), edited)
	require.NoError(t, config.SaveChanges(fsys, config.Freeze(table)))
	requireText(t, edited, read(t, fsys, table.File()))

	table.Table.Set(1, 4)
	require.NoError(t, config.SaveChanges(fsys, config.Freeze(table)))
	requireText(t, goodOffsets, read(t, fsys, table.File()))
	requireText(t, edited, read(t, fsys, table.File()+".bak"))

	table.Table.Set(1, 3)
	require.NoError(t, config.SaveChanges(fsys, config.Freeze(table)))
	requireText(t, oldOffsets, read(t, fsys, table.File()))
}

func TestLacksTableSeesAMistypedName(t *testing.T) {
	for content, want := range map[string]bool{`{}`: false, `{OffsetTable:{}}`: false, `{"ofsetTable":{}}`: true} {
		var table config.DelayOffsets
		require.NoError(t, config.Decode([]byte(content), &table))
		require.Equal(t, want, table.LacksTable(), content)
	}
}
