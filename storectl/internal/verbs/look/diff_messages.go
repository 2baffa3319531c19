package look

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/tool/compare"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// sideNames returns what the output calls the two stores.
func sideNames() []string { return []string{"first", "second"} }

// maxListedInJSON limits the messages of each kind that the line of JSON holds.
const maxListedInJSON = 1 << 18

// messagesDiff is the result of a comparison of messages.
type messagesDiff struct {
	First  compare.Summary `json:"first"`
	Second compare.Summary `json:"second"`
	List   []differenceRow `json:"list"` // only filled for JSON
}

// differenceRow is a message that differs.
type differenceRow struct {
	Store          string       `json:"store"` // "first" or "second"
	Kind           compare.Kind `json:"kind"`
	Topic          string       `json:"topic"`
	QueueID        int32        `json:"queueId"`
	QueueOffset    int64        `json:"queueOffset"`
	PhysicalOffset int64        `json:"physicalOffset"`
	StoreTimestamp int64        `json:"storeTimestamp"`
	Keys           string       `json:"keys"`
	ID             string       `json:"id"` // the unique key, or else the offset message id
}

// diffGroup holds the differences that --max limits together, and that share a line of the summary.
type diffGroup struct {
	side int
	kind compare.Kind
}

// diffGroups returns the groups that are shown. A changed or moved message is shown as the first store has it.
func diffGroups() []diffGroup {
	return []diffGroup{
		{0, compare.Only},
		{0, compare.Older},
		{0, compare.Newer},
		{1, compare.Only},
		{1, compare.Older},
		{1, compare.Newer},
		{0, compare.Changed},
		{0, compare.Moved},
	}
}

func (g diffGroup) String() string {
	switch g.kind {
	case compare.Changed, compare.Moved:
		return string(g.kind)
	case compare.Only:
		return "only in " + sideNames()[g.side]
	}
	return fmt.Sprintf("only in %s, %s", sideNames()[g.side], g.kind)
}

func (m *messagesDiff) summary(side int) *compare.Summary {
	return []*compare.Summary{&m.First, &m.Second}[side]
}

// count returns the number of messages that differ.
func (m *messagesDiff) count() (n int64) {
	for _, g := range diffGroups() {
		n += m.summary(g.side).Differences[g.kind]
	}
	return n
}

// compareMessages lists or exports the messages that differ. reportsDamage is false if the damage in the logs was printed before.
func (c *comparing) compareMessages(ctx context.Context, reportsDamage bool) (*messagesDiff, error) {
	var sides [2]compare.Store
	for i, d := range c.dirs {
		sides[i] = compare.Store{Dir: d, Removals: stores.Catalog(ctx, c.app, d), Report: func(f finding.Finding) {
			if reportsDamage {
				f.Text = fmt.Sprintf("in the %s: %s", sideNames()[i], f.Text)
				c.app.Finding(f)
			}
		}}
	}
	result := &messagesDiff{List: []differenceRow{}}
	visit := c.lister(result)
	if side := slices.Index(sideNames(), c.export); side >= 0 {
		x := transfer.NewExporter(sides[side].Dir, sides[side].Removals, records.ExportWriter(c.app, "stored", "lines"),
			transfer.ExportOptions{Topics: c.choice.Topics, Trouble: c.app.Trouble})
		defer x.Close()
		visit = exporterOf(ctx, x, side)
	}
	summaries, err := compare.Run(ctx, sides[0], sides[1], compare.Options{Chosen: c.choice.Chosen, Visit: visit})
	result.First, result.Second = summaries[0], summaries[1]
	return result, err
}

// lister returns a function that prints a difference, or adds it to the list for JSON.
func (c *comparing) lister(result *messagesDiff) func(compare.Difference) error {
	t := c.app.Table(cli.Left("DIFFERENCE", 21), cli.Left("TOPIC", 24), cli.Right("QUEUE", 5), cli.Right("QOFFSET", 9),
		cli.Left("STORED", 24), cli.Left("KEYS", 20), cli.Left("ID", 0))
	listed, shown := map[diffGroup]int64{}, diffGroups()
	return func(d compare.Difference) error {
		g, m := diffGroup{d.Side, d.Kind}, d.Message
		if !slices.Contains(shown, g) || listed[g] == c.maxListed() {
			return nil
		}
		listed[g]++
		row := differenceRow{
			Store: sideNames()[d.Side], Kind: d.Kind, Topic: string(m.Topic), QueueID: m.QueueID, QueueOffset: m.QueueOffset,
			PhysicalOffset: m.PhysicalOffset, StoreTimestamp: m.StoreTimestamp, Keys: string(message.Lookup(m.Properties, message.PropertyKeys)),
			ID: cmp.Or(string(message.Lookup(m.Properties, message.PropertyUniqueKey)), m.ID()),
		}
		if c.app.JSON {
			result.List = append(result.List, row)
			return nil
		}
		return t.Row(nil, g, row.Topic, row.QueueID, row.QueueOffset, cli.Clock(row.StoreTimestamp), row.Keys, row.ID)
	}
}

// maxListed returns the number of messages that are listed of each group. It is negative if there is no limit.
func (c *comparing) maxListed() int64 {
	n := int64(cmp.Or(c.max, defaultOfZeroMax))
	if c.app.JSON && (n < 0 || n > maxListedInJSON) {
		return maxListedInJSON
	}
	return n
}

// exporterOf returns a function that exports the messages of a side whose content the other side lacks. A batch of 5.x is written
// once, as a whole.
func exporterOf(ctx context.Context, x *transfer.Exporter, side int) func(compare.Difference) error {
	var last struct {
		file         string
		at, archived int64
	}
	return func(d compare.Difference) error {
		r := d.Record
		isRepeat := r.File == last.file && r.PhysicalOffset == last.at && r.FileOffset == last.archived
		if d.Side != side || d.Kind == compare.Moved || isRepeat {
			return nil
		}
		last.file, last.at, last.archived = r.File, r.PhysicalOffset, r.FileOffset
		if err := x.Write(ctx, r); !errors.Is(err, transfer.ErrLeftOut) {
			return err
		}
		return nil
	}
}

// describeGroups returns one sentence for each group that has differences.
func (c *comparing) describeGroups(m *messagesDiff) (sentences []string) {
	for _, g := range diffGroups() {
		n, other := m.summary(g.side).Differences[g.kind], m.summary(1-g.side)
		if n == 0 {
			continue
		}
		var b strings.Builder
		fmt.Fprintf(&b, "%s: %s", g, words.Count(n, "message"))
		otherName := sideNames()[1-g.side]
		switch g.kind {
		case compare.Older:
			fmt.Fprintf(&b, " from before the %s log begins; --since %s leaves such messages out", otherName, cli.Clock(other.FirstStored+1))
		case compare.Newer:
			fmt.Fprintf(&b, " from after the %s log ends; --until %s leaves such messages out", otherName, cli.Clock(other.LastStored-1))
		case compare.Changed:
			b.WriteString(" with another body, flag or property in the second")
		case compare.Moved:
			b.WriteString(" with another queue or queue offset in the second")
		case compare.Only:
		}
		if most := c.maxListed(); c.export == "" && most >= 0 && n > most {
			fmt.Fprintf(&b, "; --max -1 lists more than the first %d", most)
		}
		sentences = append(sentences, b.String())
	}
	return sentences
}

// verdict returns the sentence that ends a comparison of messages.
func (m *messagesDiff) verdict() string {
	verdict := "the same messages"
	if n := m.count(); n == 1 {
		verdict = "1 message differs"
	} else if n > 1 {
		verdict = fmt.Sprintf("%d messages differ", n)
	}
	return fmt.Sprintf("%s: compared %d of the first with %d of the second", verdict, m.First.Messages, m.Second.Messages)
}

// explainChoice names the parts of the selection that have matched nothing in either store.
func (c *comparing) explainChoice(ctx context.Context, m *messagesDiff) {
	a, chosen := c.app, c.choice.Chosen
	if c.choice.Given() == nil {
		return
	}
	a.Remarks(chosen.UnmetKeys())
	if m.First.Messages+m.Second.Messages > 0 {
		inSecond := chosen.UnknownTopics(ctx, c.dirs[1])
		a.Remarks(slices.DeleteFunc(chosen.UnknownTopics(ctx, c.dirs[0]), func(text string) bool { return !slices.Contains(inSecond, text) }))
		return
	}
	a.Remark("the selection matches no message of either store, so nothing was compared")
	for i, d := range c.dirs {
		for _, why := range chosen.Explain(ctx, d) {
			a.Remark(fmt.Sprintf("in the %s: %s", sideNames()[i], why))
		}
	}
}
