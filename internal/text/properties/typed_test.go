package properties_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/text/properties"
)

func TestValuesAreReadAsPeopleTypeThem(t *testing.T) {
	for typed, want := range map[string]string{
		"/data/store \t":        "/data/store",
		"\u00a0/data\u3000":     "/data",
		`kept\  `:               "kept ",
		`D:\data\store`:         `D:\data\store`,
		`D:\rocketmq\temp\new `: `D:\rocketmq\temp\new`,
		`c:\users\me`:           `c:\users\me`,
		`D:\data\`:              `D:\data\`,
		`D:\\data\`:             `D:\data\`,
		`D:\\data\store`:        `D:\data\store`,
		`D\:\\data\\\u6570`:     `D:\data\数`,
		`.\target`:              `.\target`,
		`data\store`:            `data\store`,
		`\\nas\mq\test`:         `\\nas\mq\test`,
		"D:\\a,\\\n  E:\\new":   `D:\a,E:\new`,
	} {
		var k knobs
		_, err := properties.Apply(&k, settings(), "name="+typed+"\nsize=3\n")
		require.NoError(t, err, typed)
		require.Equal(t, knobs{name: want, size: 3}, k, typed)
		pairs, err := properties.Parse(string(properties.Append(nil, "name", want)))
		require.NoError(t, err)
		require.Equal(t, want, pairs[0].Value)
	}
	_, err := properties.Apply(&knobs{}, settings(), `name=mq\temp`)
	require.ErrorContains(t, err, `write / or \\`)
}

func TestEveryWayToSaveAFileGivesTheSameSettings(t *testing.T) {
	const clean = "name=a\nloud=false\nsize=3\n"
	wide := strings.Join(strings.Split(clean, ""), "\x00")
	for name, text := range map[string]string{
		"byte-order mark":     "\ufeff" + clean,
		"joined files":        "\ufeff# one\nname=a\n\ufeffloud=false\nsize=3",
		"blanks and capitals": " name = a \r\nloud=FALSE\t\r\nsize\u00a0= 3 \r\n",
		"a line overridden":   "size=many\n" + clean,
		"a value left open":   clean + "waitMillis=\n",
	} {
		edited, err := properties.Edit(text, []properties.Pair{{Name: "name", Value: "b"}})
		require.NoError(t, err, name)
		for want, text := range map[string]string{"a": text, "b": edited} {
			var k knobs
			unknown, err := properties.Apply(&k, settings(), text)
			require.NoError(t, err, name)
			require.Empty(t, unknown, name)
			require.Equal(t, knobs{name: want, quiet: true, size: 3}, k, name)
		}
	}
	_, err := properties.Parse(clean + wide)
	require.ErrorContains(t, err, "line 4: found a zero byte")
}

func TestAFileAboveTheLimitIsRefused(t *testing.T) {
	_, err := properties.Parse(strings.Repeat("#", properties.MaxSize+1))
	require.ErrorContains(t, err, "limit of 4 MiB")
	require.ErrorIs(t, err, properties.ErrSyntax)
	_, err = properties.Parse(strings.Repeat("#", properties.MaxSize))
	require.NoError(t, err)
}
