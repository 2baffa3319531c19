package forensics_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	reasons "github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// tracedStore is a store with a message and the trace messages of its producer and a consumer.
func tracedStore(t testing.TB) tree {
	t.Helper()
	log := record(0, "body", "UNIQ_KEY", "ID1")
	for _, c := range []trace.Record{
		{Kind: trace.SubBefore, Time: 1700000000200, Region: "r", Group: "CG", RequestID: "q", MessageID: "ID1", RetryTimes: 1},
		{Kind: trace.SubAfter, Time: 1700000000300, Group: "CG", RequestID: "q", Cost: 7, Success: true, MessageID: "ID1"},
		{Kind: trace.Pub, Time: 1699999999999, Region: "r", Group: "PG", Cost: 3, Success: true, Topic: "TopicA", MessageID: "ID1", StoreHost: "10.0.0.1:10911", BodyLength: 4, OffsetID: "x"},
	} {
		body := c.AppendTo(nil)
		p, err := message.NewProperties("KEYS", "ID1")
		require.NoError(t, err)
		r, err := commitlog.Decode(record(int64(len(log)), ""))
		require.NoError(t, err)
		r.Topic, r.Body, r.BodyCRC, r.Properties = []byte(trace.Topic), body, message.CRC(body), []byte(p)
		log = r.AppendTo(log)
	}
	s := newTree()
	s.log(0, 4096, log)
	return s
}

func TestTraceJoinsTheRecordsAndTheTraceTopic(t *testing.T) {
	events, err := reasons.Trace(t.Context(), mustOpen(tracedStore(t)), "ID1", reasons.TraceOptions{}, func(f finding.Finding) { t.Fatal(f) })
	require.NoError(t, err)
	var what []string
	for _, e := range events {
		what = append(what, e.What)
		require.Equal(t, "commitlog/00000000000000000000", e.File)
	}
	require.Equal(t, []string{"sent", "born", "stored", "consuming", "consumed"}, what)
	none, err := reasons.Trace(t.Context(), mustOpen(tracedStore(t)), "ID2", reasons.TraceOptions{}, func(finding.Finding) {})
	require.NoError(t, err)
	require.Empty(t, none)
}

func Example_trace() {
	events, err := reasons.Trace(context.Background(), mustOpen(exampleStore()), "0A00000100002A9F0000000000001000", reasons.TraceOptions{}, func(finding.Finding) {})
	for _, e := range events {
		fmt.Println(e.What, e.Text, err)
	}
	// Output:
	// born at 10.0.0.1:10911 <nil>
	// stored TopicA/0/0 at 4096, on 10.0.0.1:10911 <nil>
}
