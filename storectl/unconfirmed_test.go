package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// A SYNC_MASTER without a slave stores each message, and confirms none.
func TestVerbsReportUnconfirmedMessagesAndStoreThemOnce(t *testing.T) {
	t.Parallel()
	from, lines := source(t, 50), filepath.Join(golden.TempDir(t), "lines")
	require.NoError(t, os.WriteFile(lines, []byte(numberedLines(1, 50)), 0o600))
	const counted = "50 messages were stored, but the broker could not confirm"
	for _, tt := range []struct {
		line, out, errOut string
		stored            int64
	}{
		{"send -t T body", "SLAVE_NOT_AVAILABLE", "the message is stored, but not confirmed", 1},
		{"send -t T body --count 50", `"sent":50,"failed":0,"unsafe":50,`, counted, 50},
		{"send -t T --file LINES", `"sent":50,"failed":0,"unsafe":50,`, counted, 50},
		{"import EXPORT --cursor CURSOR", `"sent":50,"failed":0,`, counted, 50},
		{"resend STORE --topic T --cursor CURSOR", `"sent":50,"failed":0,`, counted, 50},
	} {
		t.Run(tt.line, func(t *testing.T) {
			mq := rocketstoretest.StartWith(t, &rocketstoretest.Options{Topics: []string{"T"}, Broker: broker.Options{SyncMaster: true}})
			files := strings.NewReplacer("LINES", lines, "STORE", from, "EXPORT", exportOf(t, from), "CURSOR", filepath.Join(golden.TempDir(t), "cursor"))
			args := []string{}
			for word := range strings.FieldsSeq(tt.line + " --json --timeout 1m -n " + mq.NameServerAddr()) {
				args = append(args, files.Replace(word))
			}
			status, out, errOut := call(t, args...)
			require.Equal(t, cli.StatusFindings, status, errOut)
			require.Contains(t, out, tt.out)
			require.Contains(t, errOut, tt.errOut)
			if strings.Contains(tt.line, "CURSOR") {
				require.Contains(t, mustWork(t, args...), `"sent":0,`)
			}
			_, end := mq.Store().Bounds()
			require.NoError(t, mq.Store().WaitDispatched(t.Context(), end))
			var stored int64
			for id := range int32(4) {
				q, _ := mq.Store().Queue("T", id)
				stored += q.Max
			}
			require.Equal(t, tt.stored, stored)
		})
	}
}

func TestTheTableOfSendCountsUnconfirmedMessages(t *testing.T) {
	t.Parallel()
	mq := rocketstoretest.StartWith(t, &rocketstoretest.Options{Topics: []string{"T"}, Broker: broker.Options{SyncMaster: true}})
	_, out, errOut := call(t, "send", "-t", "T", "body", "--count", "50", "--timeout", "1m", "-n", mq.NameServerAddr())
	require.Regexp(t, `SENT +FAILED +UNCONFIRMED .*\n +50 +0 +50 `, out)
	require.Contains(t, errOut, "SYNC_MASTER")
	require.NotContains(t, errOut, "\r", "only a terminal gets the progress bar")
}
