package upload_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/message"
)

func TestAnIdleStoreOnlyRenewsItsClaim(t *testing.T) {
	withRig(t, func(r *rig) {
		r.opts.HoldDelayed = false
		r.openWithBackup(nil)
		require.NoError(r, r.store.SetCompacted("C"))
		timed := &message.Message{Topic: "T", Body: []byte("later"), Properties: "TIMER_DELAY_SEC\x0186400"}
		_, err := r.store.Put(r.Context(), timed)
		require.NoError(r, err)
		r.put("C", 100)
		r.store.SetConsumerOffset("C", "g", 0, 7)
		time.Sleep(25 * time.Second)
		r.bucket.Reset()
		for range 10 {
			r.store.SetConsumerOffset("C", "g", 0, 7)
			time.Sleep(15 * time.Second)
		}
		const renewals = 5
		require.Equal(r, renewals, r.bucket.Counts().Puts)
		require.Equal(r, 3*renewals-1, r.bucket.Counts().Requests(), "the first renewal has nothing to delete")
		r.requireRestorable()
	})
}

func TestAnIdleJavaBrokerThatRewritesItsFilesCausesNoRequest(t *testing.T) {
	withRig(t, func(r *rig) {
		r.dir = golden.UnpackMode(r, "pop-kv-5.3.3")
		write := func(name, content string) {
			require.NoError(r, os.WriteFile(filepath.Join(r.dir, name), []byte(content), 0o600))
		}
		offsets := func(counter, offset int) string { // too large to lie in the state itself
			return fmt.Sprintf("{\n\t\"dataVersion\":{\n\t\t\"counter\":%d\n\t},%s\"offsetTable\":{\"T@g\":{0:%d}}}", counter, strings.Repeat(" ", 40<<10), offset)
		}
		write(layout.Abort, "")
		write(layout.ConsumerOffsets, offsets(9, 1))
		u := r.beside(0)
		r.flush(u)
		r.bucket.Reset()
		for _, name := range []string{layout.TimerCheckpoint, layout.Checkpoint, "config/timermetrics", "kvStore/LOG"} {
			write(name, "a second later")
		}
		write(layout.ConsumerOffsets+".bak", offsets(9, 1))
		for _, content := range []string{"", offsets(10, 1)} {
			write(layout.ConsumerOffsets, content)
			r.flush(u)
		}
		require.Zero(r, r.bucket.Counts())
		names := r.objects()
		u.Detach()
		u = r.beside(0)
		r.flush(u)
		require.Equal(r, names, r.objects(), "after a restart")
		r.bucket.Reset()
		write(layout.ConsumerOffsets, offsets(10, 2))
		r.flush(u)
		require.Equal(r, 2, r.bucket.Counts().Puts)
	})
}

func TestWhatHasLeftTheLogComesBack(t *testing.T) {
	withRig(t, func(r *rig) {
		r.opts.Retention.KeepQueues = true
		r.openWithBackup(nil)
		require.NoError(r, r.store.SetCompacted("C"))
		r.put("Expired", 7)
		r.put("C", 20)
		r.put("T", 250)
		r.flush(r.backup)
		require.Positive(r, r.expire().LogStart)
		r.flush(r.backup)
		files := r.bucket.Names("file/")
		r.put("C", 5)
		r.store.SetConsumerOffset("C", "g", 0, 22)
		require.NoError(r, r.store.Checkpoint(r.Context()))
		r.flush(r.backup)
		require.Equal(r, files, r.bucket.Names("file/"), "the log has the newer messages")
		r.requireRestorable()
		r.bucket = buckettest.New()
		r.flush(r.beside(0))
		r.requireRestorable()
	})
}

func TestAStoreOfRocketMQKeepsItsShapeAndQueues(t *testing.T) {
	for _, name := range longtest.Size([]string{"rocketmq-3.1.4/mid-transaction", "deleted-topics/4.9.7-clean", golden.Tiered}, []string{
		golden.Compacted, "deleted-topics/5.3.3-kill", "deleted-topics/3.1.4-clean", "rocketmq-4.9.7/lmq", "rocketmq-5.3.3/timer", "rocketmq-5.3.3/crc",
	}) {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				r.dir, r.opts = golden.Unpack(r, name), rocketstore.Options{HoldDelayed: true}
				before := golden.Snapshot(r, r.dir)
				r.flush(r.beside(0))
				require.Equal(r, before, golden.Snapshot(r, r.dir))
				r.open()
				s := r.restore()
				want := r.store.Layout()
				want.DelayLevels = (*assembly.Store)(r.store).DelayLevels()
				require.Equal(r, want, s.Layout())
				// Only the queue files show that a topic which was made again has not used one of its old queues.
				unused := func(q rocketstore.QueueInfo) bool { return q.Topic == "Reborn" && q.QueueID == 1 }
				require.Equal(r, slices.DeleteFunc(queuesOf(r.T, r.store), unused), slices.DeleteFunc(queuesOf(r.T, s), unused))
			})
		})
	}
}

func TestDLedgerAndBatchQueuesAreRefusedByName(t *testing.T) {
	for want, dir := range map[string]string{"DLedger": golden.UnpackMode(t, "dledger-4.9.7"), "batch queues": golden.Unpack(t, "rocketmq-5.3.3/batchcq")} {
		b := buckettest.New()
		err := backups.New(b, nil).Follow(t.Context(), dir)
		require.ErrorIs(t, err, errors.ErrUnsupported)
		require.ErrorContains(t, err, want)
		require.Zero(t, b.Counts())
	}
}
