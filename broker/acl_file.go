package broker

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

	"github.com/rocketstore/rocketstore/internal/properties"
)

// Two habits that YAML forbids but that have only one meaning: an address pattern that starts with an unquoted star,
// and tabs on a line without content.
var (
	bareStar    = regexp.MustCompile(`(?m)^( *-| *(?:- +)?whiteRemoteAddress:) +(\*(?:\.\S+)?)(\s|$)`)
	blankIndent = regexp.MustCompile(`(?m)^[ \t]+(#|\r?$)`)
)

// parseYAML returns the root of the only document in text. An empty text is an empty mapping.
func parseYAML(text string) (*yaml.Node, error) {
	text = strings.ToValidUTF8(properties.ToUTF8(text), "\ufffd") // comments come in any encoding
	text = blankIndent.ReplaceAllString(bareStar.ReplaceAllString(text, "$1 '$2'$3"), "$1")
	var root *yaml.Node
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return cmp.Or(root, &yaml.Node{Kind: yaml.MappingNode}), nil
		case err != nil:
			return nil, fmt.Errorf("%w (indent with spaces, and put values with special characters in quotes)", err)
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

// parseRules reads plain_acl.yml. It refuses unknown fields, because a misspelled one could drop a DENY. An error names
// the line.
func parseRules(text string) (*rules, error) {
	const allowed = "allowed: globalWhiteRemoteAddresses, accounts, dataVersion"
	root, err := parseYAML(text)
	if err != nil {
		return nil, err
	}
	if root.Kind != yaml.MappingNode {
		return nil, errorAt(root, allowed)
	}
	r := &rules{accounts: map[string]*account{}}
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
			if r.accounts, err = readAccounts(f.value); err != nil {
				return nil, err
			}
		case name == "dataVersion", hasAnchor(f.value): // RocketMQ's change counter, or a template for accounts
		default:
			return nil, errorAt(f.key, "%s; found %q", allowed, name)
		}
	}
	return r, nil
}

func readAccounts(list *yaml.Node) (map[string]*account, error) {
	accounts := map[string]*account{}
	for _, item := range yamlItems(list) {
		if list.Kind != yaml.SequenceNode || item.Kind != yaml.MappingNode {
			return nil, errorAt(item, `an account is expected: start it with "- accessKey:"`)
		}
		a := &account{}
		for _, f := range yamlFields(item, map[*yaml.Node]bool{}) {
			values, err := yamlTexts(f.value)
			if err == nil {
				err = a.set(f.key.Value, values)
			}
			if err != nil {
				return nil, errorAt(f.key, "%s: %v", f.key.Value, err)
			}
		}
		if a.accessKey == "" || a.secretKey == "" {
			return nil, errorAt(item, "an account needs accessKey and secretKey")
		}
		if accounts[a.accessKey] != nil {
			return nil, errorAt(item, "access key %q has two accounts", a.accessKey)
		}
		accounts[a.accessKey] = a
	}
	return accounts, nil
}

func (a *account) set(field string, values []string) (err error) {
	switch value := strings.Join(values, ","); field {
	case "accessKey":
		a.accessKey = value
	case "secretKey":
		a.secretKey = value
	case "whiteRemoteAddress":
		a.white, err = parseAddresses(value)
	case "admin":
		a.admin, err = parseSwitch(value)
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
			"defaultTopicPerm, defaultGroupPerm, topicPerms, groupPerms")
	}
	return err
}

// parseSwitch reads a boolean, including the spellings of YAML 1.1, which RocketMQ uses.
func parseSwitch(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "t", "y", "1":
		return true, nil
	case "false", "no", "off", "f", "n", "0", "":
		return false, nil
	}
	return false, fmt.Errorf("%q: want true or false", text)
}

func parseRights(list []string) (table map[string]right, err error) {
	table = map[string]right{}
	for _, text := range list {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("%q: want NAME=DENY, PUB, SUB or PUB|SUB", text)
		}
		if table[strings.TrimSpace(name)], err = parseRight(value); err != nil {
			return nil, err
		}
	}
	return table, nil
}

func parseRight(text string) (right, error) {
	switch strings.ReplaceAll(text, " ", "") {
	case "", "DENY", "Deny", "deny":
		return 0, nil
	case "PUB":
		return rightPub, nil
	case "SUB":
		return rightSub, nil
	case "PUB|SUB", "SUB|PUB":
		return rightPub | rightSub, nil
	}
	return 0, fmt.Errorf("%q: want DENY, PUB, SUB or PUB|SUB", text)
}
