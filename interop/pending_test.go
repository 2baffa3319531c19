//go:build interop

package interop_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// A real broker leaves waiting work, storectl ends some of it, and the real broker goes on.
func TestRealBrokersHonourWhatAnOperatorHasEnded(t *testing.T) {
	t.Run("3.1.4", func(t *testing.T) {
		t.Parallel()
		storectl, dir, j := tool(t), t.TempDir(), startJVM(t, lines()[0])
		settings := map[string]string{"tranRedoLogMapedFileSize": strconv.Itoa(txRedo), "checkTransactionMessageEnable": "true"}
		b := &txBook{open: map[int64]*message.Message{}, group: map[int64]string{}}
		j.open(t, dir, small, settings)
		puts := j.put(t, []step{{prepared("java", 0)}, {prepared("java", 1)}, {prepared("java", 2)}})
		b.prepare(puts[2].Message, puts[2].PhysicalOffset)
		plain := prepared("plain", 0)
		plain.Topic, plain.SysFlag = "Plain", 0
		j.put(t, []step{{plain}}) // its queue shows the size of queue files
		j.shutdown(t)
		j.halt(t) // it keeps the files mapped, so storectl would refuse them
		storectl("pending", "commit", dir, "--key", "java-0")
		storectl("pending", "rollback", dir, "--key", "java-1")
		j = startJVM(t, lines()[0])
		j.open(t, dir, small, settings)
		b.checkJava(t, j)
		require.Len(t, j.pull(t, "Transactions", 0), 1)
		require.Empty(t, j.pull(t, "Transactions", 1))
		j.shutdown(t)
	})
	inShifts(t, wireLines()[2], "clean", func(t *testing.T, s *shifts) {
		storectl := tool(t)
		prepare := func(key string) {
			const fields = "a=PG b=%s c=TBW102 d=1 e=0 f=4 g=%d h=0 i=UNIQ_KEY\x01%s\x02TRAN_MSG\x01true\x02PGROUP\x01PG"
			_, err := s.request(pairMaster, remoting.SendMessageV2, fmt.Sprintf(fields, timedTopic, time.Now().UnixMilli(), key), []byte(key))
			require.NoError(t, err)
		}
		awaitGivenUp := func(n int) {
			eventually(t, answerTime, s.master, fmt.Sprint(n, " given-up transactions"), func() bool {
				resp, err := s.request(pairMaster, remoting.GetMaxOffset, "topic=TRANS_CHECK_MAX_TIME_TOPIC queueId=0", nil)
				return err == nil && resp.Fields.Get("offset") == strconv.Itoa(n)
			})
		}
		impatient := map[string]string{"transactionCheckInterval": "500", "transactionTimeOut": "500", "transactionCheckMax": "1"}
		s.beginReal(impatient)
		prepare("delivered")
		prepare("dismissed")
		awaitGivenUp(2)
		s.end(false)
		s.beginReal(map[string]string{"transactionCheckInterval": "3600000"})
		for _, key := range []string{"committed", "rolled-back", "open"} {
			prepare(key)
		}
		s.set("cancelled", 60*time.Second)
		s.set("kept", 62*time.Second)
		s.end(false)
		for _, line := range []string{"commit --key committed --key delivered", "rollback --key rolled-back --key dismissed", "cancel --key cancelled"} {
			out := storectl(append(strings.Fields("pending "+line), s.masterDir, "--json")...)
			require.Equal(t, strings.Count(line, "--key"), strings.Count(out, "\n"), out)
		}
		s.beginReal(impatient)
		awaitGivenUp(3) // the broker has passed the two ended transactions, which come first
		s.await("kept")
		requireBodies(t, s.arrived, false, "committed", "delivered", "kept")
		s.end(false)
		left := storectl("pending", s.masterDir, "--json")
		require.Equal(t, 1, strings.Count(left, "\n"), left)
		require.Contains(t, left, `"uniqKey":"open"`)
	})
}
