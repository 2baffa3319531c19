//go:build interop

package interop_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replica"
)

// compacted is a store with the compacted topic Prices, and all that was sent to its queue 1.
type compacted struct {
	*shifts
	embedded *rocketstore.Store // nil while a broker runs
	sent     [][2]string        // key and body
	trimmed  int
	now      func() int64 // of the embedded store
}

func newCompacted(s *shifts, small bool) *compacted {
	s.settings["mappedFileSizeCommitLog"], s.settings["compactionScheduleInternal"] = "16384", "500"
	if small {
		s.settings["compactionMappedFileSize"], s.settings["compactionCqMappedFileSize"] = "3400", "560"
	}
	return &compacted{shifts: s}
}

func (c *compacted) hasSmallFiles() bool { return c.settings["compactionMappedFileSize"] != "" }

func (c *compacted) embed(fsys mappedfile.FS) {
	c.open(fsys)
	require.NoError(c.t, c.embedded.SetCompacted("Prices"))
}

func (c *compacted) open(fsys mappedfile.FS) {
	o := &rocketstore.Options{FS: fsys, SegmentSize: 16384, QueueSegmentSize: 60000, IndexSlots: 1000, IndexEntries: 4000}
	if c.hasSmallFiles() {
		o.Compaction = rocketstore.Compaction{SegmentSize: 3400, QueueSegmentSize: 560}
	}
	var err error
	o.Now = c.now
	c.embedded, err = rocketstore.Open(c.masterDir, o)
	require.NoError(c.t, err)
}

func (c *compacted) leave(kill bool) {
	if kill {
		require.NoError(c.t, c.embedded.Abandon())
	} else {
		require.NoError(c.t, c.embedded.Close(c.t.Context()))
	}
	c.embedded = nil
}

const twoQueues = "topic=Prices defaultTopic=TBW102 readQueueNums=2 writeQueueNums=2 perm=6 topicFilterType=SINGLE_TAG order=false"

func (c *compacted) create() {
	c.must(remoting.CreateTopic, twoQueues+" attributes=+cleanup.policy=COMPACTION")
}

// send sends changing keys, constant keys and deletions. RocketMQ takes a deletion only in a batch.
func (c *compacted) send(n int) {
	for range n {
		i := len(c.sent)
		key, body := fmt.Sprint("k", i%7), fmt.Sprint(i, strings.Repeat(".", i%5*60))
		if i%9 == 0 {
			key = fmt.Sprint("only", i)
		} else if i%10 == 0 {
			body = ""
		}
		c.sent = append(c.sent, [2]string{key, body})
		var err error
		properties := "KEYS\x01" + key + "\x02"
		if c.embedded != nil {
			_, err = c.embedded.Put(c.t.Context(), &message.Message{Topic: "Prices", QueueID: 1, Body: []byte(body), Properties: message.Properties(properties)})
		} else {
			b := append(binary.BigEndian.AppendUint32(nil, uint32(22+len(body)+len(properties))), make([]byte, 12)...)
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(properties))), properties...)
			_, err = c.request(pairMaster, remoting.SendBatchMessage, "a=PG b=Prices c=TBW102 d=1 e=1 f=0 g=1 h=0 i=WAIT\x01true m=true", b)
		}
		require.NoError(c.t, err)
	}
}

func (c *compacted) expire(s *rocketstore.Store) {
	expired, err := s.Expire(c.t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(c.t, err)
	require.Positive(c.t, expired.LogStart)
}

// consume returns the state that a consumer builds, the number of its messages, and its next offset.
func (c *compacted) consume() (state map[string]string, n, next int) {
	for state = map[string]string{}; ; {
		resp, err := c.request(pairMaster, remoting.PullMessage, fmt.Sprintf("consumerGroup=G topic=Prices queueId=1 queueOffset=%d maxMsgNums=32 "+
			"sysFlag=4 commitOffset=0 suspendTimeoutMillis=0 subscription=* subVersion=0 expressionType=TAG", next), nil)
		if err != nil && next < c.trimmed {
			next = c.trimmed
			continue
		} else if err != nil {
			return live(state), n, next
		}
		for b := resp.Body; len(b) > 0; n++ {
			r, err := commitlog.Decode(b)
			require.NoError(c.t, err)
			got := [2]string{string(compactlog.Key(&r)), string(r.Body)}
			require.Equal(c.t, c.sent[r.QueueOffset], got)
			state[string(compactlog.Key(&r))], b = string(r.Body), b[r.Size:]
		}
		next = int(resp.Fields.Reader().Int64("nextBeginOffset"))
	}
}

func live(state map[string]string) map[string]string {
	maps.DeleteFunc(state, func(_, body string) bool { return body == "" })
	return state
}

// awaitState waits until a consumer gets the last value of each key, with at most some older messages.
func (c *compacted) awaitState(older int) {
	c.t.Helper()
	want := map[string]string{}
	for _, m := range c.sent[c.trimmed:] {
		want[m[0]] = m[1]
	}
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		got, n, next := c.consume()
		if maps.Equal(live(want), got) && next == len(c.sent) && n <= len(want)+older {
			return
		}
		require.Less(c.t, time.Since(began), time.Minute, "%d messages up to %d of %d\nwant %v\ngot %v\n%s", n, next, len(c.sent), want, got, c.master.log)
	}
}

// goOn checks what the running broker has taken over, and sends more. With small files it also waits for a round.
func (c *compacted) goOn() {
	c.t.Helper()
	c.awaitState(len(c.sent))
	c.sendBetweenRounds(80)
	c.awaitState(len(c.sent))
	if c.hasSmallFiles() {
		c.awaitState(12)
	}
	c.send(3) // too few to begin a second file
}

// sendBetweenRounds sends only while no round of RocketMQ is due. RocketMQ forgets a file that it begins during a round.
// It then loses messages, and serves bytes that are no record.
func (c *compacted) sendBetweenRounds(n int) {
	for range n {
		c.awaitRound()
		c.send(1)
	}
	c.awaitRound()
}

func (c *compacted) awaitRound() {
	if c.ours == nil && c.hasSmallFiles() {
		eventually(c.t, answerTime, c.master, "RocketMQ ends its round", c.isCompacted)
	}
}

// isCompacted reports whether all messages are copied, and rounds have covered all files but the newest.
func (c *compacted) isCompacted() bool {
	d, err := compactlog.Open(ostest.OpenDir(c.t, c.masterDir, nil), compactlog.Options{ReadOnly: true})
	if err != nil {
		return false
	}
	log, err := d.Open(compactlog.Name{Topic: "Prices", QueueID: 1})
	if err != nil {
		return false
	}
	defer log.Close()
	_, end := log.Bounds()
	files := log.Files()
	return end == int64(len(c.sent)) && (len(files) < 2 || log.Covered() >= files[len(files)-2].End)
}

func TestCompactedTopicsOfBrokersGoBothWays(t *testing.T) {
	for _, stop := range []string{"clean", "kill"} {
		for _, creator := range []string{"ours", "real"} {
			inShifts(t, wireLines()[2], creator+"_"+stop, func(_ *testing.T, s *shifts) {
				c := newCompacted(s, true)
				for turn := range 3 {
					if (turn%2 == 0) == (creator == "ours") {
						s.beginOurs()
					} else {
						s.beginReal(nil)
					}
					if turn == 0 {
						c.create()
					}
					c.goOn()
					if s.ours != nil {
						c.expire(s.ours.Store())
						c.send(3)
					}
					s.end(stop == "kill" || turn == 2)
				}
			})
		}
	}
}

func TestRocketMQContinuesAnEmbeddedCompactedTopic(t *testing.T) {
	for _, name := range []string{"small_clean_compact", "small_kill_compact_trim_more", "small_clean_trim", "default_clean_compact_trim", "default_kill_more", "default_kill_young"} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			has := func(word string) bool { return strings.Contains(name, word) }
			c := newCompacted(s, has("small"))
			c.embed(nil)
			c.send(121)
			if !has("young") {
				c.expire(c.embedded)
			}
			if has("trim") {
				c.trimmed = 50
				require.NoError(t, c.embedded.Trim(t.Context(), "Prices", 1, 50))
			}
			if has("compact") {
				require.NoError(t, c.embedded.Compact(t.Context(), "Prices"))
			}
			if has("more") {
				c.send(5)
			}
			c.leave(has("kill"))
			s.beginReal(nil)
			c.goOn()
			s.end(has("kill"))
			s.beginOurs()
			c.goOn()
		})
	}
}

// stuckSwap fails when a round moves its second log file into place.
type stuckSwap struct{ mappedfile.FS }

func (f stuckSwap) Rename(from, to string) error {
	if strings.Contains(from, "/round/") && strings.HasPrefix(to, compactlog.LogRoot) && strings.HasSuffix(to, "03312") {
		return errors.New("stuck")
	}
	return f.FS.Rename(from, to)
}

func (c *compacted) messageFiles() map[string]string {
	files, dir := map[string]string{}, os.DirFS(c.masterDir)
	for _, root := range []string{compactlog.LogRoot, compactlog.UnitRoot, compactlog.OwnRoot, "commitlog", "consumequeue"} {
		require.NoError(c.t, fs.WalkDir(dir, root, func(name string, _ fs.DirEntry, err error) error {
			if b, err := fs.ReadFile(dir, name); err == nil {
				files[name] = fmt.Sprint(len(b), message.CRC(b))
			}
			return err
		}))
	}
	return files
}

func TestRocketMQRefusesAnUnfinishedRound(t *testing.T) {
	inShifts(t, wireLines()[2], "kill", func(t *testing.T, s *shifts) {
		c := newCompacted(s, true)
		fsys, err := mappedfile.OpenDir(s.masterDir, nil)
		require.NoError(t, err)
		c.embed(stuckSwap{fsys})
		c.send(200)
		c.expire(c.embedded)
		require.ErrorContains(t, c.embedded.Compact(t.Context(), "Prices"), "stuck")
		c.send(5)
		c.leave(true)
		before := c.messageFiles()
		require.Contains(t, before, compactlog.LogRoot+"/Prices/1/0-unfinished-round")

		s.settings["storePathRootDir"], s.settings["storePathCommitLog"] = s.masterDir, filepath.Join(s.masterDir, "commitlog")
		select {
		case <-s.line.startBroker(t, s.namesrv, s.settings).gone:
		case <-time.After(answerTime):
			t.Fatal("RocketMQ runs")
		}
		require.Equal(t, before, c.messageFiles())
		c.embed(nil)
		c.leave(false)
		s.beginReal(nil)
		c.goOn()
	})
}

func TestACopyOfARealMasterKeepsItsCompactedTopic(t *testing.T) {
	inShifts(t, wireLines()[2], "follow", func(t *testing.T, s *shifts) {
		c := newCompacted(s, true)
		s.beginReal(nil)
		c.create()
		c.sendBetweenRounds(200)
		s.masterDir = t.TempDir()
		backup := replica.Copy{Master: pairMaster, Dir: s.masterDir, UntilCaughtUp: true}
		backup.Store.Retention.MaxBytes = 1
		require.NoError(t, backup.Run(t.Context()))
		s.end(true)
		s.beginReal(nil)
		c.goOn()
	})
}
