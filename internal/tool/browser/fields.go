package browser

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/where"
)

// field is an input of a form. Its name is that of the flag of storectl, except for --from and --to: "from" turns pages.
type field struct {
	Name, Label, Hint string
	Rare              bool // hidden under "More filters"
	set               func(string) error

	ID, Value string
	Invalid   bool
}

// selectionFields returns the inputs that fill a selection.
func selectionFields(s *selection.Spec, now time.Time) []field {
	rare := func(name, label, hint string, set func(string) error) field {
		return field{Name: name, Label: label, Hint: hint, Rare: true, set: set}
	}
	zone := " (" + now.Location().String() + ")"
	return []field{
		{Name: "topic", Label: "Topic", Hint: "all", set: several(&s.Topics, storedName)},
		{Name: "tag", Label: "Tag", Hint: "all, or A || B", set: several(&s.Tags, asTyped)},
		{Name: "since", Label: "Since" + zone, Hint: "2h ago, today", set: once(&s.Since, timeParser(where.ParseTime, now))},
		{Name: "until", Label: "Until" + zone, Hint: "date and time", set: once(&s.Until, timeParser(where.ParseUntil, now))},
		rare("queue", "Queue", "", several(&s.Queues, natural[int32])),
		rare("key", "Keys", "paste one or more", func(text string) error {
			s.Keys = append(s.Keys, strings.Fields(text)...)
			return nil
		}),
		rare("id", "Message id", "", several(&s.IDs, asTyped)),
		rare("property", "Property", "NAME or NAME=VALUE", several(&s.Properties, asTyped)),
		rare("text", "Text", "in body or properties", once(&s.Text, asTyped)),
		rare("where", "Expression", "body.amount > 100", once(&s.Where, asTyped)),
		rare("selector", "SQL92 filter", "region = 'eu'", once(&s.Selector, asTyped)),
		rare("transaction", "Transaction", "prepared, commit, …", several(&s.Transactions, asTyped)),
		rare("from-offset", "From physical offset", "", once(&s.From, natural[int64])),
		rare("to-offset", "Before physical offset", "", once(&s.To, natural[int64])),
		rare("from-queue-offset", "From queue offset", "", once(&s.FromQueueOffset, natural[int64])),
		rare("to-queue-offset", "Before queue offset", "", once(&s.ToQueueOffset, natural[int64])),
	}
}

func several[T any](list *[]T, parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		value, err := parse(text)
		*list = append(*list, value)
		return err
	}
}

func once[T comparable](value *T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		var unset T
		if *value != unset {
			return errors.New("it takes one value, and has another here or in the search box")
		}
		*value, err = parse(text)
		return err
	}
}

func asTyped(text string) (string, error) { return text, nil }

func storedName(text string) (string, error) { return names.Parse(text), nil }

func natural[T int32 | int64](text string) (T, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || int64(T(n)) != n {
		return 0, fmt.Errorf("%q must be a number, 0 or more", text)
	}
	return T(n), nil
}

// timeParser reads times in the zone of now, and returns ms.
func timeParser(parse func(string, time.Time) (time.Time, error), now time.Time) func(string) (int64, error) {
	return func(text string) (int64, error) {
		if text == "0" {
			return 0, nil
		}
		t, err := parse(text, now)
		if err == nil && (t.UTC().Year() < 2000 || t.UTC().Year() > 9999) {
			err = fmt.Errorf("%q must be in the years 2000 to 9999", text)
		}
		if err != nil {
			return 0, err
		}
		return t.UnixMilli(), nil
	}
}
