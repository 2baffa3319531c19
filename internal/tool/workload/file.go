package workload

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// The limits of a workload.
const (
	maxFile       = 1 << 20
	maxTopics     = 256
	maxGroups     = 64
	maxQueues     = 10_000 // of all topics together
	maxSizes      = 64
	maxBody       = 4 << 20
	maxKeys       = 100
	maxProperties = 32_000
	maxBurst      = 10_000
	maxRate       = 1e9
	maxLag        = 1e15
	minShare      = 1e-6
	maxShare      = 1e9
)

const header = `# A workload for "storectl bench DIR --workload FILE" and -bench.workload.
#
# rate                   mean messages a second, to compare with the results; 0 if unknown
# burst                  messages that arrive together: 1 (steady) to %d
# topic.NAME.share       its part of all messages; shares need not add up to 100
# topic.NAME.queues      up to %d in all topics together
# topic.NAME.bodies      BYTES, or up to %d times BYTES:SHARE; up to %d bytes
# topic.NAME.keys        mean index entries of a message, up to %d
# topic.NAME.properties  bytes of a message's properties, up to %d
# group.NAME.topic       the topic that a consumer group reads
# group.NAME.lag         messages that it has not read yet
#
# A workload has up to %d topics and %d groups.
`

var (
	validName  = regexp.MustCompile(`^[\w-]{1,64}$`)
	errUnknown = errors.New("unknown key: expected rate, burst, topic.NAME.{share,queues,bodies,keys,properties} or group.NAME.{topic,lag}")
)

// Save writes the profile as a commented file.
func (p *Profile) Save(file string) error { return safefile.WriteFile(file, p.text(), 0o644) }

func (p *Profile) text() []byte {
	b := fmt.Appendf(nil, header, maxBurst, maxQueues, maxSizes, maxBody, maxKeys, maxProperties, maxTopics, maxGroups)
	b = fmt.Appendf(b, "\nrate = %s\nburst = %d\n", decimal(p.Rate), p.Burst)
	for _, t := range p.Topics {
		b = fmt.Appendf(b, "\ntopic.%s.share = %s\ntopic.%[1]s.queues = %[3]d\ntopic.%[1]s.bodies =", t.Name, decimal(t.Share), t.Queues)
		for _, s := range t.Bodies {
			b = fmt.Appendf(b, " %d:%s", s.Bytes, decimal(s.Share))
		}
		b = fmt.Appendf(b, "\ntopic.%s.keys = %s\ntopic.%[1]s.properties = %[3]d\n", t.Name, decimal(t.Keys), t.Properties)
	}
	for _, g := range p.Groups {
		b = fmt.Appendf(b, "\ngroup.%s.topic = %s\ngroup.%[1]s.lag = %[3]d\n", g.Name, g.Topic, g.Lag)
	}
	return b
}

func decimal(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// Load reads a workload file. An empty name means [Default].
func Load(file string) (*Profile, error) {
	if file == "" {
		return Default(), nil
	}
	text, err := textfile.Read(file, maxFile)
	if err != nil {
		return nil, fmt.Errorf("workload: %w", err)
	}
	p, err := parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("workload %s: %w", file, err)
	}
	return p, nil
}

// parser builds a profile line by line.
type parser struct {
	Profile
	lines  map[string]int // of each key
	starts map[string]int // first line of each "topic.NAME" and "group.NAME"
}

func parse(text string) (*Profile, error) {
	pairs, err := properties.Parse(text)
	if err != nil {
		return nil, err
	}
	p := parser{Profile{Burst: 1}, map[string]int{}, map[string]int{}}
	for _, pair := range pairs {
		if first, repeated := p.lines[pair.Name]; repeated {
			return nil, fmt.Errorf("line %d: %s is already set in line %d: remove one of them", pair.Line, pair.Name, first)
		}
		p.lines[pair.Name] = pair.Line
		value, _, _ := strings.Cut(pair.Value, "#")
		if err := p.set(pair.Name, strings.TrimSpace(value)); err != nil {
			return nil, fmt.Errorf("line %d: %.90q: %w", pair.Line, pair.Name, err)
		}
	}
	return &p.Profile, p.check()
}

func (p *parser) set(key, value string) error {
	parts := strings.Split(key, ".")
	switch {
	case key == "rate":
		return setNumber(&p.Rate, value, 0, maxRate)
	case key == "burst":
		return setWhole(&p.Burst, value, 1, maxBurst)
	case len(parts) != 3 || parts[0] != "topic" && parts[0] != "group":
		return errUnknown
	case !validName.MatchString(parts[1]) || names.IsSystem(parts[1]) || names.BrokerOnly(parts[1]):
		return errors.New("expected a name of up to 64 letters, digits, _ and - that RocketMQ does not reserve")
	}
	if owner := parts[0] + "." + parts[1]; p.starts[owner] == 0 {
		p.starts[owner] = p.lines[key]
	}
	if parts[0] == "topic" {
		return p.setTopic(parts[1], parts[2], value)
	}
	return p.setGroup(parts[1], parts[2], value)
}

func (p *parser) findTopic(name string) int {
	return slices.IndexFunc(p.Topics, func(t Topic) bool { return t.Name == name })
}

func (p *parser) setTopic(name, field, value string) error {
	i := p.findTopic(name)
	if i < 0 {
		if i = len(p.Topics); i == maxTopics {
			return fmt.Errorf("expected at most %d topics: merge the small ones", maxTopics)
		}
		p.Topics = append(p.Topics, Topic{Name: name})
	}
	t := &p.Topics[i]
	switch field {
	case "share":
		return setShare(&t.Share, value)
	case "queues":
		return setWhole(&t.Queues, value, 1, maxQueues)
	case "bodies":
		return t.setBodies(value)
	case "keys":
		return setNumber(&t.Keys, value, 0, maxKeys)
	case "properties":
		return setWhole(&t.Properties, value, 0, maxProperties)
	}
	return errUnknown
}

func (t *Topic) setBodies(value string) error {
	fields := strings.Fields(value)
	if len(fields) == 0 || len(fields) > maxSizes {
		return fmt.Errorf("expected 1 to %d sizes, found %d", maxSizes, len(fields))
	}
	for _, field := range fields {
		length, share, shared := strings.Cut(strings.TrimSuffix(field, ","), ":")
		if !shared && len(fields) > 1 {
			return fmt.Errorf(`expected BYTES:SHARE as in "200:90 4096:10", found %.40q`, field)
		}
		s := Size{Share: 100}
		err := setWhole(&s.Bytes, length, 0, maxBody)
		if err == nil && shared {
			err = setShare(&s.Share, share)
		}
		if err != nil {
			return err
		}
		t.Bodies = append(t.Bodies, s)
	}
	return nil
}

func (p *parser) setGroup(name, field, value string) error {
	i := slices.IndexFunc(p.Groups, func(g Group) bool { return g.Name == name })
	if i < 0 {
		if i = len(p.Groups); i == maxGroups {
			return fmt.Errorf("expected at most %d groups: keep those that lag most", maxGroups)
		}
		p.Groups = append(p.Groups, Group{Name: name})
	}
	switch field {
	case "topic":
		p.Groups[i].Topic = value
		return nil
	case "lag":
		return setWhole(&p.Groups[i].Lag, value, 0, maxLag)
	}
	return errUnknown
}

// check tests the rules that concern several lines.
func (p *parser) check() error {
	if len(p.Topics) == 0 {
		return errors.New(`expected at least one topic; "storectl bench DIR --save-workload FILE" writes an example`)
	}
	queues := 0
	for _, t := range p.Topics {
		if err := p.require("topic."+t.Name, "share", "queues", "bodies"); err != nil {
			return err
		}
		queues += t.Queues
		if queues > maxQueues {
			return fmt.Errorf("line %d: expected at most %d queues in all topics, found %d", p.lines["topic."+t.Name+".queues"], maxQueues, queues)
		}
	}
	for _, g := range p.Groups {
		if err := p.require("group."+g.Name, "topic", "lag"); err != nil {
			return err
		}
		if p.findTopic(g.Topic) < 0 {
			return fmt.Errorf("line %d: expected a topic of this file, such as %s, found %.70q", p.lines["group."+g.Name+".topic"], p.Topics[0].Name, g.Topic)
		}
	}
	return nil
}

func (p *parser) require(owner string, fields ...string) error {
	for _, field := range fields {
		if p.lines[owner+"."+field] == 0 {
			return fmt.Errorf("line %d: %s is incomplete: add %[2]s.%s", p.starts[owner], owner, field)
		}
	}
	return nil
}

func setWhole[N int | int64](to *N, text string, least, most int64) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		return fmt.Errorf("expected a whole number from %d to %d, without units or separators, found %.40q", least, most, text)
	}
	*to = N(n)
	return nil
}

func setNumber(to *float64, text string, least, most float64) error {
	if v, err := strconv.ParseFloat(text, 64); err == nil && v >= least && v <= most {
		*to = v
		return nil
	}
	return fmt.Errorf("expected a number from %s to %s, such as 1.5, found %.40q", decimal(least), decimal(most), text)
}

func setShare(to *float64, text string) error {
	return setNumber(to, strings.TrimSpace(strings.TrimSuffix(text, "%")), minShare, maxShare)
}
