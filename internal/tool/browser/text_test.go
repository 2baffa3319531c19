package browser

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheSearchBoxTellsTextFromExpressions(t *testing.T) {
	for want, list := range map[bool][]string{
		true:  {"order-7", "a.b@example.org", "out of stock in Paris", "<b>x</b>", `"a > b"`, `"amount":5`, "YWJjZA==", "id=7", "订单"},
		false: {"body.amount>1", "body.paid", `tag = "a"`, `"k" in keys`, `body contains "x"`, "queue in 1..3", `"a" == "b"`, "tag =="},
	} {
		for _, q := range list {
			_, got := plainText(q)
			require.Equal(t, want, got, q)
		}
	}
}

// The address of a valid search stays the same, whenever it is opened.
func FuzzForm(f *testing.F) {
	f.Add("q=tag+%3D%3D+'a'&since=yesterday&until=today&after=7.2&queue=1&order=oldest")
	f.Add("since=999999999999999")
	f.Add("q=a+>+>&after=-1")
	f.Fuzz(func(t *testing.T, query string) {
		parse := func(query string, now int64) *form {
			values, _ := url.ParseQuery(query)
			return parseForm("/messages", values, nil, time.Unix(now, 0))
		}
		if first := parse(query, 1.8e9); first.Wrong == "" {
			require.Equal(t, first.Address, parse(strings.TrimPrefix(first.Address, "./messages?"), 1.9e9).Address)
		}
	})
}

func FuzzFormatJSON(f *testing.F) {
	f.Add(`{"b":[12345678901234567890,{},null],"a":"x\": {"}`)
	f.Add(`]]{"cut`)
	f.Fuzz(func(t *testing.T, text string) {
		var formatted, want, got bytes.Buffer
		for _, token := range formatJSON(text) {
			formatted.WriteString(token.Text)
		}
		if json.Compact(&want, []byte(text)) == nil {
			require.NoError(t, json.Compact(&got, formatted.Bytes()))
			require.Equal(t, want.String(), got.String())
		}
	})
}

func FuzzReadableJSONKeepsItsMeaning(f *testing.F) {
	f.Add(`{"\u00e9":"\ud83d\ude00 \ud83d \\u00e9 \u0022 \u005c \n \/ \u202e"}`)
	f.Fuzz(func(t *testing.T, text string) {
		var want, got any
		readable := readableJSON(text)
		if json.Unmarshal([]byte(text), &want) == nil {
			require.NoError(t, json.Unmarshal([]byte(readable), &got))
			require.Equal(t, want, got)
		}
	})
}
