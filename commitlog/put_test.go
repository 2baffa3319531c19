package commitlog_test

import (
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// putOptions make a log that encodes in place, and one that cannot.
var putOptions = map[string]commitlog.Options{
	"prepared pages": {SegmentSize: 256 << 10, Sync: commitlog.SyncInterval, Populate: 64 << 10},
	"plain":          {SegmentSize: 256 << 10, Sync: commitlog.SyncInterval, NoAhead: true},
	"synced":         {SegmentSize: 256 << 10, Sync: commitlog.SyncGroup},
}

var someHosts = []message.Host{{}, {Addr: netip.MustParseAddr("10.0.0.1"), Port: 1}, {Addr: netip.MustParseAddr("fe80::1"), Port: 2}}

func randomMessage(r *rand.Rand) *message.Message {
	return &message.Message{
		Topic: []string{"T", "", "%RETRY%" + strings.Repeat("g", 200)}[r.IntN(3)], QueueID: r.Int32N(4), Flag: r.Int32(),
		BornTimestamp: r.Int64N(2), BornHost: someHosts[r.IntN(3)], ReconsumeTimes: r.Int32(), PreparedTransactionOffset: r.Int64(),
		Body: []byte(strings.Repeat("b", r.IntN(2000))), Properties: message.Properties(strings.Repeat("K\x01v\x02", r.IntN(3))),
	}
}

func TestPutWritesWhatEncodingAndAppendingWrite(t *testing.T) {
	for name, o := range putOptions {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // time stands still, and Wait lets the pages be prepared
				r, d := rand.New(rand.NewPCG(1, 2)), dialect.V53()
				byPut, byAppend := memfs.New(), memfs.New()
				put, plain := openLog(t, faultfs.AsDisk(byPut), o), openLog(t, faultfs.AsDisk(byAppend), o)
				for i := range 1000 {
					m, host := randomMessage(r), &someHosts[1+r.IntN(2)]
					seq := []commitlog.Sequence{nil, given(i)}[r.IntN(2)]
					var got, want commitlog.Result
					run, wantErr := commitlog.AppendMessageAt(nil, m, d, host)
					if wantErr == nil {
						want, wantErr = plain.Append(t.Context(), commitlog.ReserveSeal(run, 0), seq, false)
					}
					require.Equal(t, wantErr, put.Put(t.Context(), m, d, host, seq, false, &got))
					require.Equal(t, want, got)
					synctest.Wait()
				}
				require.Greater(t, len(put.Queue().Segments()), 2)
				for _, s := range put.Queue().Segments() {
					require.Equal(t, golden.ReadFile(t, byAppend, s.Name), golden.ReadFile(t, byPut, s.Name), s.Name)
				}
			})
		})
	}
}

func TestPutDoesNotAllocate(t *testing.T) {
	for name, o := range putOptions {
		o.SegmentSize = 16 << 20
		l, ctx, d, body := openLog(t, memfs.New(), o), t.Context(), dialect.V49(), make([]byte, 1024)
		require.Zero(t, testing.AllocsPerRun(1000, func() {
			var res commitlog.Result
			if err := l.Put(ctx, &message.Message{Topic: "T", Body: body}, d, &someHosts[1], nil, false, &res); err != nil {
				t.Error(err)
			}
		}), name)
	}
}
