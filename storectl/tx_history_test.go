package main

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
)

func keysOfTransactions(t *testing.T, args ...string) (keys []string) {
	t.Helper()
	list, _, _ := rows[look.TxRow](t, append([]string{"tx"}, args...)...)
	for _, r := range list {
		keys = append(keys, r.Keys)
	}
	return keys
}

func TestTxTakesTheUsualFilters(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	require.Len(t, keysOfTransactions(t, dir, "--topic", "GoldenTx"), 12)
	require.Equal(t, []string{"tx0", "tx2late", "tx4", "tx8"}, keysOfTransactions(t, dir, "--transaction", "commit"))
	require.Equal(t, []string{"tx3"}, keysOfTransactions(t, dir, "--key", "tx1", "--key", "tx3", "--open"))
	require.Equal(t, []string{"tx0", "tx1"}, keysOfTransactions(t, dir, "--group", "GoldenTxGroup", "--limit", "2"))
	require.Equal(t, []string{"tx0"}, keysOfTransactions(t, dir, "--to", "530076"))
	require.Empty(t, keysOfTransactions(t, dir, "--group", "Other"))
	output(t, cli.StatusTrouble, "tx", dir, "--redo", "--key", "tx1")
}

func TestASecondEndIsInTheHistory(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/clean")
	require.Contains(t, output(t, 0, "tx", dir, "--key", "tx-63"), "committed at 104599; committed again at 105067")
	require.Regexp(t, `committed at \d+; rolled back at \d+, too late`, output(t, 0, "tx", dir, "--from", "104167", "--to", "104168"))
}

func TestALostRedoLogIsNotHealthyAfterAKill(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/abort-oneredo")
	output(t, 0, "check", dir)
	planted.New(t, dir).Remove("transaction/redolog")
	status, _, errOut := call(t, "tx", dir, "--redo")
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "the redo log is missing")
	require.Contains(t, output(t, cli.StatusFindings, "check", dir), "forgets 10 transactions")
	output(t, 0, "recover", dir)
	output(t, 0, "check", dir)
}

// The progress passes a half message once it has a copy. If the copy is lost, the older one must count again.
func TestTransactionsStayOpenIfTheirNewestCopiesAreLost(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(*testing.T, *planted.Harm){
		"lost tail": func(_ *testing.T, h *planted.Harm) {
			h.Zero("commitlog/00000000000000524288", 31212, 4000)
			h.Write("abort", "")
		},
		"progress past the end": func(t *testing.T, h *planted.Harm) { t.Helper(); setHalfProgress(t, h.Dir, 500) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, want := golden.Unpack(t, "rocketmq-4.9.7/clean"), []string{"tx3", "tx6", "tx7", "tx10", "tx11"}
			harm(t, planted.New(t, dir))
			require.Equal(t, want, keysOfTransactions(t, dir, "--open"))
			require.Contains(t, output(t, cli.StatusFindings, "check", dir), "forgets 5 transactions")
			agreeOnTransactions(t, dir).compareWithOpening()
			require.Equal(t, want, keysOfTransactions(t, dir, "--open"))
		})
	}
}

func TestCheckCountsTheTransactionsThatTheProgressHides(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	setHalfProgress(t, dir, 42)
	require.Contains(t, output(t, cli.StatusFindings, "check", dir), "nobody asks about 3 transactions")
	require.Regexp(t, `lost .* tx3 `, output(t, cli.StatusFindings, "tx", dir, "--open"))
	output(t, cli.StatusFindings, "pending", dir)
}

// Without its progress RocketMQ asks about each copy that no op message names, and a committed message arrives twice.
func TestCheckCountsTheCommitsThatRocketMQWouldRepeat(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	setHalfProgress(t, dir, 0)
	require.Contains(t, output(t, cli.StatusFindings, "check", dir), "the broker asks again about 7 transactions")
	planted.New(t, dir).Replace("config/consumerOffset.json", `TRANS":{0:7`, `TRANS":{0:0`)
	require.Contains(t, output(t, cli.StatusFindings, "check", dir), "asks again about 1 transaction")
	agreeOnTransactions(t, dir).compareWithOpening()
	output(t, 0, "check", dir)
}

func prepare(tb testing.TB, s *rocketstore.Store, key string, body []byte) rocketstore.TransactionEnd {
	tb.Helper()
	p, err := message.NewProperties(message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "shop",
		message.PropertyKeys, key, message.PropertyUniqueKey, "U"+key)
	require.NoError(tb, err)
	put, err := s.Put(tb.Context(), &message.Message{Topic: "Payments", Body: body, Properties: p})
	require.NoError(tb, err)
	return rocketstore.TransactionEnd{ProducerGroup: "shop", PreparedOffset: put.PhysicalOffset, Number: put.QueueOffset}
}

// silentProducer gets each question, and never answers.
type silentProducer struct{}

func (silentProducer) Check(context.Context, rocketstore.CheckRequest) error { return nil }

func TestAGivenUpTransactionIsNotCalledCommitted(t *testing.T) {
	t.Parallel()
	dir := golden.TempDir(t)
	synctest.Test(t, func(t *testing.T) {
		s, err := rocketstore.Open(dir, &rocketstore.Options{
			SegmentSize: 1 << 16, IndexSlots: 16, IndexEntries: 64, Checks: rocketstore.Checks{Checker: silentProducer{}, Max: 3},
		})
		require.NoError(t, err)
		prepare(t, s, "pay-0", []byte("paid"))
		time.Sleep(10 * time.Minute)
		require.NoError(t, s.Close(t.Context()))
	})
	s := agreeOnTransactions(t, dir)
	require.Len(t, s.all, 1)
	require.Equal(t, transactions.GivenUp, s.all[0].Outcome)
	items, _, _ := rows[listing.PendingRow](t, "pending", dir)
	require.Len(t, items, 1)
	require.Equal(t, []any{"given-up", "Payments", 3}, []any{items[0].Kind, items[0].Topic, items[0].Attempts})
	require.Contains(t, output(t, 0, "check", dir, "--all"), "has given up 1 transaction")
}

// The list remembers only a window of ended transactions. A record that comes later still joins its history.
func TestALateSecondCommitIsInTheHistory(t *testing.T) {
	t.Parallel()
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect: "3.1", Sync: rocketstore.SyncInterval, SegmentSize: 4 << 20, IndexSlots: 1024, IndexEntries: 1 << 15,
	})
	require.NoError(t, err)
	const count = 5000
	for i := range count {
		end := prepare(t, s, fmt.Sprint("pay-", i), []byte("paid"))
		end.Commit = true
		if i != 1 {
			_, err = s.EndTransaction(t.Context(), end)
			require.NoError(t, err)
		}
	}
	last, err := s.Put(t.Context(), &message.Message{Topic: "Payments", Body: []byte("paid")})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	h := planted.New(t, dir) // our store refuses a second commit, so the last record becomes one
	h.Change(planted.Log0, last.PhysicalOffset, func(b []byte) {
		const sysFlagEnd = 39
		b[sysFlagEnd] |= byte(message.FlagCommit)
		commitlog.Reseal(b[:last.Size], commitlog.Sealed)
	})
	list, _, _ := rows[look.TxRow](t, "tx", dir)
	require.Len(t, list, count)
	require.Equal(t, []string{"pay-1"}, keysOfTransactions(t, dir, "--open"))
	require.Contains(t, output(t, 0, "tx", dir, "--key", "pay-0"), fmt.Sprint("committed again at ", last.PhysicalOffset))
}
