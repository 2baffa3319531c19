package broker

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/properties"
)

// topicSettings holds topicReservedTime, topicMaxBytes and topicDropFinished. Each is a list such as "audit:-1,tenant-*:24".
// They are settings and not attributes of topics, so they hold from the opening of the store, and for topics that a send creates.
type topicSettings struct{ ages, sizes, drops string }

// apply puts the settings before the rules that r has.
func (t topicSettings) apply(r *rocketstore.Retention) {
	if t == (topicSettings{}) {
		return
	}
	ages, _ := parseTopicList(t.ages, parseTopicAge) // topicSetting has checked them
	sizes, _ := parseTopicList(t.sizes, parseTopicBytes)
	drops, _ := parseTopicList(t.drops, properties.ParseSwitch)
	others := r.Topic
	r.Topic = func(topic string) (rules rocketstore.TopicRules) {
		if others != nil {
			rules = others(topic)
		}
		ages.find(topic, &rules.MaxAge)
		sizes.find(topic, &rules.MaxBytes)
		drops.find(topic, &rules.DropFinished)
		return rules
	}
}

// topicSetting returns a setting that gives values to topics.
func topicSetting[V any](name, form string, parse func(string) (V, error), field func(*Options) *string) setting {
	return setting{Name: name, Live: true, Get: func(o *Options) string { return *field(o) }, Set: func(o *Options, v string) error {
		if _, err := parseTopicList(v, parse); err != nil {
			return fmt.Errorf("%w; allowed: a list of %s; a topic may end with *", err, form)
		}
		*field(o) = v
		return nil
	}}
}

// topicList holds values by the name of a topic, or by its beginning and a "*".
type topicList[V any] map[string]V

func parseTopicList[V any](text string, parse func(string) (V, error)) (topicList[V], error) {
	list := topicList[V]{}
	for _, item := range properties.SplitList(text) {
		topic, written, _ := strings.Cut(item, ":")
		value, err := parse(written)
		_, isRepeated := list[topic]
		isName := topic == "*" || names.Readable(strings.TrimSuffix(topic, "*"))
		if err != nil || written == "" || isRepeated || !isName {
			return nil, fmt.Errorf("%.80q is invalid or repeats a topic", item)
		}
		list[topic] = value
	}
	return list, nil
}

// find stores the value for a topic, if there is one. Its own name comes first, and then the longest beginning.
func (l topicList[V]) find(topic string, to *V) {
	value, found := l[topic]
	for n := len(topic); n >= 0 && !found && len(l) > 0; n-- {
		value, found = l[topic[:n]+"*"]
	}
	if found {
		*to = value
	}
}

func parseTopicAge(text string) (age time.Duration, err error) {
	if text == "-1" {
		return rocketstore.Forever, nil
	}
	err = properties.Time("", time.Hour, func(d *time.Duration) *time.Duration { return d }).Set(&age, text)
	return age, err
}

func parseTopicBytes(text string) (int64, error) {
	bytes, err := strconv.ParseInt(text, 10, 64)
	if bytes < 0 {
		return 0, errors.New("negative")
	}
	return bytes, err
}
