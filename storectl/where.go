package main

import (
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/body"
	"github.com/rocketstore/rocketstore/internal/pending"
	"github.com/rocketstore/rocketstore/internal/where"
)

// whereHelp describes the language of --where.
const whereHelp = `--where takes a condition in the language of expr-lang.org, with these fields:

  topic, realTopic, tag, id, msgId     text; realTopic sees through retries, delays and transactions
  producer, bornHost, storeHost        text; producer is bornHost without the port
  queue, queueOffset, offset, retries, flag, size, bodyLength
  stored, born                         stored > "2026-11-29 20:35", born < "2h ago"
  keys, properties                     "order-7" in keys, properties.region == "eu"
  body, text                           body.amount > 100, any(body.items, .sku == "A1"), text contains "x"

A message that lacks a field does not match, not even with != or not. Ask for that with FIELD == nil.
Standard error counts the messages that were skipped for a wrong type or a body that cannot be decoded.`

// decoding holds the flags that say how to decode bodies.
type decoding struct {
	options body.Options
	decoder *body.Decoder // set by prepare
}

func (d *decoding) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&d.options.Charset, "charset", "", "character set of bodies that are not UTF-8, such as gbk, big5 or latin1 (default: guess GBK)")
	f.StringVar(&d.options.Proto, "proto", "", "descriptor set for protobuf bodies, from protoc --include_imports --descriptor_set_out")
	f.StringVar(&d.options.ProtoType, "proto-type", "", "message type of the bodies in --proto, such as shop.Order")
}

func (d *decoding) prepare() (err error) {
	d.decoder, err = body.NewDecoder(d.options)
	return err
}

// condition holds --where and the flags for decoding. It is the value of that flag, so that every verb reports the
// skipped messages when it ends.
type condition struct {
	decoding
	text  string
	given bool
	expr  *where.Expr // set by prepare; nil without --where
}

// String implements pflag.Value.
func (c *condition) String() string { return c.text }

// Type implements pflag.Value.
func (c *condition) Type() string { return "expr" }

// Set implements pflag.Value.
func (c *condition) Set(text string) error {
	if c.given && text != c.text {
		return fmt.Errorf("it is already given as %q: join the conditions with && or ||", c.text)
	}
	c.text, c.given = text, true
	return nil
}

func (c *condition) flags(cmd *cobra.Command) {
	cmd.Flags().Var(c, "where", `only messages for which this is true, such as 'body.amount > 100 && tag == "paid"'; see "storectl help cat"`)
	c.decoding.flags(cmd)
}

// prepare compiles the expression and adds it to f.
func (c *condition) prepare(f *inspect.Filter) (err error) {
	if err := c.decoding.prepare(); err != nil || !c.given {
		return err
	}
	if c.expr, err = where.Compile(c.text, c.decoder); err != nil {
		return fmt.Errorf("--where: %w", err)
	}
	f.Where = c.expr.Match
	return nil
}

// whereExpr returns the compiled --where of the running verb, or nil.
func (a *app) whereExpr() *where.Expr {
	if a.verb != nil && a.verb.Flag("where") != nil {
		if c, ok := a.verb.Flag("where").Value.(*condition); ok {
			return c.expr
		}
	}
	return nil
}

// resolveRetriesIn lets --where use the tables of a store to find the real topic of a POP retry.
func (a *app) resolveRetriesIn(d *inspect.Dir) {
	if e := a.whereExpr(); e != nil {
		tables := sync.OnceValue(func() *pending.Tables { return pending.LoadTables(d, a.finding) })
		e.PopTopic = func(r *commitlog.Record) string { return tables().Origin(&inspect.LogRecord{Record: *r}).Topic }
	}
}

// warnOfSkipped reports the messages for which --where could not be computed.
func (a *app) warnOfSkipped() {
	if e := a.whereExpr(); e != nil {
		for _, warning := range e.Warnings() {
			a.remark("--where " + warning)
		}
	}
}
