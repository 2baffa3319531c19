package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
)

func TestFormIsThatOfFastjson(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"empty object", ` { } `, `{}`},
		{"members", `{"b":1,"a":"x"}`, "{\n\t\"b\":1,\n\t\"a\":\"x\"\n}"},
		{"bare keys", `{"t":{0:5, -3:7}}`, "{\n\t\"t\":{0:5,-3:7\n\t}\n}"},
		{"objects below bare keys", `{1:{"a":{}}}`, "{1:{\n\t\t\"a\":{}\n\t}\n}"},
		{"list on one line", `{"a":[1, "x" ,[]]}`, "{\n\t\"a\":[1,\"x\",[]]\n}"},
		{"list on many lines", "[\n1,2]", "[\n\t1,\n\t2\n]"},
		{"literals", `[true,false,null,-1.5e+3,0]`, `[true,false,null,-1.5e+3,0]`},
		{"escapes", `"\"\\\/\b\f\n\r\t\u0001\u6c49\ud83d\ude00"`, `"\"\\/\b\f\n\r\t\u0001汉😀"`},
		{"escapes of old versions", `"\v\0\7\x0B\'"`, `"\u000B\u0000\u0007\u000B'"`},
		{"extra commas", `{,"a":[1,],,}`, "{\n\t\"a\":[1]\n}"},
		{"bare names", `{a:1.,-:NULL}`, "{\n\t\"a\":1.,\n\t\"-\":null\n}"},
		{"zeros after the end", "{}\x00\x00", `{}`},
		{"comment marks in strings", `["a//b",'/*",]*/',"\",,"]`, `["a//b","/*\",]*/","\",,"]`},
		{"half of a pair", `"\ud83dx\ud83d\u0041"`, `"` + "�" + `x` + "�" + `A"`},
		{"bytes that are no UTF-8", "\"\xD6\xD0\"", "\"\xD6\xD0\""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := config.Rewrite([]byte(tt.text))
			require.NoError(t, err)
			require.Equal(t, tt.want, string(got))
			again, err := config.Rewrite(got)
			require.NoError(t, err)
			require.Equal(t, tt.want, string(again))
		})
	}
}

func TestParseRejects(t *testing.T) {
	for _, tt := range []struct{ text, want string }{
		{"", "empty"},
		{"\x00", "zero bytes"},
		{"{", "the text ends too early: a name is expected"},
		{"[1", "the text ends too early"},
		{`{"a"`, "the text ends too early: a colon is expected"},
		{`{"a":`, "the text ends too early: a value is expected"},
		{`{"a":,}`, "a value is expected"},
		{`{"a":1 "b":2}`, `a comma is expected, found '"' (line 1, column 8)`},
		{`{"a" 1}`, "a colon is expected, found '1'"},
		{`{"a":b}`, `a string in quotes is expected, found "b" (line 1, column 6)`},
		{`{{}:1}`, "found an object"},
		{`{ /* a }`, "the comment has no closing */ (line 1, column 3)"},
		{`nul`, `"nul" is not a complete value`},
		{`-`, `"-" is not a complete value`},
		{`1e`, `"1e" is not a complete value`},
		{`{} x`, "more text"},
		{"{}\x00x", "more text"},
		{`"abc`, "the text ends too early: a closing quote"},
		{`"abc\n`, "the text ends too early: a closing quote"},
		{`"abc\`, "the text ends too early: a closing quote"},
		{"\"a\x00\"", "control character 0x00"},
		{"\"\\n\n\"", "control character 0x0a"},
		{`"\q"`, "invalid escape"},
		{`"\u12"`, "invalid escape"},
		{`"\xg0"`, "invalid escape"},
		{strings.Repeat("[", 100), "more than 64 levels"},
	} {
		_, err := config.Rewrite([]byte(tt.text))
		require.ErrorContains(t, err, tt.want, "%q", tt.text)
	}
}
