package client

import (
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

// Subscription selects messages of one topic by tag or by SQL92.
type Subscription struct {
	Topic string
	// Expression is the original text, except that "" becomes "*".
	Expression string
	// SQL reports that Expression is a condition in SQL92.
	SQL bool
	// Tags and Codes are the tags and their Java hash codes, in the order of the expression; none means all messages.
	Tags  []string
	Codes []int32
	// Version is the time of the last change, in Unix milliseconds. A broker refuses pulls with a newer version than it
	// knows.
	Version int64
}

// Takes reports whether the subscription matches a tag. The client checks again because brokers compare only hashes.
func (s *Subscription) Takes(tag string) bool {
	return len(s.Tags) == 0 || tag != "" && slices.Contains(s.Tags, tag)
}

// Type returns the protocol's name for the language of the expression.
func (s *Subscription) Type() string {
	if s.SQL {
		return "SQL92"
	}
	return "TAG"
}

// AppendSubscription appends a subscription in its wire form.
func AppendSubscription(b []byte, s *Subscription) []byte {
	o := fastjson.OpenObject(b)
	o.Bool("classFilterMode", false)
	o.B = fastjson.AppendArray(o.Key("codeSet"), s.Codes, func(b []byte, code int32) []byte { return strconv.AppendInt(b, int64(code), 10) })
	o.Text("expressionType", s.Type())
	o.Text("subString", s.Expression)
	o.Int("subVersion", s.Version)
	o.B = fastjson.AppendArray(o.Key("tagsSet"), s.Tags, fastjson.AppendString)
	o.Text("topic", s.Topic)
	return o.Close()
}
