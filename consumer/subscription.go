package consumer

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/message"
)

// ErrExpression means that a subscription expression contains no tag, or is not valid SQL92.
var ErrExpression = errors.New("subscription expression")

// everything is the expression that matches all messages.
const everything = "*"

// sqlMark starts the results of SQL92. No tag can contain its first byte.
const sqlMark = "\x01SQL92 "

// SQL92 turns a condition on properties, such as "region = 'eu' AND price > 30", into a subscription expression.
// Use it in [Options].Topics, [Consumer.Subscribe] or [Puller.Assign]. The broker filters; RocketMQ's needs
// enablePropertyFilter=true. See docs/operate/filters.md for the language.
func SQL92(condition string) string { return sqlMark + condition }

// parseSubscription parses "tag1 || tag2" or a result of [SQL92]. "*" and "" match all messages.
// An error matches [ErrExpression].
func parseSubscription(topic, expression string, log *slog.Logger) (*client.Subscription, error) {
	s := &client.Subscription{Topic: topic}
	if s.Expression, s.SQL = strings.CutPrefix(expression, sqlMark); s.SQL {
		parsed, err := filter.ParseSelector(s.Expression)
		if err != nil {
			return nil, fmt.Errorf("%w of topic %.300s: %w", ErrExpression, topic, err)
		}
		if warning := parsed.Warning(); warning != "" {
			log.Warn("a part of a filter has no effect", "topic", topic, "reason", warning)
		}
		return s, nil
	}
	if filter.AllTags(expression) {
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
		return nil, fmt.Errorf("%w of topic %.300s: no tag in %.300q", ErrExpression, topic, expression)
	}
	return s, nil
}
