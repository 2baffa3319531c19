package selection

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/message"
)

// Selection is a compiled [Spec]. One goroutine at a time may use it.
type Selection struct {
	Spec
	Filter   find.Filter // all conditions but Range
	Range    read.LogRange
	AllKeys  []string    // Keys and the lines of KeyFiles, each once
	Expr     *where.Expr // nil without Where
	Warnings []string    // about values that are valid, but probably not meant

	bodies *body.Decoder
	flags  []string        // the flag of each list in Filter.OneOf
	unmet  map[string]bool // see CountKeys

	unsearched      int64 // bodies that may have Text, but cannot be decoded
	firstUnsearched string
}

// Compile checks the values and reads the files of keys. The decoder may be nil. Each error is an [*Error].
func (s Spec) Compile(bodies *body.Decoder) (*Selection, error) {
	for pair := range slices.Chunk(s.Args(), 2) {
		flag, value := pair[0], pair[1]
		onlySpaces := flag == "--text" && strings.Trim(value, " ") == "" // as from "$FIRST $LAST"
		if value == "" || onlySpaces {
			return nil, &Error{flag[len("--"):], ErrEmpty}
		}
	}
	c := &Selection{
		Spec: s, bodies: bodies, Range: read.LogRange{From: s.From, To: s.To},
		Filter: find.Filter{Since: s.Since, Until: s.Until, FromQueueOffset: s.FromQueueOffset, ToQueueOffset: s.ToQueueOffset},
	}
	requireOne(c, "topic", s.Topics, ofTopic)
	requireOne(c, "queue", s.Queues, func(id int32) find.Filter { return find.Filter{Queue: &id} })
	requireOne(c, "id", s.IDs, func(id string) find.Filter { return find.Filter{ID: id} })
	for _, add := range []func() error{c.addTransactions, c.addKeys, c.addTags, c.addProperties, c.addContent} {
		if err := add(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Bind lets the expression use the tables of a store to find the real topic of a POP retry.
func (s *Selection) Bind(d *read.Dir, report func(finding.Finding)) {
	if s.Expr != nil {
		tables := sync.OnceValue(func() *pending.Tables { return pending.LoadTables(d, report) })
		s.Expr.PopTopic = func(r *commitlog.Record) string { return tables().Origin(&read.LogRecord{Record: *r}).Topic }
	}
}

// Clone returns the same selection with its own counts of skipped messages.
func (s *Selection) Clone() *Selection {
	c := *s
	c.Filter.Where, c.Warnings, c.unmet, c.unsearched = nil, nil, nil, 0
	_ = c.addContent() // it has compiled before
	if s.Expr != nil {
		c.Expr.PopTopic = s.Expr.PopTopic
	}
	return &c
}

// Bounded returns Filter with Range as a condition, for a caller that does not walk that range. An archived message lies before
// the log. The lists of the named flags are left out.
func (s *Selection) Bounded(without ...string) find.Filter {
	f := s.Filter
	f.OneOf = nil
	for i, flag := range s.flags {
		if !slices.Contains(without, flag) {
			f.OneOf = append(f.OneOf, s.Filter.OneOf[i])
		}
	}
	if s.From > 0 || s.To > 0 {
		prepend(&f, func(r *commitlog.Record) bool {
			return max(0, r.PhysicalOffset) >= s.From && (s.To <= 0 || r.PhysicalOffset < s.To)
		})
	}
	return f
}

// prepend adds a condition that is tested before the Where of f.
func prepend(f *find.Filter, first func(*commitlog.Record) bool) {
	rest := f.Where
	f.Where = func(r *commitlog.Record) bool { return first(r) && (rest == nil || rest(r)) }
}

// requireOne narrows s to the records that match the filter for one of the values, if there are any.
func requireOne[T any](s *Selection, flag string, values []T, of func(T) find.Filter) {
	list := make([]find.Filter, len(values))
	for i, v := range values {
		list[i] = of(v)
	}
	s.require(flag, list...)
}

func (s *Selection) require(flag string, oneOf ...find.Filter) {
	if len(oneOf) > 0 {
		s.Filter.OneOf, s.flags = append(s.Filter.OneOf, oneOf), append(s.flags, flag)
	}
}

func (s *Selection) addTransactions() error {
	types := map[string]message.SysFlag{"none": 0, "prepared": message.FlagPrepared, "commit": message.FlagCommit, "rollback": message.FlagRollback}
	for _, name := range s.Transactions {
		if _, ok := types[name]; !ok {
			return &Error{"transaction", fmt.Errorf("%q must be none, prepared, commit or rollback", name)}
		}
	}
	requireOne(s, "transaction", s.Transactions, func(name string) find.Filter { return find.Filter{Transaction: new(types[name])} })
	return nil
}

// FewKeys is the number of keys up to which a search for each is faster than one for all.
const FewKeys = 16

func (s *Selection) addKeys() error {
	keys := slices.Clone(s.Keys)
	for _, name := range s.KeyFiles {
		listed, err := readKeys(name)
		if err != nil {
			return &Error{"keys-from", err}
		}
		keys = append(keys, listed...)
	}
	set := make(map[string]bool, len(keys))
	for _, key := range keys {
		if !set[key] {
			set[key], s.AllKeys = true, append(s.AllKeys, key)
		}
	}
	if i := slices.IndexFunc(keys, func(key string) bool { return strings.ContainsAny(key, " \t\r\n\ufeff") }); i >= 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("the key %q has a space or an invisible character: a key is one word, and --keys-from takes one in each line", keys[i]))
	}
	if len(set) > FewKeys {
		s.require("key", find.Filter{AnyKey: set})
	} else {
		requireOne(s, "key", s.AllKeys, func(key string) find.Filter { return find.Filter{Key: key} })
	}
	return nil
}

// addTags also accepts a tag that equals a whole expression, since a producer may use any text.
func (s *Selection) addTags() error {
	tags := slices.Clone(s.Tags)
	for _, expression := range s.Tags {
		before := len(tags)
		if tags = slices.AppendSeq(tags, filter.Tags(expression)); len(tags) == before && !filter.AllTags(expression) {
			return &Error{"tag", fmt.Errorf(`%q names no tag: write a tag, "A || B", or "*" for all`, expression)}
		}
	}
	slices.Sort(tags)
	if !slices.ContainsFunc(s.Tags, filter.AllTags) {
		requireOne(s, "tag", slices.Compact(tags), func(tag string) find.Filter { return find.Filter{Tag: tag} })
	}
	return nil
}

func (s *Selection) addProperties() error {
	byName := make(map[string][]find.Filter)
	for _, p := range s.Properties {
		name, value, hasValue := strings.Cut(p, "=")
		if name == "" || hasValue && value == "" {
			return &Error{"property", fmt.Errorf("a part of %q is empty: write NAME=VALUE, or NAME for any value", p)}
		}
		header, escaped := listing.StoredHeader(name, value)
		if !hasValue {
			escaped = ""
		}
		byName[name] = append(byName[name],
			find.Filter{Properties: map[string]string{name: value}}, find.Filter{Properties: map[string]string{header: escaped}})
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s.require("property "+name, byName[name]...)
	}
	return nil
}

// addContent sets Filter.Where. The expression runs last, so it counts as skipped only what passes all else.
func (s *Selection) addContent() (err error) {
	if s.Where != "" {
		if s.Expr, err = where.Compile(s.Where, s.bodies); err != nil {
			return &Error{"where", err}
		}
		s.Filter.Where = s.Expr.Match
	}
	if s.Text != "" {
		prepend(&s.Filter, s.hasText())
	}
	if s.Selector != "" {
		parsed, err := filter.ParseSelector(s.Selector)
		if err != nil {
			return &Error{"selector", err}
		}
		if warning := parsed.Warning(); warning != "" {
			s.Warnings = append(s.Warnings, "--selector: "+warning)
		}
		prepend(&s.Filter, func(r *commitlog.Record) bool { return parsed.MatchesStored(r.Properties) })
	}
	return nil
}

// hasText returns the condition for [Spec.Text].
func (s *Selection) hasText() func(*commitlog.Record) bool {
	text, bodies := s.Text, s.bodies.NewReader()
	isASCII := utf8.RuneCountInString(text) == len(text)
	host, offset, err := message.ParseOffsetID(text)
	want, isID := []byte(text), err == nil
	var unescaped []byte
	inJSON := func(b []byte) bool {
		if found := bytes.Contains(b, want); found || bytes.IndexByte(b, '\\') < 0 {
			return found
		}
		unescaped = body.AppendUnescaped(unescaped[:0], b)
		return bytes.Contains(unescaped, want)
	}
	return func(r *commitlog.Record) bool {
		namedByID := isID && r.PhysicalOffset == offset && r.StoreHost == host
		if namedByID || bytes.Contains(r.Properties, want) {
			return true
		}
		if bytes.HasPrefix(r.Body, []byte(`{"`)) && bodies.IsUTF8(r.Body) { // decoding would only validate it
			return inJSON(r.Body)
		}
		decoded, err := bodies.Decode(r) // what it could not decode is empty
		if inJSON(decoded.Text) || bytes.Contains(decoded.Plain, want) {
			return true
		}
		if errors.Is(err, body.ErrNotUTF8) && isASCII {
			return inJSON(decoded.Plain)
		}
		if err != nil {
			s.unsearched++
			if s.unsearched == 1 {
				s.firstUnsearched = fmt.Sprintf("first in %s/%d at queue offset %d: %v", names.Show(string(r.Topic)), r.QueueID, r.QueueOffset, err)
			}
		}
		return false
	}
}

// Skipped counts the messages that [Selection.SkipWarnings] describes.
func (s *Selection) Skipped() int64 {
	if s.Expr == nil {
		return s.unsearched
	}
	return s.unsearched + s.Expr.Skipped()
}

// SkipWarnings describes the messages so far for which Where or Text had no answer. Each sentence begins with the flag.
func (s *Selection) SkipWarnings() (list []string) {
	if s.Expr != nil {
		for _, warning := range s.Expr.Warnings() {
			list = append(list, "--where "+warning)
		}
	}
	if s.unsearched > 0 {
		list = append(list, fmt.Sprintf("--text skipped messages whose body could not be decoded: %d; %s", s.unsearched, s.firstUnsearched))
	}
	return list
}

// ofTopic returns the filter for a stored topic name. It also matches the name as it was typed, which a damaged or foreign record may have.
func ofTopic(topic string) find.Filter {
	if typed := names.Typed(topic); typed != topic {
		return find.Filter{OneOf: [][]find.Filter{{{Topic: topic}, {Topic: typed}}}}
	}
	return find.Filter{Topic: topic}
}
