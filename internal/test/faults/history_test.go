package faults_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faults"
)

func place(offset int64) faults.Place {
	return faults.Place{Topic: "T", Offset: offset}
}

// soundHistory has each outcome. The batch takes effect after its call has returned, and after a later send.
func soundHistory() *faults.History {
	h := &faults.History{
		Sends: []faults.Send{
			{IDs: []string{"a"}, Outcome: faults.OK, At: new(place(0)), Call: 1, Return: 2},
			{IDs: []string{"c", "d"}, Outcome: faults.Unknown, Call: 3, Return: 4},
			{IDs: []string{"b"}, Outcome: faults.OK, At: new(place(1)), Physical: 100, Call: 5, Return: 6},
			{IDs: []string{"refused"}, Outcome: faults.Failed, Call: 7, Return: 8},
			{IDs: []string{"dropped"}, Outcome: faults.Unknown, Call: 9, Return: 10},
			{IDs: []string{"e"}, Outcome: faults.OK, At: new(place(4)), Physical: 400, Call: 11, Return: 12},
		},
		Reads: []faults.Read{
			{ID: "a", At: place(0), Client: "x", Orderly: true, From: 20, To: 22},
			{ID: "b", At: place(1), Client: "y", Orderly: true, From: 23, To: 24},
		},
		Grants: []faults.Grant{{Client: "x", Return: 1}, {Client: "x", Call: 2, Return: 3}, {Client: "y", Call: 4, Return: time.Minute}},
	}
	store(h, "a", "b", "c", "d", "e")
	return h
}

func store(h *faults.History, ids ...string) {
	for _, id := range ids {
		h.Stored = append(h.Stored, faults.Read{ID: id, At: place(int64(len(h.Stored)))})
	}
}

func TestTheCheckerFindsExactlyWhatWasPlanted(t *testing.T) {
	type history = *faults.History
	const illegal = "not linearizable"
	check := func(name string, plant func(history), want ...string) {
		t.Run(name, func(t *testing.T) {
			h := soundHistory()
			plant(h)
			found := h.Check()
			require.ElementsMatch(t, want, slices.Collect(maps.Keys(found)), "%v", found)
		})
	}
	check("nothing", func(history) {})
	check("retention", func(h history) { h.Stored, h.LogStart = h.Stored[4:], 400 })
	check("a retry", func(h history) { store(h, "a"); h.Sends[0].Repeats = true })
	check("a copy without a retry", func(h history) { store(h, "a") }, "stored twice")
	check("a lost tail", func(h history) { h.Stored = h.Stored[:4] }, "lost", illegal)
	check("a loss beside retention", func(h history) { h.Stored, h.LogStart = h.Stored[2:], 100 }, "lost")
	check("a lost delayed message", func(h history) { h.Sends[4].Outcome = faults.OK }, "lost")
	check("an offset twice", func(h history) {
		h.Sends[4].Outcome, h.Sends[4].At = faults.OK, new(place(4))
	}, "offset given twice", "lost", illegal)
	check("a vanished message", func(h history) {
		h.Reads = append(h.Reads, faults.Read{ID: "dropped", At: place(5), From: 30})
	}, "read, then vanished", illegal)
	check("a stored refusal", func(h history) { store(h, "refused") }, "failed, but visible", illegal)
	check("an invented message", func(h history) { store(h, "z") }, "never sent", illegal)
	check("half a batch", func(h history) { h.Sends, h.Stored = h.Sends[:5], h.Stored[:3] }, illegal)
	check("a later send at an earlier offset", func(h history) { h.Sends[0].Call, h.Sends[0].Return = 7, 8 }, illegal)
	check("a read before its send", func(h history) { h.Reads[0].From = 0 }, illegal)
	check("a damaged body", func(h history) { h.Reads[0].Damaged = true }, "damaged")
	check("an orderly skip", func(h history) { h.Reads = h.Reads[1:] }, "out of order")
	check("two orderly consumers at once", func(h history) { h.Reads[1].From = 21 }, "two lock holders")
	check("two grants", func(h history) { h.Grants[2].Return = time.Second }, "two lock holders")
}
