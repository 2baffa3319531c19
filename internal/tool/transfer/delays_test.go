package transfer

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

func TestEachDelayedMessageArrivesOnceInAnImport(t *testing.T) {
	const mark = `,"delay":"finished"`
	for name, tt := range map[string]struct {
		state bool
		edit  func(line string) string
		want  []string
	}{
		"plain":         {want: []string{"0=same", "1=same", "2=same"}},
		"state":         {state: true, want: []string{"0=same", "1=same", "2=same"}},
		"without marks": {edit: func(l string) string { return strings.Replace(l, mark, "", 1) }, want: []string{"0=same", "1=same", "2=same"}},
		"without the copies": {want: []string{"0=same"}, edit: func(l string) string {
			return map[bool]string{true: l}[strings.Contains(l, names.ScheduleTopic)]
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				from := golden.TempDir(t)
				using(t, from, func(s *rocketstore.Store) {
					for _, pause := range []time.Duration{0, 3 * time.Second, 0} {
						m := &message.Message{Topic: "T", Body: []byte("same")}
						m.SetDelayLevel(1)
						_, err := s.Put(t.Context(), m)
						require.NoError(t, err)
						time.Sleep(pause)
					}
				})
				lines, _ := exportOf(t, from, tt.state)
				require.Equal(t, 2, strings.Count(strings.Join(lines, ""), mark))
				for i := 0; i < len(lines) && tt.edit != nil; i++ {
					lines[i] = tt.edit(lines[i])
				}
				using(t, imported(t, lines), func(s *rocketstore.Store) {
					time.Sleep(5 * time.Second)
					require.Equal(t, tt.want, served(t, s, "T"))
				})
			})
		})
	}
}

func TestADeliveredMessageAfterAWaitingOneIsLeftOut(t *testing.T) {
	var lines []string
	for n, state := range []string{"finished", "waiting", "finished", "waiting"} {
		r := sample(int64(n))
		r.Topic, r.Properties = []byte(names.ScheduleTopic), []byte("DELAY\x011\x02REAL_TOPIC\x01T\x02REAL_QID\x010\x02")
		lines = append(lines, edit(lineOf(t, r), `"delay":"`+state+`"`))
	}
	slices.Reverse(lines)
	synctest.Test(t, func(t *testing.T) {
		using(t, imported(t, lines), func(s *rocketstore.Store) {
			time.Sleep(5 * time.Second)
			require.Equal(t, []string{"0=m1", "1=m3"}, served(t, s, "T"))
		})
	})
}

func TestACommitWithoutItsOpMessageDoesNotReopenInAnImport(t *testing.T) {
	for name, key := range map[string]message.Properties{"with a unique key": "UNIQ_KEY\x01one\x02", "without": ""} {
		t.Run(name, func(t *testing.T) {
			from := golden.TempDir(t)
			using(t, from, func(s *rocketstore.Store) {
				_, err := s.Put(t.Context(), &message.Message{Topic: "LeftOut"}) // so that the other records move
				require.NoError(t, err)
				half, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("paid"), Properties: "TRAN_MSG\x01true\x02PGROUP\x01shop\x02" + key})
				require.NoError(t, err)
				_, err = s.EndTransaction(t.Context(), rocketstore.TransactionEnd{ProducerGroup: "shop", PreparedOffset: half.PhysicalOffset, Commit: true})
				require.NoError(t, err)
			})
			lines, _ := exportOf(t, from, false)
			require.Contains(t, lines[3], names.OpTopic)
			using(t, imported(t, lines[1:3]), func(s *rocketstore.Store) {
				for open, err := range s.OpenTransactions(t.Context()) {
					t.Errorf("open: %v, %v", open, err)
				}
				require.Equal(t, []string{"0=paid"}, served(t, s, "T"))
			})

			trimmed, held := imported(t, lines[1:3]), small()
			held.HoldDelayed = true // so the op message stays missing
			s, err := rocketstore.Open(trimmed, held)
			require.NoError(t, err)
			require.NoError(t, s.Trim(t.Context(), "T", 0, 1))
			require.NoError(t, s.Close(t.Context()))
			using(t, copyWithState(t, trimmed), func(s *rocketstore.Store) {
				for open, err := range s.OpenTransactions(t.Context()) {
					t.Errorf("open after the trim: %v, %v", open, err)
				}
				require.Empty(t, served(t, s, "T"))
			})
		})
	}
}

func TestTheCommitOfAnExpiredHalfMessageEndsNoOtherInAnImport(t *testing.T) {
	from := golden.TempDir(t)
	using(t, from, func(s *rocketstore.Store) {
		var places []int64
		for _, body := range []string{"first", "expired", "moved"} {
			half, err := s.Put(t.Context(), &message.Message{Topic: "T", BornTimestamp: 1, Body: []byte(body), Properties: "TRAN_MSG\x01true\x02PGROUP\x01shop\x02"})
			require.NoError(t, err)
			places = append(places, half.PhysicalOffset)
		}
		_, err := s.EndTransaction(t.Context(), rocketstore.TransactionEnd{ProducerGroup: "shop", PreparedOffset: places[1], Number: 1, Commit: true})
		require.NoError(t, err)
	})
	lines, _ := exportOf(t, from, false)
	using(t, imported(t, []string{lines[0], lines[2], lines[3]}), func(s *rocketstore.Store) { // the third takes the place of the second
		open := 0
		for _, err := range s.OpenTransactions(t.Context()) {
			require.NoError(t, err)
			open++
		}
		require.Equal(t, 2, open)
	})
}
