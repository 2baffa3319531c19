package agreement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
)

// The lines that begin the facts of a case.
const (
	outcomeHead = "---- outcome\n"
	cutHead     = "---- after the cut\n"
	damageHead  = "---- after damage\n"
)

// Case is a history and the facts that it leads to.
type Case struct {
	History           string
	Outcome, AfterCut Facts
	// AfterDamage lists, for each record, the facts that change if it is damaged and skipped.
	AfterDamage string
}

// ParseCase reads the text of a case.
func ParseCase(text string) (c Case, err error) {
	text, c.AfterDamage, _ = strings.Cut(text, damageHead)
	text, afterCut, _ := strings.Cut(text, cutHead)
	history, outcome, _ := strings.Cut(text, outcomeHead)
	c.History = history
	if c.Outcome, err = parseFacts(outcome); err == nil {
		c.AfterCut, err = parseFacts(afterCut)
	}
	return c, err
}

func parseFacts(text string) (Facts, error) {
	facts := Facts{}
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		if !ok {
			return nil, fmt.Errorf("invalid fact %q: want NAME: VALUE", line)
		}
		facts[name] = value
	}
	return facts, nil
}

// String returns the text of the case.
func (c *Case) String() string {
	text := c.History + outcomeHead + c.Outcome.String()
	if strings.Contains("\n"+c.History, "\ncut-") {
		text += cutHead + c.AfterCut.String()
	}
	if c.AfterDamage != "" {
		text += damageHead + c.AfterDamage
	}
	return text
}

// Want returns the facts that the ways of a kind must return.
func (c *Case) Want(k Kind) Facts {
	if k == Cut {
		return c.AfterCut
	}
	return c.Outcome
}

// Play runs the history in a new store of a dialect, and closes the store.
func (c *Case) Play(t *testing.T, dialect string) (*Subject, error) {
	s := &Subject{Options: rocketstore.Options{
		Dialect: dialect, SegmentSize: 8192, QueueSegmentSize: 400, IndexSlots: 16, IndexEntries: 200, StateSegmentSize: 240, RedoSegmentSize: 400,
		Compaction: rocketstore.Compaction{SegmentSize: 10_000, QueueSegmentSize: 100 * compactlog.UnitSize},
	}}
	var current string
	err := attempt(t, t, s, nil, false, func(x *trial) {
		p := newPlayer(x)
		defer func() { _ = p.store.Abandon() }() // after a failure
		for line := range strings.Lines(c.History) {
			if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
				current = strings.TrimSpace(line)
				p.do(words)
			}
		}
		check(p.store.Close(x.ctx))
		s.Files, s.Now = freeze(p.fsys), p.now()
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", current, err)
	}
	return s, nil
}
