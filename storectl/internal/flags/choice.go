package flags

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Choice holds the flags that choose messages. Every verb that chooses messages gets them from here.
type Choice struct {
	Queues
	Spec     selection.Spec // Compile adds Queues to it
	Decoding Decoding
	Chosen   *selection.Selection // set by Compile

	added []*pflag.Flag
}

func (c *Choice) flagSet() *pflag.FlagSet {
	cmd := new(cobra.Command)
	f, s := cmd.Flags(), &c.Spec
	several := func(values *[]string, name, usage string) { AddSeveral(cmd, (*Several[string])(values), name, usage) }
	AddSeveral(cmd, &c.Topics, "topic", "only records of this topic")
	AddSeveral(cmd, &c.QueueIDs, "queue", "only records of this queue id")
	f.Int64Var(&s.From, "from", 0, "only records that start at or after this physical offset")
	f.Int64Var(&s.To, "to", 0, "only records that start before this physical offset")
	f.Int64Var(&s.FromQueueOffset, "from-queue-offset", 0, "only records at or after this queue offset")
	f.Int64Var(&s.ToQueueOffset, "to-queue-offset", 0, "only records before this queue offset")
	several(&s.Keys, "key", "only records with this key: a word of KEYS, or UNIQ_KEY")
	several(&s.KeyFiles, "keys-from", "like --key for each line of this `file`")
	several(&s.Tags, "tag", `only records with this tag, or with one of "A || B"`)
	several(&s.IDs, "id", "only records with this message id, the broker's or the client's (UNIQ_KEY)")
	several(&s.Transactions, "transaction", "only records with this transaction type: none, prepared, commit or rollback")
	f.StringArrayVar(&s.Properties, "property", nil, "only records with this property or header: NAME or NAME=VALUE; may be given more than once")
	f.StringVar(&s.Text, "text", "", "only messages with this text in their properties or their decoded body")
	f.Var(&expression{c, &s.Where, "&& or ||"}, "where",
		`only messages for which this is true, such as 'body.amount > 100 && tag == "paid"'; see "storectl help cat"`)
	f.Var(&expression{c, &s.Selector, "AND or OR"}, "selector",
		`only messages that a consumer with this SQL92 filter gets, such as "region = 'eu' AND price > 30"`)
	AddTimeRange(cmd, &s.Since, &s.Until)
	return f
}

// AddTo adds the flags to a verb, or only the named ones. A flag that the verb already has keeps its own meaning.
func (c *Choice) AddTo(cmd *cobra.Command, only ...string) {
	c.flagSet().VisitAll(func(f *pflag.Flag) {
		if cmd.Flags().Lookup(f.Name) == nil && (only == nil || slices.Contains(only, f.Name)) {
			cmd.Flags().AddFlag(f)
			c.added = append(c.added, f)
		}
	})
	if cmd.Flags().Lookup("where") != nil {
		c.Decoding.AddTo(cmd)
	}
}

// Given returns the names of the choosing flags on the command line.
func (c *Choice) Given() (given []string) {
	for _, f := range c.added {
		if f.Changed {
			given = append(given, f.Name)
		}
	}
	return given
}

// Compile checks the flags and sets Chosen.
func (c *Choice) Compile(a *cli.App) (err error) {
	for _, f := range c.added {
		if f.Changed && f.Value.String() == "" { // a Spec takes that for a flag that is not given
			return &selection.Error{Flag: f.Name, Err: errors.New("the value is empty: give one, or leave the flag out")}
		}
	}
	if err := c.Decoding.Prepare(); err != nil {
		return err
	}
	c.Spec.Topics, c.Spec.Queues = c.Topics, c.QueueIDs
	if c.Chosen, err = c.Spec.Compile(c.Decoding.Decoder); err != nil {
		return err
	}
	a.Remarks(c.Chosen.Warnings)
	return nil
}

// Conclude ends a search. It prints the remarks on messages that wait elsewhere. Without any, it explains an empty answer.
func (c *Choice) Conclude(ctx context.Context, a *cli.App, d *read.Dir, found bool, elsewhere []string) {
	if ctx.Err() != nil || a.Status() == cli.StatusTrouble { // the search is not complete
		return
	}
	a.Remarks(elsewhere)
	if found || elsewhere != nil {
		a.Remarks(c.Chosen.Slips(ctx, d))
	} else {
		a.Remarks(c.Chosen.Explain(ctx, d))
	}
}

// expression is the value of --where or --selector.
type expression struct {
	owner     *Choice
	text      *string
	operators string // that join conditions
}

// String implements pflag.Value.
func (e *expression) String() string { return *e.text }

// Type implements pflag.Value.
func (e *expression) Type() string { return "expr" }

// Set implements pflag.Value.
func (e *expression) Set(text string) error {
	if *e.text != "" && text != *e.text {
		return fmt.Errorf("it is already given as %q: join the conditions with %s", *e.text, e.operators)
	}
	*e.text = text
	return nil
}

// Running returns the compiled selection of the running verb, or nil.
func Running(a *cli.App) *selection.Selection {
	if a.Verb != nil && a.Verb.Flag("where") != nil {
		if e, ok := a.Verb.Flag("where").Value.(*expression); ok {
			return e.owner.Chosen
		}
	}
	return nil
}

// WarnOfSkipped reports the messages for which --where or --text could not be computed.
func WarnOfSkipped(a *cli.App) {
	if s := Running(a); s != nil {
		a.Remarks(s.SkipWarnings())
	}
}
