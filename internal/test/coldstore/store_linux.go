package coldstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

// Body is the length of each message's body: 1 KiB with its seal. At some other lengths a rare message happens to follow cached
// pages, which starts one read-ahead and takes the bytes of a test past their bound.
const Body = 1010

// Topic names the topic whose queue 0 has one of every 4, 64 or 1,000 messages. It is also their key and their tag.
func Topic(of int) string { return fmt.Sprint("OneOf", of) }

// Rest is the topic of the other messages, which go to its RestQueues queues in turn.
const (
	Rest       = "Rest"
	RestQueues = 64
)

// Fill puts n messages. Each body starts with the message's number in its topic.
func Fill(ctx context.Context, s *rocketstore.Store, n int) error {
	next := map[int]uint64{}
	m := message.Message{Body: make([]byte, Body)}
	for i := range n {
		of := 0 // the rest
		for place, every := range []int{4, 64, 1000} {
			if i%every == place {
				of = every
			}
		}
		m.Topic, m.QueueID, m.Properties = Rest, int32(next[0]%RestQueues), ""
		if of > 0 {
			m.Topic, m.QueueID = Topic(of), 0
			m.Properties = message.Properties("KEYS\x01" + m.Topic + "\x02TAGS\x01" + m.Topic + "\x02")
		}
		binary.BigEndian.PutUint64(m.Body, next[of])
		next[of]++
		if _, err := s.Put(ctx, &m); err != nil {
			return err
		}
	}
	return nil
}

// Ways are the ways in which [Read] can read.
var Ways = []string{"get", "get-one", "filter", "messages", "query"}

// Read reads a topic of [Fill], checks the order, and returns the number of messages.
func Read(ctx context.Context, s *rocketstore.Store, topic, way string) (n int64, err error) {
	req := rocketstore.GetRequest{Topic: topic}
	switch way {
	case "messages":
		return count(s.Messages(topic, 0, 0), 0, 1)
	case "query":
		q, _ := s.Queue(topic, 0)
		return count(s.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: topic}), q.Max-1, -1)
	case "get-one":
		req.Max = 1
	case "filter":
		req.Filter = func(code int64) bool { return code != 0 }
	}
	for {
		res, err := s.Get(ctx, req)
		for i := 0; i < len(res.Records) && err == nil; i++ {
			err = check(&res.Records[i], n)
			n++
		}
		res.Release()
		req.Offset = res.Next
		if err != nil || res.Next >= res.Max {
			return n, err
		}
	}
}

// ReadRest reads the first queues of [Rest] in turns, like a consumer group, and returns the number of messages.
func ReadRest(ctx context.Context, s *rocketstore.Store, queues int) (n int64, _ error) {
	next := make([]int64, queues)
	for before := int64(-1); before != n; {
		before = n
		for id := range next {
			res, err := s.Get(ctx, rocketstore.GetRequest{Topic: Rest, QueueID: int32(id), Offset: next[id]})
			for i := 0; i < len(res.Records) && err == nil; i++ {
				err = check(&res.Records[i], next[id]*RestQueues+int64(id))
				n, next[id] = n+1, next[id]+1
			}
			res.Release()
			if err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

func count(records iter.Seq2[commitlog.Record, error], first, step int64) (n int64, _ error) {
	for r, err := range records {
		if err == nil {
			err = check(&r, first+n*step)
		}
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func check(r *commitlog.Record, want int64) error {
	if got := int64(binary.BigEndian.Uint64(r.Body)); got != want {
		return fmt.Errorf("got message %d, want %d", got, want)
	}
	return nil
}

// Evict removes the files below dir from the page cache. Pages that a process has in its page tables stay.
func Evict(dir string) error {
	return filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

// DiskBytes returns how many bytes a process has read from disks, or 0 if the kernel does not count them.
// The process is a folder of /proc: its id, "self" or "thread-self".
func DiskBytes(process string) (n int64) {
	b, _ := os.ReadFile("/proc/" + process + "/io")
	_, rest, _ := strings.Cut(string(b), "\nread_bytes:")
	_, _ = fmt.Sscan(rest, &n)
	return n
}

// DiskFaults returns how many page faults of the calling thread have waited for a disk.
func DiskFaults() int64 {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &u) // fails only for wrong arguments
	return int64(u.Majflt)                     //nolint:unconvert // 32 bits on some platforms
}
