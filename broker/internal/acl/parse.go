package acl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// Two habits that YAML forbids but that have only one meaning: an address pattern that starts with an unquoted star,
// and tabs on a line without content.
var (
	bareStar    = regexp.MustCompile(`(?m)^( *-| *(?:- +)?whiteRemoteAddress:) +(\*(?:\.\S+)?)(\s|$)`)
	blankIndent = regexp.MustCompile(`(?m)^[ \t]+(#|\r?$)`)
)

// Errors must not show a secret key. YAML takes one that starts with a star for an anchor, and "secretKey:abc" for a field's name.
var (
	anchorName = regexp.MustCompile(`anchor '.*'`)
	fieldName  = regexp.MustCompile(`^[^:=\s]*`)
)

// parseYAML returns the root of the only document in text. An empty text is an empty mapping.
func parseYAML(text string) (*yaml.Node, error) {
	plain, err := textfile.Decode([]byte(text))
	if err != nil {
		return nil, err
	}
	text = strings.ToValidUTF8(string(plain), "\ufffd") // comments come in any encoding
	text = blankIndent.ReplaceAllString(bareStar.ReplaceAllString(text, "$1 '$2'$3"), "$1")
	var root *yaml.Node
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return cmp.Or(root, &yaml.Node{Kind: yaml.MappingNode}), nil
		case err != nil:
			why := anchorName.ReplaceAllString(err.Error(), "anchor")
			return nil, fmt.Errorf("%s (indent with spaces, and put values with special characters in quotes)", why)
		case isNull(document.Content[0]):
		case root != nil:
			return nil, errorAt(&document, "a second YAML document starts here: remove the ---")
		default:
			root = document.Content[0]
			root.HeadComment, root.FootComment = document.HeadComment, document.FootComment
		}
	}
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func hasAnchor(n *yaml.Node) bool { return n.Anchor != "" || slices.ContainsFunc(n.Content, hasAnchor) }

// yamlItems returns the items of a list, with aliases resolved. A single value is a list of one.
func yamlItems(n *yaml.Node) (items []*yaml.Node) {
	list := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode || n.Kind == yaml.MappingNode && len(n.Content) == 0 {
		list = n.Content
	}
	for _, item := range list {
		if item = cmp.Or(item.Alias, item); !isNull(item) {
			items = append(items, item)
		}
	}
	return items
}

// yamlTexts returns a value, or a list of values, exactly as typed: the key 00123456 is not a number.
func yamlTexts(n *yaml.Node) (texts []string, err error) {
	for _, item := range yamlItems(n) {
		if item.Kind != yaml.ScalarNode {
			return nil, errors.New("want a value or a list of values")
		}
		if strings.ContainsRune(item.Value, utf8.RuneError) {
			return nil, errors.New("invalid characters: save the file as UTF-8")
		}
		texts = append(texts, item.Value)
	}
	return texts, nil
}

type yamlField struct{ key, value *yaml.Node }

// yamlFields returns the fields of a mapping, including merged ones (<<). A later field overrides an earlier one of the
// same name. The set seen stops a mapping that merges itself.
func yamlFields(n *yaml.Node, seen map[*yaml.Node]bool) (fields []yamlField) {
	if n.Kind != yaml.MappingNode || seen[n] {
		return nil
	}
	seen[n] = true
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0], cmp.Or(pair[1].Alias, pair[1])
		if key.Value != "<<" {
			fields = append(fields, yamlField{key, value})
			continue
		}
		for _, merged := range yamlItems(value) {
			fields = append(yamlFields(merged, seen), fields...)
		}
	}
	return fields
}

// Parse reads plain_acl.yml. It refuses unknown fields, because a misspelled one could drop a DENY. An error names
// the line. Unknown rights are no error, because RocketMQ starts with them: the caller must report them.
func Parse(text string) (*Rules, error) {
	const allowed = "allowed: globalWhiteRemoteAddresses, accounts, dataVersion"
	root, err := parseYAML(text)
	if err != nil {
		return nil, err
	}
	if root.Kind != yaml.MappingNode {
		return nil, errorAt(root, allowed)
	}
	r := &Rules{Accounts: map[string]*Account{}}
	for _, f := range yamlFields(root, map[*yaml.Node]bool{}) {
		switch name := f.key.Value; {
		case name == "globalWhiteRemoteAddresses":
			list, err := yamlTexts(f.value)
			if err == nil {
				r.white, err = parseAddresses(strings.Join(list, ","))
			}
			if err != nil {
				return nil, errorAt(f.key, "%s: %v", name, err)
			}
		case name == "accounts":
			if r.Accounts, r.Unknown, err = readAccounts(f.value); err != nil {
				return nil, err
			}
		case name == "dataVersion", hasAnchor(f.value): // RocketMQ's change counter, or a template for accounts
		default:
			return nil, errorAt(f.key, "%s; found %q", allowed, fieldName.FindString(name))
		}
	}
	return r, nil
}

func readAccounts(list *yaml.Node) (accounts map[string]*Account, unknown []UnknownRight, _ error) {
	accounts = map[string]*Account{}
	for _, item := range yamlItems(list) {
		if list.Kind != yaml.SequenceNode || item.Kind != yaml.MappingNode {
			return nil, nil, errorAt(item, `an account is expected: start it with "- accessKey:"`)
		}
		a, found, err := readAccount(item)
		if err != nil {
			return nil, nil, err
		}
		if accounts[a.AccessKey] != nil {
			return nil, nil, errorAt(item, "access key %q has two accounts", a.AccessKey)
		}
		accounts[a.AccessKey], unknown = a, append(unknown, found...)
	}
	return accounts, unknown, nil
}

func readAccount(item *yaml.Node) (a *Account, unknown []UnknownRight, _ error) {
	a = &Account{}
	for _, f := range yamlFields(item, map[*yaml.Node]bool{}) {
		if f.key.Value == "policies" {
			if err := a.readPolicies(f.value); err != nil {
				return nil, nil, err
			}
			continue
		}
		values, err := yamlTexts(f.value)
		if err == nil {
			err = a.Set(f.key.Value, values)
		}
		texts, onlyUnknown := errors.AsType[unknownRightsError](err)
		if err != nil && !onlyUnknown {
			return nil, nil, errorAt(f.key, "%s: %v", fieldName.FindString(f.key.Value), err)
		}
		for _, text := range texts {
			unknown = append(unknown, UnknownRight{Line: f.key.Line, Field: f.key.Value, Text: text})
		}
	}
	if a.AccessKey == "" || a.SecretKey == "" {
		return nil, nil, errorAt(item, "an account needs accessKey and secretKey")
	}
	for i := range unknown {
		unknown[i].AccessKey = a.AccessKey
	}
	return a, unknown, nil
}

func (a *Account) readPolicies(list *yaml.Node) error {
	a.UsePolicies()
	for _, item := range yamlItems(list) {
		var e access.Entry
		for _, f := range yamlFields(item, map[*yaml.Node]bool{}) {
			values, err := yamlTexts(f.value)
			if err == nil {
				err = setInEntry(&e, f.key.Value, values)
			}
			if err != nil {
				return errorAt(f.key, "%s: %v", fieldName.FindString(f.key.Value), err)
			}
		}
		p, err := e.Parse()
		if err != nil {
			return errorAt(item, "%v", err)
		}
		a.policies = append(a.policies, p)
	}
	return nil
}

func setInEntry(e *access.Entry, field string, values []string) (err error) {
	value := strings.Join(values, ",")
	switch field {
	case "resource":
		e.Resource = value
		if len(values) > 1 {
			err = errors.New("want one resource for each policy")
		}
	case "actions":
		e.Actions = values
	case "sourceIps":
		e.SourceIps = values
	case "decision":
		e.Decision = value
	case "default":
		e.Default, err = properties.ParseSwitch(value)
	default:
		err = errors.New("unknown policy field; allowed: resource, actions, sourceIps, decision, default")
	}
	return err
}

// Set changes a field, which is named and spelled as in the file.
func (a *Account) Set(field string, values []string) (err error) {
	value := strings.Join(values, ",")
	switch field {
	case "accessKey":
		a.AccessKey = value
	case "secretKey":
		a.SecretKey = value
	case "whiteRemoteAddress":
		a.white, err = parseAddresses(value)
	case "admin":
		a.Admin, err = properties.ParseSwitch(value)
	case "disabled":
		a.Disabled, err = properties.ParseSwitch(value)
	case "defaultTopicPerm":
		a.defaultTopic, err = parseRight(value)
	case "defaultGroupPerm":
		a.defaultGroup, err = parseRight(value)
	case "topicPerms":
		a.topics, err = parseRights(values)
	case "groupPerms":
		a.groups, err = parseRights(values)
	default:
		err = errors.New("unknown account field; allowed: accessKey, secretKey, whiteRemoteAddress, admin, " +
			"defaultTopicPerm, defaultGroupPerm, topicPerms, groupPerms, policies, disabled")
	}
	return err
}

// unknownRightsError lists texts that name no right. The result beside it is complete, and has DENY for each of them.
type unknownRightsError []string

func (e unknownRightsError) Error() string {
	return fmt.Sprintf("%q: want DENY, PUB, SUB or PUB|SUB", e[0])
}

func parseRights(list []string) (map[string]Right, error) {
	table := map[string]Right{}
	var unknown unknownRightsError
	for _, text := range list {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("%q: want NAME=DENY, PUB, SUB or PUB|SUB", text)
		}
		right, err := parseRight(value)
		if err != nil {
			unknown = append(unknown, text)
		}
		table[strings.TrimSpace(name)] = right
	}
	if unknown != nil {
		return table, unknown
	}
	return table, nil
}

func parseRight(text string) (Right, error) {
	switch strings.ReplaceAll(text, " ", "") {
	case "", "DENY", "Deny", "deny":
		return 0, nil
	case "PUB":
		return Pub, nil
	case "SUB":
		return Sub, nil
	case "PUB|SUB", "SUB|PUB":
		return Pub | Sub, nil
	}
	return 0, unknownRightsError{text}
}
