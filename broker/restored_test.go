package broker_test

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// disaster is a broker with a backup.
type disaster struct {
	*world
	bucket *buckettest.Bucket
	backup *backup.Backup
}

// beforeDisaster runs f when the backup has the messages a, b and c of topic T, and group CG has read two of them.
func beforeDisaster(t *testing.T, f func(t *testing.T, d *disaster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		o, d := small("5.3"), &disaster{bucket: buckettest.New()}
		d.backup = backup.New(d.bucket, &backup.Options{Interval: 24 * time.Hour})
		o.Store.SegmentSize, o.Store.Backup = 1<<16, d.backup
		o.Memory = 1 // so a new group does not get all messages anyway
		d.world = newWorld(t, o)
		p := d.peer()
		p.puts("T", "a", "b", "c")
		require.Equal(t, "2", p.commit("CG", "T", 2))
		d.upload()
		f(t, d)
	})
}

// upload returns a copy of the bucket with a new state.
func (d *disaster) upload() *buckettest.Bucket {
	time.Sleep(time.Minute)
	require.NoError(d.t, d.backup.Flush(d.t.Context()))
	time.Sleep(time.Second)
	return d.bucket.Clone()
}

// restore replaces the broker's store, and its bucket too.
func (d *disaster) restore(from *buckettest.Bucket, at restore.Point) {
	d.stop()
	l, err := history.List(d.t.Context(), from, nil)
	require.NoError(d.t, err)
	d.opts.Store.FS, d.opts.Store.Backup = memfs.New(), nil
	_, err = restore.Into(d.t.Context(), l, d.opts.Store.FS, at, restore.Options{})
	require.NoError(d.t, err)
	d.start()
}

// loseDisk restores the last upload, and sends the messages v to z.
func (d *disaster) loseDisk() {
	d.restore(d.bucket.Clone(), restore.Point{})
	d.peer().puts("T", "v", "w", "x", "y", "z")
}

func (d *disaster) member(client, group, model string) *peer {
	p := d.peer()
	p.beat(heartbeat(client, group, model, 1, "T", "*"))
	return p
}

// commit returns the offset that the group has afterwards, or "".
func (p *peer) commit(group, topic string, offset int64) string {
	queue := []remoting.Field{remoting.String("consumerGroup", group), remoting.String("topic", topic), remoting.Int("queueId", 0)}
	p.body(remoting.UpdateConsumerOffset, append(queue, remoting.Int("commitOffset", offset))...)
	return p.ask(remoting.QueryConsumerOffset, append(queue, remoting.Bool("setZeroIfNotFound", false))...).Fields.Get("offset")
}

// read pulls as a client does, which goes where the broker sends it.
func (p *peer) read(q pulling) string {
	resp := p.pull(q)
	if resp.Code == remoting.PullOffsetMoved {
		q.offset = resp.Fields.Reader().Int64("nextBeginOffset")
		resp = p.pull(q)
	}
	require.Contains(p.w.t, []int32{remoting.Success, remoting.PullNotFound}, resp.Code, resp.Remark)
	return strings.Join(bodies(p.w.t, resp), "")
}

func TestAConsumerThatRanThroughARestoreGoesBack(t *testing.T) {
	for name, meanwhile := range map[string]func(*disaster){
		"at once":         func(*disaster) {},
		"after a restart": func(d *disaster) { d.stop(); d.start() },
		"after an hour":   func(*disaster) { time.Sleep(90 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			beforeDisaster(t, func(t *testing.T, d *disaster) {
				d.loseDisk()
				meanwhile(d)
				require.Equal(t, "2", d.peer().commit("CG", "T", 6), "before its heartbeat")
				p := d.member("one", "CG", "CLUSTERING")
				require.Equal(t, "2", p.commit("CG", "T", 3), "the retry of c may be lost")
				require.Equal(t, "cv", p.read(pulling{topic: "T", offset: 6, count: 2, flags: 5, commit: 6}))
				require.Equal(t, "2", p.commit("CG", "T", 6), "it has not read so far yet")
				require.Equal(t, "4", p.commit("CG", "T", 4))
				require.Equal(t, "z", p.read(pulling{topic: "T", offset: 7}), "now it may seek")
			})
		})
	}
}

func TestAConsumerThatReturnsBeforeTheProducersGoesBackToo(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		d.restore(d.bucket.Clone(), restore.Point{})
		p := d.peer()
		require.Equal(t, "c", p.read(pulling{topic: "T", offset: 6, flags: 5, commit: 6}))
		p.puts("T", "v")
		require.Equal(t, "v", p.read(pulling{topic: "T", offset: 3}))
	})
}

func TestEachClientFollowsARestore(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		d.loseDisk()
		early := d.member("early", "CG", "CLUSTERING")
		require.Equal(t, "cvwxyz", early.read(pulling{topic: "T", offset: 2}))
		require.Equal(t, "4", early.commit("CG", "T", 4))
		late := d.member("late", "CG", "CLUSTERING")
		require.Equal(t, "4", late.commit("CG", "T", 6))
		require.Equal(t, "wxyz", late.read(pulling{topic: "T", offset: 6}))

		for _, client := range []string{"one", "two"} {
			require.Equal(t, "vwxyz", d.member(client, "All", "BROADCASTING").read(pulling{group: "All", topic: "T", offset: 6}))
		}
		require.Equal(t, "z", d.member("one", "All", "BROADCASTING").read(pulling{group: "All", topic: "T", offset: 7}), "on a new connection")
	})
}

func TestARestoreSendsConsumersBackInRetryQueuesAndLightQueues(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		d.restore(d.bucket.Clone(), restore.Point{})
		d.enableLight()
		p := d.member("one", "CG", "CLUSTERING")
		for _, body := range []string{"x", "y", "z"} {
			p.puts("%RETRY%CG", body)
			resp := p.put(outgoing{topic: "T", body: body, properties: message.Properties(toLight + "\x01%LMQ%a\x02")})
			require.Equal(t, remoting.Success, resp.Code, resp.Remark)
		}
		require.Equal(t, "xyz", p.read(pulling{topic: "%RETRY%CG", offset: 2}))
		require.Equal(t, "xyz", p.read(pulling{topic: "%LMQ%a", offset: 2}))
	})
}

func TestAGroupThatJoinedAfterTheStateSkipsNothing(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		p := d.peer()
		p.puts("T", "d", "e")
		for _, group := range []string{"Last", "First", "Pop"} {
			p.commit(group, "T", 4)
		}
		moment := time.Now()
		time.Sleep(time.Second)
		p.puts("T", "f")
		d.restore(d.upload(), restore.Point{Until: moment})
		p = d.peer()
		p.puts("T", "y", "z")
		require.Equal(t, "yz", p.read(pulling{group: "New", topic: "T", offset: 7}), "it may have joined after the backup's end")

		time.Sleep(61 * time.Minute)
		p = d.peer()
		require.Empty(t, p.commit("Last", "T", 7))
		require.Equal(t, "deyz", p.read(pulling{group: "Last", topic: "T", offset: 7}))
		require.Equal(t, "abcdeyz", p.read(pulling{group: "First", topic: "T", offset: 0}))
		require.Len(t, p.pop("consumerGroup=Pop", "initMode=1"), 4)
		require.Empty(t, p.read(pulling{group: "Newer", topic: "T", offset: 7}))
		require.Len(t, p.pop("consumerGroup=NewPop", "initMode=1"), 1)
	})
}

func TestAGroupThatHadNotCommittedBeforeTheLastStateSkipsNothing(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		p := d.member("one", "Slow", "CLUSTERING")
		require.Empty(t, p.read(pulling{group: "Slow", topic: "T", offset: 3}))
		p.puts("T", "d")
		d.upload()
		d.loseDisk()
		require.Equal(t, "dvwxyz", d.peer().read(pulling{group: "Slow", topic: "T", offset: 9}))
	})
}

func TestAReceiptFromBeforeARestoreFinishesNoNewMessage(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		bucket, p := d.bucket.Clone(), d.peer()
		p.puts("T", "lost")
		stale := p.pop()[1]
		d.restore(bucket, restore.Point{})
		p = d.peer()
		p.puts("T", "v")
		ack := popRequest(remoting.AckMessage, stale.receipt()...).Fields
		p.ask(remoting.AckMessage, ack...)
		require.Len(t, p.pop(), 2)
		p.ask(remoting.AckMessage, ack...)
		time.Sleep(time.Minute)
		require.Len(t, p.pop(), 2)
	})
}

func TestARestoreLeavesToolsAndLaterSeeksAlone(t *testing.T) {
	beforeDisaster(t, func(t *testing.T, d *disaster) {
		d.loseDisk()
		p := d.peer()
		require.Equal(t, "z", p.read(pulling{group: "TOOLS_CONSUMER", topic: "T", offset: 7}))
		reset := setFields(remoting.NewRequest(remoting.InvokeResetOffset), "topic=T", "group=CG", "timestamp=-1", "isForce=true")
		require.Equal(t, remoting.ConsumerNotOnline, p.send(reset).Code)
		require.Equal(t, "5", p.commit("CG", "T", 5), "an old tool now commits by itself")
		time.Sleep(61 * time.Minute)
		require.Equal(t, "z", d.peer().read(pulling{topic: "T", offset: 7}))
	})
}

func TestEachLeaderOfAGroupFromARestoreSendsConsumersBack(t *testing.T) {
	longtest.Only(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	o, b := small("4.9").Store, backup.New(buckettest.New(), nil)
	o.Backup = b
	s, err := rocketstore.Open("", &o)
	require.NoError(t, err)
	_, err = s.Put(ctx, &message.Message{Topic: "Old", Body: []byte("a")})
	require.NoError(t, err)
	require.NoError(t, b.Flush(ctx))
	require.NoError(t, s.Close(ctx))
	root := t.TempDir()
	_, err = b.Restore(ctx, filepath.Join(root, "0"), backup.Point{}, nil)
	require.NoError(t, err)

	o.FS, o.Backup = nil, nil
	peers, members := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}, map[string]*broker.Member{}
	for i, self := range peers {
		m, err := broker.StartMember(t.Context(), &broker.Options{
			Name: "shop", Dir: filepath.Join(root, strconv.Itoa(i)), Store: o, Peers: peers, Self: self, ElectionTimeout: 300 * time.Millisecond,
		})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		members[self] = m
	}
	c := newClient(t)
	// leader sends a message, and returns the member that has taken it.
	leader := func() (addr string) {
		require.Eventually(t, func() bool {
			for addr = range members {
				resp, err := c.Call(ctx, addr, outgoing{topic: "T", body: "x"}.request(remoting.SendMessageV2))
				if err == nil && resp.Code == remoting.Success && members[addr].Status().Leader == addr {
					return true
				}
			}
			return false
		}, time.Minute, 10*time.Millisecond)
		return addr
	}
	first := leader()
	require.Eventually(t, func() bool {
		end := members[first].Status().LogEnd
		for _, m := range members {
			if s := m.Status(); s.LogEnd != end || !s.Voter { // a member gets the log before its vote
				return false
			}
		}
		return true
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, members[first].Shutdown(ctx))
	delete(members, first)
	resp, err := c.Call(ctx, leader(), pulling{topic: "T", offset: 1, flags: 4}.request())
	require.NoError(t, err)
	require.Equal(t, remoting.PullOffsetMoved, resp.Code, resp.Remark)
	require.Equal(t, "0", resp.Fields.Get("nextBeginOffset"))
}
