package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/message"
)

// several is a flag value that keeps each distinct value of a repeated flag.
type several[T string | int32 | int64] []T

// severalFlag adds a flag that may be repeated.
func severalFlag[T string | int32 | int64](cmd *cobra.Command, s *several[T], name, usage string) {
	cmd.Flags().Var(s, name, usage+"; may be repeated")
}

// String implements pflag.Value.
func (s *several[T]) String() string { return fmt.Sprint(s.orZero()[0]) }

// Type implements pflag.Value.
func (s *several[T]) Type() string { return fmt.Sprintf("%T", s.orZero()[0]) }

// Set implements pflag.Value.
func (s *several[T]) Set(text string) (err error) {
	var v T
	switch p := any(&v).(type) {
	case *string:
		*p = text
	case *int64:
		*p, err = strconv.ParseInt(text, 0, 64)
	case *int32:
		var n int64
		n, err = strconv.ParseInt(text, 0, 32)
		*p = int32(n)
	}
	if err == nil && !slices.Contains(*s, v) {
		*s = append(*s, v)
	}
	return err
}

// orZero returns the values, or one zero value if the flag was not given.
func (s *several[T]) orZero() []T {
	if len(*s) == 0 {
		return make([]T, 1)
	}
	return *s
}

// requireOneOf narrows f to the records that match the filter for one of the values, if there are any.
func requireOneOf[T any](f *inspect.Filter, values []T, filter func(T) inspect.Filter) {
	var list []inspect.Filter
	for _, v := range values {
		list = append(list, filter(v))
	}
	if list != nil {
		f.OneOf = append(f.OneOf, list)
	}
}

// ofTopic also matches the name as it was typed, which a damaged or foreign record may have.
func ofTopic(topic string) inspect.Filter {
	if typed := message.UnescapeName(topic); typed != "" && naming.Parse(typed) == topic && typed != topic {
		return inspect.Filter{OneOf: [][]inspect.Filter{{{Topic: topic}, {Topic: typed}}}}
	}
	return inspect.Filter{Topic: topic}
}

// queueChoice holds --topic and --queue.
type queueChoice struct {
	topics several[string]
	queues several[int32]
}

// places returns each combination of a chosen topic and a chosen queue. They do not overlap.
func (c *queueChoice) places() (all []inspect.QueueFilter) {
	topics := c.topics.orZero()
	if slices.Contains(topics, "") { // any topic
		topics = []string{""}
	}
	for _, topic := range topics {
		if len(c.queues) == 0 {
			all = append(all, inspect.QueueFilter{Topic: topic})
		}
		for _, id := range c.queues {
			all = append(all, inspect.QueueFilter{Topic: topic, Queue: &id})
		}
	}
	return all
}

// narrow limits f to the chosen topics and queues.
func (c *queueChoice) narrow(f *inspect.Filter) {
	requireOneOf(f, c.topics, ofTopic)
	requireOneOf(f, c.queues, func(id int32) inspect.Filter { return inspect.Filter{Queue: &id} })
}

// checkRepeats looks for flags that hold one value but were given different ones. It refuses a flag that names data. For a
// setting, the last value overrides the others, which wrapper scripts rely on.
func (a *app) checkRepeats(cmd *cobra.Command, args []string) error {
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.AddFlagSet(cmd.Flags())
	seen := make(map[string]string)
	return flags.ParseAll(args, func(f *pflag.Flag, value string) error {
		switch f.Value.(type) {
		case pflag.SliceValue, *peerList, *several[string], *several[int32], *several[int64]:
			return nil
		}
		earlier, repeated := seen[f.Name]
		seen[f.Name] = value
		switch {
		case !repeated || earlier == value:
		case namesData(cmd, f.Name):
			return fmt.Errorf("--%s is given twice, as %q and %q: %s takes one value, so run it once for each", f.Name, earlier, value, cmd.Name())
		default: // the values may be secrets
			a.remark(fmt.Sprintf("--%s is given more than once: only the last value counts", f.Name))
		}
		return nil
	})
}

// namesData reports whether a flag says which data a verb reads, writes or deletes.
func namesData(cmd *cobra.Command, flag string) bool {
	switch flag {
	case "topic", "queue", "key", "tag", "group", "file", "by", "from", "from-queue-offset", "to-queue-offset",
		"since", "until", "time", "older-than", "max-bytes", "to-group", "to-topic":
		return true
	case "to": // a bound in the log, not the directory for a result
		return cmd.Flag(flag).Value.Type() == "int64"
	}
	return flag == "body" && cmd.Name() == "put"
}
