//go:build interop

package interop_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

// cell is one thing that a client does with a server. The tests prove cells; docs/reference/compatibility.md shows them.
type cell struct{ client, kind, server string }

// The servers of the matrix.
const (
	ours49 = "our broker in a directory of 4.9, our name server"
	ours31 = "our broker in a directory of 3.1, our name server"
	ours53 = "our broker in a directory of 5.3, our name server"
	mixed  = "our broker beside a real one of 4.9.7, under real name servers of 4.9.7 and 5.3.3"
)

// goClient is the column of the Go client.
const goClient = "client-go v2"

func clients() []string { return []string{"3.1.4", "4.9.7", "5.3.3", goClient} }

// columns returns the clients in the tables. 5.5.0 runs only the sending and consuming flows.
func columns() []string { return slices.Insert(clients(), 3, wire55().version) }

func servers() []string { return []string{ours49, ours31, ours53, mixed} }

// sending and consuming return the rows of a full flow.
func sending(client string) []string {
	kinds := []string{"send sync", "send async", "send oneway", "send ordered", "send compressed"}
	if client != "3.1.4" { // 3.1.4 has no batches
		kinds = append(kinds, "send batch")
	}
	return kinds
}

func consuming() []string {
	return []string{"push", "push with tags", "push in order", "push broadcast", "pull", "offset queries", "offsets kept over a restart"}
}

const (
	joinAndLeave = "two instances join and leave"
	compressions = "zlib, lz4, zstd pass through"
	adminTool    = "mqadmin"
	signing      = "requests signed and permitted (ACL)"
	encryption   = "TLS"
	requestReply = "request and reply"
	takingTurns  = "a directory goes from a real 4.9.7 broker to ours and back"
	deadLetter   = "retries to the dead letters"
	delays       = "delayed messages"
)

// transacting names the row for transactions: commit, rollback, check, and a check answered by another producer.
func transacting(e rocketstore.Engine) string {
	if e == rocketstore.StateTable {
		return "transactions in the state table"
	}
	return "transactions in the half topic"
}

// matrix returns all cells. A true value marks a deep cell, which runs only with INTEROP=all.
func matrix() (cells map[cell]bool) {
	cells = map[cell]bool{}
	add := func(deep bool, client, server string, kinds ...string) {
		for _, kind := range kinds {
			cells[cell{client, kind, server}] = deep
		}
	}
	for _, client := range columns() {
		for _, server := range []string{ours49, ours31, ours53} {
			add(server != ours49 || client != "5.3.3" && client != goClient, client, server, append(sending(client), consuming()...)...)
		}
	}
	for _, client := range clients() {
		add(client != "4.9.7" && client != goClient, client, ours49, joinAndLeave)
		add(client != "5.3.3" && client != goClient, client, ours49, deadLetter, delays, transacting(rocketstore.HalfTopic))
		add(client != "5.3.3", client, ours49, transacting(rocketstore.StateTable))
		add(true, client, mixed, "send sync", "push with tags")
	}
	add(true, "4.9.7", mixed, adminTool)
	add(true, "4.9.7", ours49, takingTurns, signing)
	add(false, "4.9.7", ours49, compressions, encryption)
	add(false, goClient, ours49, requestReply, signing)
	return cells
}

// everything reports whether the deep cells are to be proved too.
func everything() bool { return os.Getenv("INTEROP") == "all" }

// required reports whether a test that cannot run is a failure.
func required() bool { return os.Getenv("INTEROP") == "required" || everything() }

// provedVariable names the file in which all processes of a run record what was proved.
const provedVariable = "ROCKETSTORE_INTEROP_PROVED"

// proved records the cells that a test has passed.
func proved(t *testing.T, client, server string, kinds ...string) {
	t.Helper()
	cells := matrix()
	var text []byte
	for _, kind := range kinds {
		c := cell{client, kind, server}
		_, known := cells[c]
		require.True(t, known, "not in the matrix: %+v", c)
		text = fmt.Appendf(text, "%s\n", c)
	}
	f, err := os.OpenFile(os.Getenv(provedVariable), os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(t, err)
	defer func() { _ = f.Close() }()
	_, err = f.Write(text)
	require.NoError(t, err)
}

func (c cell) String() string { return c.client + "|" + c.kind + "|" + c.server }

// runSuite runs the named tests, or else the quick or the full suite. After a suite, it checks that each of its cells was proved.
func runSuite(m *testing.M) int {
	if os.Getenv(innerEnv) != "" {
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "interop")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	cells := filepath.Join(dir, "proved")
	if err := cmp.Or(os.WriteFile(cells, nil, 0o600), os.Setenv(provedVariable, cells), buildStorectl(dir)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	flag.Parse()
	run := flag.Lookup("test.run").Value
	if run.String() != "" || flag.Lookup("test.list").Value.String() != "" {
		return m.Run()
	}
	if !everything() {
		_ = run.Set(quickSuite()) // a string takes any value
	}
	code := m.Run()
	if code == 0 && required() {
		return unproved(cells)
	}
	return code
}

// unproved returns which cells no test has proved.
func unproved(file string) int {
	text, err := os.ReadFile(file)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	done := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		done[strings.TrimSuffix(line, "\n")] = true
	}
	code := 0
	for c, deep := range matrix() {
		if !done[c.String()] && (!deep || everything()) {
			fmt.Fprintln(os.Stderr, "docs/reference/compatibility.md promises what no test has proved:", c)
			code = 1
		}
	}
	return code
}

// TestTheCompatibilityTableIsFresh compares the tables at the end of docs/reference/compatibility.md with the matrix; INTEROP_UPDATE=1 writes them.
func TestTheCompatibilityTableIsFresh(t *testing.T) {
	file := filepath.Join("..", "docs", "reference", "compatibility.md")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	start := bytes.Index(text, []byte(compatibilityHead[:strings.Index(compatibilityHead, "\n")+1]))
	require.Positive(t, start)
	want := compatibility()
	if os.Getenv("INTEROP_UPDATE") == "1" {
		text = append(text[:start:start], want...)
		require.NoError(t, os.WriteFile(file, text, 0o600))
	}
	sources, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	var all []byte
	for _, name := range sources {
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		all = append(all, source...)
	}
	for _, p := range otherProofs() {
		require.Contains(t, string(all), "\nfunc "+p[1]+"(t *testing.T)")
	}
	require.Equal(t, want, string(text[start:]), "INTEROP_UPDATE=1 go test -tags interop -run TestTheCompatibilityTableIsFresh . writes the tables again")
}

const compatibilityHead = `## Clients and servers, as tested

Each mark stands for a run of the real client against the server: ● in every CI run, ○ with ` + "`INTEROP=all`" + `.
A dash means that the client lacks the feature. An empty cell was not tried. The interop tests generate these tables.
`

// compatibility returns the tables of the document.
func compatibility() string {
	b := []byte(compatibilityHead)
	cells := matrix()
	for _, server := range servers() {
		b = fmt.Appendf(b, "\n### %s%s\n\n| | %s |\n|---|%s\n", strings.ToUpper(server[:1]), server[1:], strings.Join(columns(), " | "), strings.Repeat("---|", len(columns())))
		var rows []string
		kinds := map[string][]string{} // kinds with equal marks share a row
		for _, kind := range kindsOf(cells, server) {
			row := marksOf(cells, kind, server)
			if kinds[row] == nil {
				rows = append(rows, row)
			}
			kinds[row] = append(kinds[row], kind)
		}
		for _, row := range rows {
			b = fmt.Appendf(b, "| %s |%s\n", strings.Join(kinds[row], "; "), row)
		}
	}
	b = append(b, "\n### Directories and name servers\n\nWith 3.1.4, 4.9.7 and 5.3.3, unless a line says otherwise.\n\n"...)
	for _, p := range otherProofs() {
		b = fmt.Appendf(b, "- %s\n", p[0])
	}
	return string(b)
}

// marksOf returns the cells of a row, one for each client.
func marksOf(cells map[cell]bool, kind, server string) string {
	var b []byte
	for _, client := range columns() {
		deep, known := cells[cell{client, kind, server}]
		mark := " "
		switch {
		case known && deep:
			mark = " ○ "
		case known:
			mark = " ● "
		case kind == "send batch" && client == "3.1.4":
			mark = " – "
		}
		b = fmt.Appendf(b, "%s|", mark)
	}
	return string(b)
}

// otherProofs returns the claims outside the matrix, each with its test.
func otherProofs() [][2]string {
	return [][2]string{
		{"A store of the real broker is continued by ours and then opened by the real one again.", "TestContinuedRealStoreGoesBack"},
		{"The same works with the real 5.5.0 broker in nine modes, after a stop or a kill.", "TestStoresOf55AreTakenOverAndHandedBack"},
		{"Our store goes to the real broker and back, after a stop or a kill.", "TestOursGoesToTheRealStoreAndBack"},
		{"Open transactions survive both directions, in the state table and in the half topic.", "TestTransactionsGoToTheRealStoreAndBack"},
		{"The real broker opens our store after retention.", "TestExpiredStoreGoesToTheRealOne"},
		{"Real brokers and clients, including 5.5.0, work with our name servers.", "TestRealBrokersAndClientsUseOurNameServers"},
		{"The real 4.9.7 and 5.3.3 brokers serve converted stores.", "TestRealBrokersServeConvertedStores"},
		{
			"The real 3.1.4, 4.9.7 and 5.5.0 brokers serve a store that was converted from kept files. On 5.5.0, its timers and open jobs arrive once.",
			"TestRealBrokersServeAStoreConvertedFromKeptFiles",
		},
		{"mqadmin 4.9.7 works with our name server.", "TestMqadminWorksWithOurNameServer"},
	}
}

// kindsOf returns the rows of a server's table in order.
func kindsOf(cells map[cell]bool, server string) (kinds []string) {
	order := append(append(sending(""), consuming()...), joinAndLeave, compressions, requestReply, signing, encryption, deadLetter, delays,
		transacting(rocketstore.HalfTopic), transacting(rocketstore.StateTable), takingTurns, adminTool)
	for c := range cells {
		if c.server == server && !slices.Contains(kinds, c.kind) {
			kinds = append(kinds, c.kind)
		}
	}
	slices.SortFunc(kinds, func(a, b string) int { return cmp.Compare(slices.Index(order, a), slices.Index(order, b)) })
	return kinds
}
