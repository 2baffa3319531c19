package flags

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/tool/body"
)

// WhereHelp describes the language of --where.
const WhereHelp = `--where takes a condition in the language of expr-lang.org, with these fields:

  topic, realTopic, tag, id, msgId     text; realTopic sees through retries, delays and transactions
  producer, bornHost, storeHost        text; producer is bornHost without the port
  queue, queueOffset, offset, retries, flag, size, bodyLength
  stored, born                         stored > "2026-11-29 20:35", born < "2h ago"
  keys, properties                     "order-7" in keys, properties.region == "eu"
  body, text                           body.amount > 100, any(body.items, .sku == "A1"), text contains "x"

A message that lacks a field does not match, not even with != or not. Ask for that with FIELD == nil.
Standard error counts the messages that were skipped for a wrong type or a body that cannot be decoded.`

// Decoding holds the flags that say how to decode bodies.
type Decoding struct {
	Options body.Options
	Decoder *body.Decoder // set by Prepare
}

// AddTo adds --charset, --proto and --proto-type.
func (d *Decoding) AddTo(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&d.Options.Charset, "charset", "", "character set of bodies that are not UTF-8, such as gbk, big5, euc-kr or latin1")
	f.StringVar(&d.Options.Proto, "proto", "", "descriptor set for protobuf bodies, from protoc --include_imports --descriptor_set_out")
	f.StringVar(&d.Options.ProtoType, "proto-type", "", "message type of the bodies in --proto, such as shop.Order")
}

// Prepare builds the decoder.
func (d *Decoding) Prepare() (err error) {
	d.Decoder, err = body.NewDecoder(d.Options)
	return err
}
