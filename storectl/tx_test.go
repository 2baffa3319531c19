package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
)

// For each store of 3.1.4, the listed state table and redo log match RocketMQ's. An export leaves the store unchanged
// and writes half messages that can be committed.
func TestTransactionsOfGoldenStoresAreListedAndExported(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, name := range golden.Names("3.1.4") {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			dir, want := golden.Unpack(t, name), golden.Load(t, name)
			before := golden.Snapshot(t, dir)
			list, _, _ := rows[look.TxRow](t, "tx", dir, "--table")
			var table []golden.StateRecord
			for _, r := range list {
				table = append(table, golden.StateRecord{
					Number: r.Index, PhysicalOffset: r.ClOffset, Size: r.Size, StoredAt: int32(r.Timestamp), GroupHash: r.GroupHash, State: r.State,
				})
			}
			require.ElementsMatch(t, want.StateTable(), table)
			redo, _, _ := rows[look.RedoRow](t, "tx", dir, "--redo")
			var units []golden.Unit
			for _, r := range redo {
				units = append(units, golden.Unit{Index: r.Index, PhysicalOffset: r.Offset, Size: r.Size, TagsCode: r.TagsCode})
			}
			require.ElementsMatch(t, want.RedoLog(), units)

			out := filepath.Join(golden.TempDir(t), "out")
			moved, _, _ := rows[transfer.CopiedTransaction](t, "tx", "export", "--half", dir, out, "--segment-size", "65536", "--index-slots", "100", "--index-entries", "400")
			require.Equal(t, before, golden.Snapshot(t, dir))
			var stdout, stderr bytes.Buffer
			status := run(t.Context(), []string{"tx", "export", "--half", dir, dir}, &stdout, &stderr) // refused before it is recovered
			require.Equal(t, cli.StatusTrouble, status)
			require.Contains(t, stderr.String(), "kept in a state table")
			require.Equal(t, before, golden.Snapshot(t, dir))
			var open []int64
			for _, tx := range want.Derived().OpenTransactions {
				open = append(open, tx.PhysicalOffset)
			}
			var got []int64
			for _, r := range moved {
				got = append(got, r.PhysicalOffset)
			}
			require.ElementsMatch(t, open, got)
			commitExported(t, out, moved, want)
		})
	}
}

// A store upgraded from 3.1 to 4.x has a state table and half messages. Both are listed.
func TestTransactionsOfAStoreThatWasMovedAreListedFromBoth(t *testing.T) {
	t.Parallel()
	old, dir := golden.Unpack(t, "rocketmq-3.1.4/mid-transaction"), golden.Unpack(t, "rocketmq-4.9.7/clean")
	halves, _, _ := rows[look.TxRow](t, "tx", dir)
	require.NotEmpty(t, halves)
	require.NoError(t, os.CopyFS(filepath.Join(dir, "transaction"), os.DirFS(filepath.Join(old, "transaction"))))
	inTable, _, _ := rows[look.TxRow](t, "tx", old, "--open")
	both, _, status := rows[look.TxRow](t, "tx", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Len(t, both, len(inTable)+len(halves))
	for _, r := range both {
		require.Equal(t, r.Half, r.Outcome != transactions.Lost, "this log lacks the messages of the table")
	}
}

func commitExported(t *testing.T, out string, moved []transfer.CopiedTransaction, want *golden.Expected) {
	t.Helper()
	s, err := rocketstore.Open(out, &rocketstore.Options{HoldDelayed: true})
	require.NoError(t, err)
	for _, r := range moved {
		if r.Result != transfer.TxCopied {
			require.Empty(t, r.Group)
			continue
		}
		res, err := s.EndTransaction(t.Context(), rocketstore.TransactionEnd{
			ProducerGroup: r.Group, PreparedOffset: r.HalfOffset, Number: r.HalfQueue, Commit: true,
		})
		require.NoError(t, err)
		m, err := (*assembly.Store)(s).MessageAt(res.PhysicalOffset)
		require.NoError(t, err)
		for _, w := range want.Records() {
			if w.PhysicalOffset != r.PhysicalOffset {
				continue
			}
			require.Equal(t, w.Topic, m.Topic)
			require.Equal(t, w.QueueID, m.QueueID)
			require.Equal(t, w.BodyCRC, message.CRC(m.Body))
			require.Equal(t, w.Flag, m.Flag)
			require.Equal(t, w.BornTimestamp, m.BornTimestamp)
			for k, v := range w.Properties {
				have, _ := m.Properties.Get(k)
				require.Equal(t, v, have)
			}
		}
	}
	for tx, err := range s.OpenTransactions(t.Context()) {
		require.NoError(t, err)
		require.Fail(t, "still open", "%+v", tx)
	}
	require.NoError(t, s.Close(t.Context()))
}

// A 3.1 store without its transaction folder is recognized: tx lists the open transactions, and rebuild restores the
// files.
func TestALostTransactionFolderIsToldAndMadeAgain(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/mid-transaction")
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "transaction")))
	status, out, errOut := call(t, "tx", dir, "--open")
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, out+errOut, "is open and not in the state table")
	require.NotContains(t, errOut, "not stopped cleanly")
	status, _, _ = call(t, "check", dir)
	require.Equal(t, cli.StatusFindings, status)
	made, _, _ := rows[rebuild.Result](t, "rebuild", dir, "--to", filepath.Join(golden.TempDir(t), "new"))
	require.Len(t, made, 1)
	require.Positive(t, made[0].States)
	require.Positive(t, made[0].RedoUnits)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
	_, out, errOut = call(t, "tx", dir, "--open")
	require.Contains(t, out, "no answer yet")
	require.Contains(t, errOut, "not stopped cleanly, or running")
}
