package consumer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/filter"
	"github.com/rocketstore/rocketstore/message"
)

// ErrExpression means that a subscription expression contains no tag.
var ErrExpression = errors.New("subscription expression")

// everything is the expression that matches all messages.
const everything = "*"

// Subscription selects messages of one topic by tag.
type Subscription struct {
	Topic string
	// Expression is the original text, except that "" becomes "*".
	Expression string
	// Tags and Codes are the tags and their Java hash codes, in the order of the expression; none means all messages.
	Tags  []string
	Codes []int32
	// Version is the time of the last change, in Unix milliseconds. A broker refuses pulls with a newer version than it
	// knows.
	Version int64
}

// ParseSubscription parses "tag1 || tag2". "*" and "" match all messages. SQL92 is not supported and would be read as a
// tag. An error matches [ErrExpression].
func ParseSubscription(topic, expression string) (*Subscription, error) {
	s := &Subscription{Topic: topic, Expression: expression}
	if filter.All(expression) {
		s.Expression = everything
		return s, nil
	}
	for tag := range filter.Tags(expression) {
		if !slices.Contains(s.Tags, tag) {
			s.Tags = append(s.Tags, tag)
			s.Codes = append(s.Codes, message.HashString(tag))
		}
	}
	if len(s.Tags) == 0 {
		return nil, fmt.Errorf("%w of topic %s: no tag in %q", ErrExpression, topic, expression)
	}
	return s, nil
}

// Takes reports whether the subscription matches a tag. The client checks again because brokers compare only hashes.
func (s *Subscription) Takes(tag string) bool {
	return len(s.Tags) == 0 || tag != "" && slices.Contains(s.Tags, tag)
}
