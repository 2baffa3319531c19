package halves_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// openForeign folds a log with one record for each word, at the physical offsets 0, 1 and so on. A word is a kind, an id and a
// number: the born time, or the offset in an op message.
func openForeign(log string) (open []int64) {
	var f halves.Foreign
	for at, word := range strings.Fields(log) {
		kind, rest, _ := strings.Cut(word, ":")
		id, number, _ := strings.Cut(rest, ":")
		r := commitlog.Record{
			PhysicalOffset: int64(at), BornTimestamp: int64(message.HashString(number)),
			Topic:      []byte(map[string]string{"half": names.RocksDBHalfTopic, "op": names.RocksDBOpTopic, "copy": names.HalfTopic}[kind]),
			Properties: fmt.Appendf(nil, "REAL_TOPIC\x01Pay\x02UNIQ_KEY\x01%s\x02__transactionId__\x01%[1]s\x02TRANS_OFFSET\x01%s\x02", id, number),
		}
		if kind == "commit" {
			r.SysFlag = message.FlagCommit
		}
		f.Fold(&r)
	}
	for _, h := range f.Open() {
		open = append(open, h.PhysicalOffset)
	}
	return open
}

func TestWhichForeignTransactionsAreOpen(t *testing.T) {
	for log, want := range map[string][]int64{
		"half:a half:b op:a:0":                     {1},
		"half:a half:b op:b:0":                     {0}, // the records have moved
		"half:a half:a op:a:1 op:a:1":              {0},
		"half:a half:a op:a:9 op:a:9":              {1},
		"half:a:1 half:a:2 commit:a:2 op:a:9":      {0},
		"half:a half:b half:c commit:a copy:b":     {2},
		"op:a:1 half:a op:a:x commit:a:another-ms": {1},
		"half half op::1":                          {0},
	} {
		require.Equal(t, want, openForeign(log), log)
	}
}

func FuzzForeign(f *testing.F) {
	f.Add("half:a half:a op:a:1 commit:a copy:b op::-1")
	f.Fuzz(func(t *testing.T, log string) {
		require.Contains(t, openForeign(log+" half:a"), int64(len(strings.Fields(log))), "nothing ends a later half message")
	})
}
