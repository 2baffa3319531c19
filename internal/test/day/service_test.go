package day_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// settings describe one start of a service.
type settings struct {
	Program string
	Dir     string
	Workers int           // of a work queue. Default 1
	Off     bool          // the program does not run
	From    int64         // for a program without a group
	Takes   time.Duration // for each message
	HoldAt  int64         // the handler keeps the message with this count until the command "release", or until SIGTERM
	Ahead   time.Duration // of the store's clock
	Speed   int64         // of the store's clock. Default 1
	Other   bool          // use other options
}

const (
	maxAge      = 72 * time.Hour
	segmentSize = 64 << 10
)

func (s *settings) options(fsys mappedfile.FS) rocketstore.Options {
	began := time.Now()
	o := rocketstore.Options{
		FS: fsys, SegmentSize: segmentSize, QueueSegmentSize: 20_000, IndexSlots: 10, IndexEntries: 10_000, LockWait: patience,
		Retention: rocketstore.Retention{MaxAge: maxAge, Hours: rocketstore.EveryHour()},
		Now:       func() int64 { return began.Add(s.Ahead + time.Since(began)*time.Duration(max(1, s.Speed))).UnixMilli() },
	}
	if s.Other {
		o.SegmentSize, o.QueueSegmentSize, o.Sync, o.RecordCRC, o.NoIndex = 0, 0, rocketstore.SyncInterval, true, true
		o.Retention = rocketstore.Retention{MaxBytes: 1 << 30, KeepUnconsumed: true}
	}
	return o
}

// service is one life of a process that runs a program. Each report is a line:
//
//	saw BODY      the handler has begun a message
//	error TEXT    the program or Close has met an error
//	done ANSWER   the store is open, or a command has ended
type service struct {
	settings
	store  *rocketstore.Store
	queue  *workqueue.Queue       // for a worker
	client consumer.ClientOptions // for a client

	handled  atomic.Int64
	deleted  atomic.Bool // the program has learned that its group is gone
	released chan struct{}
	release  func()

	mu  sync.Mutex
	out io.Writer
}

// errCaughtUp asks for a pause before the program starts again.
var errCaughtUp = errors.New("nothing to do")

// serve is the main function of a service. ctx ends at SIGTERM.
func serve(ctx context.Context, tb testing.TB, set settings, fsys mappedfile.FS, in io.Reader, out io.Writer) {
	s := &service{settings: set, released: make(chan struct{}), out: out}
	s.release = sync.OnceFunc(func() { close(s.released) })
	p := programNamed(set.Program)
	closeAll, err := s.open(ctx, tb, p.kind, set.options(fsys))
	if err != nil {
		s.complain(err)
		return
	}
	defer func() {
		if err := closeAll(ctx); err != nil {
			s.report("error", "Close: "+err.Error())
		}
	}()
	s.report("done", "")
	context.AfterFunc(ctx, s.release)
	go s.obey(in)

	var workers sync.WaitGroup
	defer workers.Wait()
	if !s.Off {
		workers.Go(func() { s.repeat(ctx, p) })
	}
	for i := 1; i < s.Workers && p.kind == worker; i++ {
		workers.Go(func() { s.repeat(ctx, p) })
	}
	<-ctx.Done()
}

func (s *service) open(ctx context.Context, tb testing.TB, k kind, o rocketstore.Options) (closeAll func(context.Context) error, err error) {
	if k == client {
		return s.startBroker(ctx, tb, o)
	}
	s.store, err = rocketstore.OpenContext(ctx, s.Dir, &o)
	if err == nil && k == worker && !s.Off {
		s.queue, err = workqueue.Open(s.store, topic, group, &workqueue.Options{OrderByKey: s.Program == webhooks})
	}
	return s.store.Close, err
}

// repeat runs a program until the service stops, or its group is deleted.
func (s *service) repeat(ctx context.Context, p program) {
	for ctx.Err() == nil && !s.deleted.Load() {
		err := errCaughtUp
		var run sync.WaitGroup
		run.Go(func() { err = p.run(ctx, s) }) // log.Fatal ends this goroutine
		run.Wait()
		if err != nil {
			s.complain(err)
			time.Sleep(20 * time.Millisecond)
		}
	}
}

func (s *service) handle(body []byte) {
	s.report("saw", string(body))
	if s.handled.Add(1) == s.HoldAt {
		<-s.released
	}
	time.Sleep(s.Takes)
}

// complain reports an error, unless it only ends a loop.
func (s *service) complain(err error) {
	if err == nil || errors.Is(err, errCaughtUp) || errors.Is(err, context.Canceled) {
		return
	}
	if errors.Is(err, rocketstore.ErrClosed) {
		s.deleted.Store(true)
	}
	s.report("error", err.Error())
}

func (s *service) report(what, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintln(s.out, what, strings.ReplaceAll(text, "\n", "; "))
}

// obey runs the operator's commands.
func (s *service) obey(in io.Reader) {
	for lines := bufio.NewScanner(in); lines.Scan(); {
		verb, argument, _ := strings.Cut(lines.Text(), " ")
		n, _ := strconv.Atoi(argument) // most commands have none
		answer, err := s.command(context.Background(), verb, n)
		if err != nil {
			s.report("error", verb+": "+err.Error())
		}
		s.report("done", strconv.FormatInt(answer, 10))
	}
}

func (s *service) command(ctx context.Context, verb string, n int) (answer int64, err error) {
	g := s.store.ConsumerGroup(group)
	switch verb {
	case "put": // the body of a message is its queue offset
		info, _ := s.store.Queue(topic, 0)
		for i := 0; i < n && err == nil; i++ {
			m := &message.Message{Topic: topic, Body: fmt.Append(nil, info.Max+int64(i))}
			if s.Program == webhooks {
				_ = m.SetOrderKey(string(m.Body)) // any number is a valid key
			}
			_, err = s.store.Put(ctx, m)
		}
	case "fill": // ends the present segment
		for i := 0; i < 3 && err == nil; i++ {
			_, err = s.store.Put(ctx, &message.Message{Topic: "Other", Body: make([]byte, segmentSize/2)})
		}
	case "expire":
		_, err = s.store.Expire(ctx, rocketstore.ExpireOptions{})
	case "trim":
		err = s.store.Trim(ctx, topic, 0, int64(n))
	case "rewind":
		err = g.Reset(ctx, topic, time.Time{})
	case "skip":
		err = g.Reset(ctx, topic, time.Now().Add(1000*maxAge))
	case "delete":
		err = g.Delete(ctx)
	case "pause":
		err = g.Pause(ctx)
	case "resume":
		err = g.Resume(ctx)
	case "release":
		s.release()
	case "topics":
		answer = int64(len((*assembly.Store)(s.store).ConsumedTopics(group)))
	case "results":
		info, _ := s.store.Queue(resultTopic, 0)
		answer = info.Max
	default:
		err = errors.New("unknown command")
	}
	return answer, err
}

func programNamed(name string) program {
	for _, p := range programs {
		if p.name == name {
			return p
		}
	}
	panic("no program is named " + name)
}
