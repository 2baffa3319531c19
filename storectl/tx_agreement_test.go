package main

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
)

// Every verb that speaks of transactions tells the same history for each store that RocketMQ has written, and that history is what
// the real broker did.
func TestAllVerbsAgreeOnTheTransactionsOfRocketMQ(t *testing.T) {
	t.Parallel()
	for _, name := range golden.Names("3.1.4", "4.9.7", "5.3.3") {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := agreeOnTransactions(t, golden.Unpack(t, name))
			if want := golden.Load(t, name); want.Line() == "3.1" {
				s.compareWith31(want)
			} else {
				s.compareCommits(want.Records())
			}
			s.compareWithOpening()
		})
	}
	for _, name := range golden.Modes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agreeOnTransactions(t, golden.UnpackMode(t, name))
		})
	}
	t.Run("copies without a unique key", func(t *testing.T) {
		t.Parallel()
		list, _, status := rows[look.TxRow](t, "tx", golden.Unpack(t, "stale-crc/5.5.0"))
		require.Zero(t, status)
		require.Len(t, list, 4)
		require.Equal(t, 8, list[0].Checks)
	})
	for _, pattern := range []string{"deleted-topics/*", "shop-*/*", "stale-crc/3*", "../newest/*", "../archived/*"} {
		const folder, suffix = "../testdata/stores/", ".tar.gz"
		files, err := filepath.Glob(folder + pattern + suffix)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, file := range files {
			name, err := filepath.Rel(folder, strings.TrimSuffix(file, suffix))
			require.NoError(t, err)
			t.Run(filepath.ToSlash(name), func(t *testing.T) {
				t.Parallel()
				agreeOnTransactions(t, golden.Unpack(t, filepath.ToSlash(name)))
			})
		}
	}
}

// txStore is a store with the transactions that tx lists.
type txStore struct {
	*testing.T
	dir string
	all []look.TxRow
}

func agreeOnTransactions(t *testing.T, dir string) *txStore {
	t.Helper()
	s := &txStore{T: t, dir: dir}
	s.all, _, _ = rows[look.TxRow](t, "tx", dir)
	unfinished, _, _ := rows[look.TxRow](t, "tx", dir, "--open")
	require.Equal(t, s.offsets(isUnfinished), offsetsOf(unfinished))

	items, _, _ := rows[listing.PendingRow](t, "pending", dir, "--kind", "transaction")
	var open []int64
	for _, it := range items {
		open = append(open, it.PhysicalOffset)
	}
	require.ElementsMatch(t, s.offsets(func(r look.TxRow) bool { return r.Open }), open)

	d, err := inspect.Open(os.DirFS(dir))
	require.NoError(t, err)
	page, n := s.page("/transactions"), 0
	for tx, err := range d.Transactions(t.Context(), func(inspect.Finding) {}) {
		require.NoError(t, err)
		row := s.all[n]
		require.Equal(t, []any{row.ClOffset, string(row.Outcome)}, []any{tx.CommitOffset, tx.Outcome})
		require.Equal(t, isUnfinished(row), strings.Contains(page, fmt.Sprintf(">%d</a>", row.ClOffset)))
		if isUnfinished(row) {
			require.Contains(t, page, tx.History)
		}
		isUsual := row.Reason == "" && len(row.Events) <= 2
		if row.MsgID != "" && (!isUsual || n%8 == 0) {
			s.compareOne(row, tx.History)
		}
		n++
	}
	require.Len(t, s.all, n)
	return s
}

func isUnfinished(r look.TxRow) bool {
	return r.Open || r.Outcome == transactions.GivenUp || r.Outcome == transactions.Lost
}

func (s *txStore) offsets(keep func(look.TxRow) bool) []int64 {
	return offsetsOf(slices.DeleteFunc(slices.Clone(s.all), func(r look.TxRow) bool { return !keep(r) }))
}

func offsetsOf(list []look.TxRow) (all []int64) {
	for _, r := range list {
		all = append(all, r.ClOffset)
	}
	return all
}

func (s *txStore) page(path string) string {
	server, answer := reporttest.Server(s, s.dir), httptest.NewRecorder()
	server.ServeHTTP(answer, httptest.NewRequestWithContext(s.Context(), http.MethodGet, reporttest.Address(server, path), nil))
	require.Equal(s, http.StatusOK, answer.Code)
	return html.UnescapeString(answer.Body.String())
}

// compareOne asks the verbs that follow one message.
func (s *txStore) compareOne(row look.TxRow, history string) {
	_, _, remarks := call(s.T, "get", s.dir, "--offset", itoa(row.Events[0].At))
	require.Contains(s, remarks, ": "+history+"\n")
	_, why, _ := call(s.T, "why", s.dir, "--id", row.MsgID)
	_, trace, _ := call(s.T, "trace", s.dir, row.MsgID)
	require.Contains(s, why, row.Reason)
	require.Contains(s, trace, row.Reason)
	for _, e := range row.Events {
		require.Contains(s, trace, fmt.Sprintf(" at %d", e.At))
		if e.Kind == transactions.Commit || e.Kind == transactions.Rollback {
			require.Regexp(s, fmt.Sprintf("%s (again )?at %d", e.Kind, e.At), why)
		}
	}
	state := "broken"
	if row.Outcome == transactions.Committed {
		state = "ok"
	} else if row.Open {
		state = "waiting"
	}
	require.Regexp(s, state+" +end of the transaction", why)
}

// compareCommits demands that the histories have exactly the commits that RocketMQ has read from its log.
func (s *txStore) compareCommits(records []golden.Record) {
	var want, got []int64
	for _, r := range records {
		if r.Whole() && message.SysFlag(r.SysFlag).Transaction() == message.FlagCommit {
			want = append(want, r.PhysicalOffset)
		}
	}
	for _, row := range s.all {
		for _, e := range row.Events {
			if e.Kind == transactions.Commit {
				got = append(got, e.At)
			}
		}
	}
	require.ElementsMatch(s, want, got)
}

// compareWith31 compares with the state table that the real 3.1.4 had after it opened the store.
func (s *txStore) compareWith31(want *golden.Expected) {
	if strings.HasSuffix(want.Name(), "abort-torn-topic") || strings.HasSuffix(want.Name(), "abort-torn-props") {
		return // RocketMQ takes their torn last record for a commit
	}
	s.compareCommits(want.Records())
	var open, asked []int64
	for _, tx := range want.Derived().OpenTransactions {
		open = append(open, tx.PhysicalOffset)
	}
	require.ElementsMatch(s, open, s.offsets(func(r look.TxRow) bool { return r.Open }))
	status, text, _ := call(s.T, "check", s.dir, "--all")
	if !want.AfterLoad().Loaded {
		require.NotZero(s, status)
		return
	}
	for _, r := range want.AfterLoad().StateTable {
		if r.State == int32(message.FlagPrepared) {
			asked = append(asked, r.PhysicalOffset)
		}
	}
	require.ElementsMatch(s, asked, s.offsets(func(r look.TxRow) bool { return r.Asked }))
	forgotten := s.offsets(func(r look.TxRow) bool { return r.Open && !r.Asked })
	reopened := s.offsets(func(r look.TxRow) bool { return !r.Open && r.Asked })
	if len(forgotten)+len(reopened) > 0 {
		require.NotZero(s, status, text)
	}
	if want.Abort() && len(reopened) > 0 {
		require.Contains(s, text, fmt.Sprintf("forgets %d transactions", len(forgotten)))
		require.Contains(s, text, fmt.Sprintf("asks again about %d transactions", len(reopened)))
	}
}

// compareWithOpening recovers the store. The open transactions are those that were announced, and RocketMQ then agrees.
func (s *txStore) compareWithOpening() {
	if status, _, _ := call(s.T, "recover", s.dir, "--on-damage", "skip"); status > 1 {
		require.DirExists(s, s.dir+"/batchcq", "only those cannot be recovered")
		return
	}
	store, err := rocketstore.Open(s.dir, &rocketstore.Options{ReadOnly: true})
	require.NoError(s, err)
	var open []int64
	for tx, err := range store.OpenTransactions(s.Context()) {
		require.NoError(s, err)
		open = append(open, tx.PhysicalOffset)
	}
	require.NoError(s, store.Close(s.Context()))
	require.ElementsMatch(s, s.offsets(func(r look.TxRow) bool { return r.Open }), open)
	after, _, _ := rows[look.TxRow](s.T, "tx", s.dir)
	for _, r := range after {
		require.Equal(s, r.Open && r.Group != "", r.Asked, "%s: %s", r.Keys, r.Reason)
	}
}

// setHalfProgress sets the saved progress of the store 4.9.7/clean, whose five open half messages are 39 to 43.
func setHalfProgress(t *testing.T, dir string, to int) {
	t.Helper()
	file := dir + "/config/consumerOffset.json"
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	entry := `"` + names.HalfTopic + "@" + names.TransactionGroup + `":{0:`
	require.Contains(t, string(text), entry+"39")
	require.NoError(t, os.WriteFile(file, []byte(strings.Replace(string(text), entry+"39", fmt.Sprint(entry, to), 1)), 0o600))
}
