package broker_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/workqueue"
)

// openingLog opens and closes a broker, and returns its log.
func openingLog(t *testing.T, o broker.Options) string {
	t.Helper()
	var log bytes.Buffer
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	require.NoError(t, b.Shutdown(t.Context()))
	return log.String()
}

func TestTheLogSaysWhatOpeningCutAndWhichBackupItUsed(t *testing.T) {
	o := small("4.9")
	o.Store.FS, o.Dir, o.Store.SegmentSize = nil, t.TempDir(), 1<<16
	require.NotContains(t, openingLog(t, o), "WARN")
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	put, err := b.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("whole")})
	require.NoError(t, err)
	require.NoError(t, b.Shutdown(t.Context()))

	segment, topics := filepath.Join(o.Dir, "commitlog", "00000000000000000000"), filepath.Join(o.Dir, "config", "topics.json")
	content, err := os.ReadFile(segment)
	require.NoError(t, err)
	copy(content[put.Size:], content[:20])
	require.NoError(t, os.WriteFile(segment, content, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(o.Dir, "abort"), nil, 0o600))
	require.NoError(t, os.Rename(topics, topics+".bak"))
	require.NoError(t, os.WriteFile(topics, nil, 0o600))
	log := openingLog(t, o)
	require.Contains(t, log, fmt.Sprintf(`"recovery cut the commit log" offset=%d`, put.Size))
	require.Regexp(t, `WARN.*"backup used" file=config/topics.json`, log)
}

func TestTheLogNamesUnreadFiles(t *testing.T) {
	log := openingLog(t, broker.Options{Name: "broker-a", Dir: golden.Unpack(t, "rocketmq-5.3.3/timer")})
	require.Regexp(t, `does not read.*config/consumerFilter.json`, log)
	require.NotRegexp(t, `WARN.*(timed|timerwheel|timerlog|timercheck)`, log)
}

func TestAStoreWithoutTopicSettingsOffersItsQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small("4.9")
		s, err := rocketstore.Open("", &o.Store)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", QueueID: 11, Body: []byte("imported")})
		require.NoError(t, errors.Join(err, s.Close(t.Context())))
		w := newWorld(t, o)
		require.Equal(t, []string{"imported"}, bodies(t, w.peer().pull(pulling{topic: "T", queue: 11})))
		w.peer().call(remoting.Success, remoting.DeleteTopicInBroker, "topic", "T")
		w.stop()
		w.start()
		require.Equal(t, remoting.TopicNotExist, w.peer().pull(pulling{topic: "T"}).Code)
	})
}

func TestAQueueThatIsNewerThanTheTableOfAWorkQueueIsOffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := small("4.9")
		s, err := rocketstore.Open("", &o.Store)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("job")})
		require.NoError(t, err)
		q, err := workqueue.Open(s, "T", "workers", nil)
		require.NoError(t, err)
		jobs, err := q.Receive(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, errors.Join(jobs[0].Ack(t.Context()), q.Close(t.Context()), s.Close(t.Context())))

		s, err = rocketstore.Open("", &o.Store)
		require.NoError(t, err)
		_, err = s.Put(t.Context(), &message.Message{Topic: "T", QueueID: 11, Body: []byte("later")})
		require.NoError(t, errors.Join(err, s.Abandon()))
		require.Equal(t, []string{"later"}, bodies(t, newWorld(t, o).peer().pull(pulling{topic: "T", queue: 11})))
	})
}

func TestASizeThatContradictsTheStoreIsAWrongOption(t *testing.T) {
	o := small("4.9")
	b, err := broker.New(t.Context(), &o)
	require.NoError(t, err)
	_, err = b.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x")})
	require.NoError(t, err)
	require.NoError(t, b.Shutdown(t.Context()))
	o.Store.SegmentSize = 1 << 20
	_, err = broker.New(t.Context(), &o)
	require.ErrorIs(t, err, rocketstore.ErrOptions)
	require.NotErrorIs(t, err, rocketstore.ErrCorrupt)
	require.ErrorContains(t, err, "mappedFileSizeCommitLog")
}

func TestABrokerWaitsForTheOldOneBeforeItOpensItsPort(t *testing.T) {
	o := small("4.9")
	o.Port = int(netip.MustParseAddrPort(testport.Addr(t)).Port())
	old, err := broker.Start(t.Context(), &o)
	require.NoError(t, err)
	o.Store.LockWait = time.Millisecond
	_, err = broker.Start(t.Context(), &o)
	require.ErrorIs(t, err, rocketstore.ErrLocked)

	stopped := make(chan error)
	time.AfterFunc(10*time.Millisecond, func() { stopped <- old.Shutdown(t.Context()) })
	o.Store.LockWait = time.Minute
	b, err := broker.Start(t.Context(), &o)
	require.NoError(t, <-stopped)
	require.NoError(t, err)
	require.NoError(t, b.Shutdown(t.Context()))
}

func TestAGroupGetsAllNewMessagesAfterItsOffsetWasCopiedWithoutTheLog(t *testing.T) {
	var log bytes.Buffer
	o := small("4.9")
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	require.NoError(t, o.Store.FS.MkdirAll("config", 0o750))
	require.NoError(t, safefile.Replace[mappedfile.File](o.Store.FS, config.ConsumerOffsetsFile, []byte(`{"offsetTable":{"T@CG":{0:5}}}`), 0o640))
	inWorld(t, o, func(t *testing.T, w *world) {
		p, sent := w.peer(), []string{"a", "b", "c", "d", "e", "f", "g"}
		p.puts("T", sent...)
		require.Equal(t, "0", p.ask(remoting.QueryConsumerOffset, queueFields("T", 0)...).Fields.Get("offset"))
		require.Equal(t, sent, bodies(t, p.pull(pulling{group: "CG", topic: "T", count: 32})))
	})
	require.Regexp(t, `WARN.*"offset past the end" file=config/consumerOffset.json.*group CG has read T/0 up to 5.*the group continues at 0`, log.String())
}

func TestTheLogDoesNotCallTheBrokersOwnFilesUnread(t *testing.T) {
	o := small("4.9")
	o.Store.FS, o.Dir = nil, t.TempDir()
	t.Chdir(o.Dir)
	o.Store.LogDirs = []string{"messages", filepath.Join(o.Dir, "disks", "second")}
	o.ACL, o.ACLFile = true, "plain_acl.yml"
	require.NoError(t, os.WriteFile(o.ACLFile, []byte(accessRules), 0o600))
	require.NoError(t, os.WriteFile("notes.txt", nil, 0o600))
	require.Contains(t, openingLog(t, o), "files=[notes.txt]")
	o.Store.LogDirs = nil // the store remembers them
	require.Contains(t, openingLog(t, o), "files=[notes.txt]")
}

func TestABrokerStartsWithAnUnknownRightAndWarns(t *testing.T) {
	o, file := guarded(t)
	require.NoError(t, os.WriteFile(file, []byte("accounts:\n- accessKey: a\n  secretKey: b\n  admin: true\n  defaultTopicPerm: ALLOW\n"), 0o600))
	require.Regexp(t, `WARN.*unknown right counts as DENY.* line=5 accessKey=a field=defaultTopicPerm found=ALLOW`, openingLog(t, o))
	inWorld(t, o, func(_ *testing.T, w *world) {
		req := sendOf("T", "x")
		remoting.Sign(req, &network.Credentials{AccessKey: "a", SecretKey: "b"})
		w.peer().expect(remoting.Success, req)
	})
}
