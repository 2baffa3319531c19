//go:build interop

package interop_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// startRclone serves the bucket "archive" in the test's network namespace, and points the environment at it.
func startRclone(t *testing.T) {
	const addr = "127.0.0.1:8334"
	data := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(data, "archive"), 0o700))
	server := startProcess(t, exec.Command("rclone", "serve", "s3", data, "--addr", addr, "--auth-key", "testkey,testsecret", "--config", os.DevNull), false)
	eventually(t, answerTime, server, "rclone listens", func() bool { return strings.Contains(server.log.String(), addr) })
	for name, value := range map[string]string{
		"ENDPOINT_URL_S3": "http://" + addr, "ACCESS_KEY_ID": "testkey", "SECRET_ACCESS_KEY": "testsecret", "SESSION_TOKEN": "", "REGION": "us-east-1",
	} {
		t.Setenv("AWS_"+name, value)
	}
}

// reportedUpload returns the last offset that backup --follow has printed.
func reportedUpload(uploader *javaProcess) int64 {
	var status struct{ Uploaded int64 }
	for line := range strings.Lines(uploader.log.String()) {
		_ = json.Unmarshal([]byte(line), &status) // the first and the last line may be cut off
	}
	return status.Uploaded
}

func TestARealBrokerServesTheBackupOfAKilledAndDeletedOne(t *testing.T) {
	if _, err := exec.LookPath("rclone"); err != nil {
		missing(t, "rclone is not on the path")
	}
	if !inNamespace(t) {
		return
	}
	const url = "s3://archive/broker-a"
	startRclone(t)
	p := pairWithRealMaster(t, wireLines()[2])
	require.Equal(t, "5.3.3", p.line.version)
	p.fill("Read", 30)
	p.must(remoting.PullMessage, "consumerGroup=G topic=Read queueId=0 queueOffset=0 maxMsgNums=1 sysFlag=5 commitOffset=7 "+
		"suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG")
	eventually(t, answerTime, p.master, "the broker saves the offset", func() bool {
		text, _ := os.ReadFile(filepath.Join(p.masterDir, "config", "consumerOffset.json"))
		return bytes.Contains(text, []byte("Read@G"))
	})

	uploader := p.startStorectl("backup", p.masterDir, url, "--follow", "--backup-interval", "100ms", "--report-every", "100ms", "--json")
	sent := 0
	for range 4 { // so that several rounds end while the broker writes
		goal := p.logEnd(pairMaster) + pairSegment
		eventually(t, answerTime, uploader, "the upload follows", func() bool {
			for range 100 {
				sent++
				require.NoError(t, p.send("Orders"+strconv.Itoa(sent%3), 1+sent%3000))
			}
			return reportedUpload(uploader) >= goal
		})
	}
	p.stop(uploader, syscall.SIGKILL)
	p.stop(p.master, syscall.SIGKILL)
	require.NotRegexp(t, "WARN|ERROR|testkey|testsecret", uploader.log.String())
	want := sumsBefore(t, p.masterDir, reportedUpload(uploader))
	require.Len(t, want, 4)
	require.NoError(t, os.RemoveAll(p.masterDir))

	p.storectl("backup", "prune", url)
	p.storectl("backup", "verify", url)
	p.storectl("restore", url, p.masterDir)
	p.storectl("check", p.masterDir)
	p.bootMaster()
	requireServed(t, want)
	require.Equal(t, "7", p.must(remoting.QueryConsumerOffset, "consumerGroup=G topic=Read queueId=0").Fields.Get("offset"))
	p.must(remoting.QueryMessage, "topic=Orders1 key=k2 maxNum=1 beginTimestamp=0 endTimestamp=9000000000000")
	p.fill("Read", 1)
	p.storectl("backup", p.masterDir, url)
	p.storectl("backup", "verify", url, "--store", p.masterDir)
	t.Logf("%d messages sent, uploaded up to offset %d", sent, reportedUpload(uploader))
}

// sumsBefore returns the sums of the bodies before a physical offset.
func sumsBefore(t *testing.T, dir string, end int64) map[queueName]map[int64]string {
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	sums := map[queueName]map[int64]string{}
	for r, err := range d.Log(t.Context(), read.LogRange{To: end}, func(finding.Finding) {}) {
		require.NoError(t, err)
		q := queueName{string(r.Topic), r.QueueID}
		if sums[q] == nil {
			sums[q] = map[int64]string{}
		}
		sums[q][r.QueueOffset] = md5Hex(r.Body)
	}
	return sums
}
