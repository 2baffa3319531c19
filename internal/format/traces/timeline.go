package traces

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/trace"
)

// Timeline holds the records about one message, in the order of their times.
type Timeline struct {
	// ID is the message's unique id.
	ID string
	// Sends are the message's Pub records. There are several if it was sent again.
	Sends []trace.Record
	// Ends are the decisions on the message's transaction.
	Ends []trace.Record
	// Consumes are the calls of listeners.
	Consumes []Consume
	// Recalls are requests to take a timed message back.
	Recalls []trace.Record
}

// Consume is one call of a listener with the message.
type Consume struct {
	// Before and After are the two records of the call. One may be missing, because trace messages may be lost or not
	// written yet.
	Before, After *trace.Record
}

// Group returns the consumer group, or "" if no record has it.
func (c *Consume) Group() string {
	if c.Before != nil && c.Before.Group != "" {
		return c.Before.Group
	}
	if c.After != nil {
		return c.After.Group
	}
	return ""
}

// began returns when the listener was called, as far as known.
func (c *Consume) began() int64 {
	if c.Before != nil {
		return c.Before.Time
	}
	return c.After.Time
}

// NewTimeline selects the records of one message. A record that occurs twice, as after a resend of the trace message,
// counts once.
func NewTimeline(id string, records []trace.Record) *Timeline {
	t := &Timeline{ID: id}
	pairs := map[string]*Consume{}
	var order []string
	seen := map[string]bool{}
	for i := range records {
		c := &records[i]
		text := string(c.AppendTo(nil))
		if !IsAbout(c, id) || seen[text] {
			continue
		}
		seen[text] = true
		switch c.Kind {
		case trace.Pub:
			t.Sends = append(t.Sends, *c)
		case trace.EndTransaction:
			t.Ends = append(t.Ends, *c)
		case trace.Recall:
			t.Recalls = append(t.Recalls, *c)
		case trace.SubBefore, trace.SubAfter:
			p := pairs[c.RequestID]
			if p == nil {
				p = &Consume{}
				pairs[c.RequestID] = p
				order = append(order, c.RequestID)
			}
			if c.Kind == trace.SubBefore {
				p.Before = c
			} else {
				p.After = c
			}
		}
	}
	for _, request := range order {
		t.Consumes = append(t.Consumes, *pairs[request])
	}
	byTime := func(a, b trace.Record) int { return cmp.Compare(a.Time, b.Time) }
	slices.SortStableFunc(t.Sends, byTime)
	slices.SortStableFunc(t.Ends, byTime)
	slices.SortStableFunc(t.Recalls, byTime)
	slices.SortStableFunc(t.Consumes, func(a, b Consume) int { return cmp.Compare(a.began(), b.began()) })
	return t
}

// Empty reports whether there are no records about the message.
func (t *Timeline) Empty() bool {
	return len(t.Sends)+len(t.Ends)+len(t.Consumes)+len(t.Recalls) == 0
}

// WriteText prints the timeline, one event a line.
func (t *Timeline) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "message %s\n", t.ID)
	for i := range t.Sends {
		s := &t.Sends[i]
		fmt.Fprintf(&b, "%s  sent         group %s to topic %s on %s, %d bytes, %d ms, %s, %s, offset id %s\n", clock(s.Time),
			s.Group, s.Topic, s.StoreHost, s.BodyLength, s.Cost, typeName(s.Type), outcome(s.Success), s.OffsetID)
	}
	for i := range t.Ends {
		e := &t.Ends[i]
		by := "by the producer"
		if e.FromCheck {
			by = "after a check"
		}
		fmt.Fprintf(&b, "%s  transaction  group %s, %s %s\n", clock(e.Time), e.Group, e.State, by)
	}
	for i := range t.Recalls {
		fmt.Fprintf(&b, "%s  recalled     group %s, %s\n", clock(t.Recalls[i].Time), t.Recalls[i].Group, outcome(t.Recalls[i].Success))
	}
	for i := range t.Consumes {
		b.WriteString(t.Consumes[i].line())
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (c *Consume) line() string {
	retry, end := 0, "no end known"
	if c.Before != nil {
		retry = c.Before.RetryTimes
	}
	if c.After != nil {
		end = fmt.Sprintf("%d ms, %s", c.After.Cost, outcome(c.After.Success))
	}
	return fmt.Sprintf("%s  consumed     group %s, attempt %d, %s\n", clock(c.began()), c.Group(), retry+1, end)
}

func outcome(success bool) string {
	if success {
		return "success"
	}
	return "failure"
}

func clock(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000") }
