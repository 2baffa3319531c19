package contexts_test

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/workqueue"
)

// The caps on a refusal, in bytes.
const maxError, maxAllocated = 4 << 10, 512 << 10

// measure returns the bytes that the whole process allocates during a call, and its error.
func measure(call func() error) (uint64, error) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := call()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, err
}

// Each method gets a huge text in each of its strings in turn, also in those of its structs. It may accept that or find nothing.
func TestTheRefusalOfAHugeTextIsShortAndCheap(t *testing.T) {
	longtest.SkipUnderRace(t)
	size := longtest.Size(5<<20, 32<<20)
	texts := []string{strings.Repeat("a", size), strings.Repeat("\x01", size), "%%" + strings.Repeat("a", size)}
	for _, huge := range texts[:longtest.Size(1, len(texts))] {
		t.Run(fmt.Sprintf("%.3q", huge), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { requireCheapRefusals(t, huge) }) })
	}
}

func requireCheapRefusals(t *testing.T, huge string) {
	refusals := 0
	for name, f := range callsWithText(startCluster(t), huge) {
		for place, args := range argumentsWith(huge, f.Type()) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if f.Type().NumIn() > 0 && f.Type().In(0) == reflect.TypeFor[context.Context]() {
				args[0] = reflect.ValueOf(ctx)
			}
			synctest.Wait()
			allocated, err := measure(func() error { return errorAmong(f.Call(args)) })
			cancel()
			if err == nil {
				continue
			}
			refusals++
			if text := err.Error(); len(text) > maxError || allocated > maxAllocated {
				t.Errorf("%s, %s: %d bytes allocated, an error of %d bytes: %.80q", name, place, allocated, len(text), text)
			}
		}
	}
	require.Greater(t, refusals, 100)
}

func callsWithText(c *cluster, huge string) map[string]reflect.Value {
	s := c.broker.Store()
	jobs, err := workqueue.Open(s, "T", "workers", nil)
	c.must(err)
	c.closeAtEnd(jobs.Close)
	puller, err := consumer.StartPull(c.t.Context(), c.pullOptions())
	c.must(err)
	c.closeAtEnd(puller.Close)
	calls := map[string]reflect.Value{
		"workqueue.ParseID": reflect.ValueOf(workqueue.ParseID),
		"workqueue.Open":    reflect.ValueOf(func(topic, group string) error { return errOf(workqueue.Open(s, topic, group, nil)) }),
		"producer.New": reflect.ValueOf(func(group string) error {
			return errOf(producer.New(&producer.Options{Group: group, ClientOptions: c.clientOptions()}))
		}),
		"CheckLightQueue": reflect.ValueOf(message.CheckLightQueue),
	}
	for name, subject := range map[string]any{
		"Store": s, "ConsumerGroup": s.ConsumerGroup("workers"), "Queue": jobs, "Producer": c.startProducer(producer.Options{}),
		"Puller": puller, "Consumer": c.startConsumer(c.consumerOptions(new(inbox).listen)),
	} {
		for m, f := range reflect.ValueOf(subject).Methods() {
			calls[name+"."+m.Name] = f
		}
	}
	delete(calls, "Store.Snapshot") // its text is a path of the system
	for m := range reflect.TypeFor[*rocketstore.Batch]().Methods() {
		takes := slices.Collect(m.Type.Ins())[1:]
		calls["Batch."+m.Name] = reflect.MakeFunc(reflect.FuncOf(takes, []reflect.Type{reflect.TypeFor[error]()}, false), func(args []reflect.Value) []reflect.Value {
			b := s.NewBatch()
			reflect.ValueOf(b).MethodByName(m.Name).Call(args)
			err := errOf(b.Commit(c.t.Context()))
			return []reflect.Value{reflect.ValueOf(&err).Elem()}
		})
	}
	for name, subject := range map[string]any{"group": s.ConsumerGroup(huge), "cursor's topic": s.Cursor(huge, "g", 0), "cursor's group": s.Cursor("T", huge, 0)} {
		for m, f := range reflect.ValueOf(subject).Methods() {
			calls[m.Name+" of a huge "+name] = reflect.ValueOf(func(ctx context.Context, _ string) error {
				args := soundArguments(f.Type())
				if len(args) > 0 && args[0].Type() == reflect.TypeFor[context.Context]() {
					args[0] = reflect.ValueOf(ctx)
				}
				return errorAmong(f.Call(args))
			})
		}
	}
	return calls
}

// argumentsWith returns a list of arguments for each text that a function takes. That one is huge.
func argumentsWith(huge string, f reflect.Type) map[string][]reflect.Value {
	all := map[string][]reflect.Value{}
	for n := 0; ; n++ {
		args, texts := soundArguments(f), map[string]reflect.Value{}
		for i, arg := range args {
			findTexts(arg, fmt.Sprint("argument ", i), texts)
		}
		if n == len(texts) {
			return all
		}
		for place, text := range texts {
			if all[place] != nil {
				continue
			}
			text.Set(reflect.ValueOf(huge).Convert(text.Type()))
			all[place] = args
			break
		}
	}
}

// soundArguments returns arguments that name the topic T. The last one of a variadic function is a single element.
func soundArguments(f reflect.Type) (args []reflect.Value) {
	for i, in := range slices.Collect(f.Ins()) {
		if f.IsVariadic() && i == f.NumIn()-1 {
			in = in.Elem()
		}
		args = append(args, soundValue(in))
	}
	return args
}

func soundValue(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	for _, sound := range []any{
		"T", queue, newMessage("T", "d"),
		[]*message.Message{newMessage("T", "d"), newMessage("T", "e")},
		&workqueue.PutOptions{},
		rocketstore.GetRequest{Topic: "T"},
		[]rocketstore.GetRequest{{Topic: "T"}},
		rocketstore.QueryRequest{Topic: "T", Key: "k"},
		producer.Selector(producer.ByKey), producer.Callback(func(producer.Result, error) {}), workqueue.Every(time.Hour), &rocketstore.Batch{},
	} {
		if s := reflect.ValueOf(sound); s.Type().AssignableTo(t) && t != reflect.TypeFor[any]() {
			v.Set(s)
		}
	}
	return v
}

func findTexts(v reflect.Value, place string, texts map[string]reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.String, v.Type() == reflect.TypeFor[[]byte]():
		texts[place] = v
	case kind == reflect.Pointer && !v.IsNil():
		findTexts(v.Elem(), place, texts)
	case kind == reflect.Slice && v.Len() > 0:
		findTexts(v.Index(v.Len()-1), place, texts)
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				findTexts(value, place+"."+field.Name, texts)
			}
		}
	}
}

// errorAmong returns the error among some results, or the first one of an iterator there.
func errorAmong(results []reflect.Value) error {
	for _, r := range results {
		if r.Kind() == reflect.Func && r.Type().CanSeq2() {
			for _, second := range r.Seq2() {
				return errorAmong([]reflect.Value{second})
			}
		}
		if err, ok := reflect.TypeAssert[error](r); ok {
			return err
		}
	}
	return nil
}

func TestTheRefusalOfALargeBatchIsCheap(t *testing.T) {
	fullSize := longtest.Size(false, true)
	synctest.Test(t, func(t *testing.T) { requireCheapBatches(t, fullSize) })
}

func requireCheapBatches(t *testing.T, fullSize bool) {
	const limit = 256 << 20
	s, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 8 << 20, NoIndex: true, Logger: silent})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	large, small, id := newMessage("T", strings.Repeat("x", 1<<20)), newMessage("T", strings.Repeat("x", 1000)), strings.Repeat("x", 32<<10)
	require.NoError(t, errOf(s.Put(t.Context(), small))) // the first put creates files
	commit := func(n int, add func(*rocketstore.Batch)) func() error {
		return func() error {
			b := s.NewBatch()
			for range n {
				add(b)
			}
			return errOf(b.Commit(t.Context()))
		}
	}
	requireRefused := func(most uint64, call func() error) {
		t.Helper()
		synctest.Wait()
		allocated, err := measure(call)
		require.ErrorAs(t, err, new(*commitlog.LimitError))
		require.Less(t, allocated, most, err)
		t.Logf("%d KiB: %v", allocated>>10, err)
	}
	requireRefused(maxAllocated, func() error { return errOf(s.PutBatch(t.Context(), slices.Repeat([]*message.Message{large}, 257))) })
	requireRefused(2*maxAllocated, commit(limit/len(id), func(b *rocketstore.Batch) { b.IfNew(id) }))
	if fullSize { // these batches copy what they get, and cannot know what follows
		requireRefused(limit*9/4, commit(257, func(b *rocketstore.Batch) { b.Put(large) }))
		requireRefused(limit*10/4, commit(limit/1000, func(b *rocketstore.Batch) { b.Put(small) }))
		requireRefused(limit*5/4, commit(4096, func(b *rocketstore.Batch) { b.SetValue("k", large.Body[:256<<10]) }))
	}
}
