package operate

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// printGroups prints the result of a verb of group.
func printGroups(a *cli.App, r *groupadmin.Request, rows []groupadmin.Row) {
	if len(rows) == 0 {
		return
	}
	columns, cells := groupColumns(r.Verb)
	columns = append([]cli.Column{cli.Left("BROKER", 14), cli.Left("GROUP", 24)}, columns...)
	first := 0
	if rows[0].Broker == "" {
		first = 1
	}
	t := a.Table(columns[first:]...)
	for _, row := range rows {
		row.DryRun = r.DryRun
		t.Add(row, append([]any{row.Broker, row.Group}, cells(&row)...)[first:]...)
	}
	for _, row := range rows {
		if row.Backlog != nil && !a.JSON {
			explainBacklog(a, &row)
		}
	}
}

// explainBacklog prints what the columns of a status do not show.
func explainBacklog(a *cli.App, row *groupadmin.Row) {
	if row.Missed > 0 {
		fmt.Fprintf(a.Out, "%s has missed %d messages of %s: retention deleted them first\n", row.Group, row.Missed, row.Topic)
	}
	place := cli.Printable(row.Topic)
	if row.Broker != "" {
		place += "/" + cli.Printable(row.Broker)
	}
	for _, k := range row.BlockedKeys {
		fmt.Fprintf(a.Out, "the key %q is blocked in %s/%d, with at least %s behind an older job\n", k.Key, place, k.QueueID, words.Count(k.Waiting, "message"))
	}
}

// groupColumns returns the columns after the group's name, and their cells.
func groupColumns(verb string) ([]cli.Column, func(*groupadmin.Row) []any) {
	topic, state := cli.Left("TOPIC", 24), cli.Left("STATE", 16)
	switch verb {
	case groupadmin.Status, groupadmin.Delete:
		columns := []cli.Column{
			topic, cli.Right("UNREAD", 9), cli.Right("IN FLIGHT", 9), cli.Right("RETRYING", 9), cli.Right("DEAD", 7), cli.Left("OLDEST", 24),
		}
		if verb == groupadmin.Delete {
			return columns, backlogCells
		}
		return append(columns, state), func(r *groupadmin.Row) []any { return append(backlogCells(r), stateCell(r)) }
	case groupadmin.Reset:
		return []cli.Column{topic, cli.Right("REPLAYED", 9), cli.Right("SKIPPED", 9), cli.Right("JOBS AND RETRIES ENDED", 22)}, resetCells
	case groupadmin.Redrive:
		return []cli.Column{topic, cli.Right("REDRIVEN", 9)}, func(r *groupadmin.Row) []any { return []any{r.Topic, countCell(r.Redriven)} }
	}
	return []cli.Column{state, cli.Left("TOPICS", 24)}, func(r *groupadmin.Row) []any { return []any{stateCell(r), strings.Join(r.Topics, " ")} }
}

func backlogCells(r *groupadmin.Row) []any {
	b, oldest := cmp.Or(r.Backlog, new(groupadmin.Backlog)), "-"
	if b.Oldest > 0 {
		oldest = cli.Clock(b.Oldest)
	}
	return []any{cmp.Or(r.Topic, "-"), b.Unread, countCell(b.InFlight), countCell(b.Retrying), countCell(b.DeadLetters), oldest}
}

func resetCells(r *groupadmin.Row) []any {
	var replayed, skipped int64
	for _, m := range r.Moves {
		replayed, skipped = replayed+max(0, m.From-m.To), skipped+max(0, m.To-m.From)
	}
	return []any{r.Topic, replayed, skipped, countCell(r.Ended)}
}

func stateCell(r *groupadmin.Row) string {
	if r.Deleted {
		return "deleted"
	}
	state := "active"
	if r.Paused {
		state = "paused"
	}
	if r.Rate > 0 {
		state += fmt.Sprintf(", %g/s", r.Rate)
	}
	return state
}

func countCell(n *int64) any {
	if n == nil {
		return "-"
	}
	return *n
}
