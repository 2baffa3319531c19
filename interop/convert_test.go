//go:build interop

package interop_test

import (
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/message"
)

// The default run converts one store for each release. INTEROP=all converts every golden store for both.
func TestRealBrokersServeConvertedStores(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	quick := map[string]string{"4.9.7": "dledger-4.9.7", "5.3.3": "rocksdb-5.3.3"}
	for _, name := range golden.Modes() {
		for _, l := range wireLines()[1:] {
			if everything() || quick[l.version] == name {
				t.Run(name+" to "+l.version, func(t *testing.T) { convertAndServe(t, name, l) })
			}
		}
	}
}

func convertAndServe(t *testing.T, name string, l wireLine) {
	mode, dir := golden.LoadMode(t, name), filepath.Join(t.TempDir(), "plain")
	source, err := read.Open(os.DirFS(golden.UnpackMode(t, name)))
	require.NoError(t, err)
	report, err := convert.Store(t.Context(), source, dir, &convert.Options{
		Dialect: l.version[:3], QueueSegmentSize: int64(mode.Config["mappedFileSizeConsumeQueue"].(float64)),
	})
	require.NoError(t, err)

	l.serveStore(t, dir, mode)
	want := bodySums(mode)
	requireServed(t, want)
	requireProgress(t, mode)

	records := mode.Raw.CommitLog.Records
	old := records[slices.IndexFunc(records, func(r golden.ModeRecord) bool {
		return r.Properties[message.PropertyKeys] != "" && !strings.HasPrefix(r.Topic, names.RetryPrefix) &&
			want[queueName{r.Topic, r.QueueID}][r.QueueOffset] == r.BodyMD5
	})]
	byKey := ask(t, patience, realBroker, remoting.NewRequest(remoting.QueryMessage,
		remoting.String("topic", old.Topic), remoting.String("key", strings.Fields(old.Properties[message.PropertyKeys])[0]),
		remoting.Int("maxNum", 1), remoting.Int("beginTimestamp", 0), remoting.Int("endTimestamp", 1<<62)))
	require.Equal(t, remoting.Success, byKey.Code, byKey.Remark)
	byID := ask(t, patience, realBroker, remoting.NewRequest(remoting.ViewMessageByID,
		remoting.String("topic", old.Topic), remoting.Int("offset", old.PhysicalOffset)))
	if report.Moved && old.PhysicalOffset != 0 { // a real broker maps offset 0 to its first record
		require.NotEqual(t, remoting.Success, byID.Code, "an old offset id must not find another message")
	} else {
		r, err := commitlog.Decode(byID.Body)
		require.NoError(t, err, byID.Remark)
		require.Equal(t, old.BodyMD5, fmt.Sprintf("%x", md5.Sum(r.Body)))
	}
	makeTopic(t, realBroker, old.Topic) // the broker accepts a new message
}
