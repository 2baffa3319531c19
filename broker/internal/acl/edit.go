package acl

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// PlainAccount is an account as plain_acl.yml and the tools of 4.9 spell it.
type PlainAccount struct {
	AccessKey          string   `json:"accessKey" yaml:"accessKey,omitempty"`
	SecretKey          string   `json:"secretKey" yaml:"secretKey,omitempty"`
	WhiteRemoteAddress string   `json:"whiteRemoteAddress,omitempty" yaml:"whiteRemoteAddress,omitempty"`
	Admin              bool     `json:"admin" yaml:"admin,omitempty"`
	DefaultTopicPerm   string   `json:"defaultTopicPerm" yaml:"defaultTopicPerm,omitempty"`
	DefaultGroupPerm   string   `json:"defaultGroupPerm" yaml:"defaultGroupPerm,omitempty"`
	TopicPerms         []string `json:"topicPerms" yaml:"topicPerms,omitempty"`
	GroupPerms         []string `json:"groupPerms" yaml:"groupPerms,omitempty"`

	// RocketMQ has no such fields. Empty policies differ from none.
	Disabled bool            `json:"disabled,omitempty" yaml:"disabled,omitempty"`
	Policies *[]access.Entry `json:"policies,omitempty" yaml:"policies,omitempty"`
}

func (a *Account) plain() PlainAccount {
	list := func(table map[string]Right) (items []string) {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			items = append(items, name+"="+spell(table[name]))
		}
		return items
	}
	var policies *[]access.Entry
	if a.policies != nil {
		policies = new(a.entries())
	}
	return PlainAccount{
		a.AccessKey, a.SecretKey, strings.Join(a.white.texts(), ","), a.Admin,
		spell(a.defaultTopic), spell(a.defaultGroup), list(a.topics), list(a.groups), a.Disabled, policies,
	}
}

// PlainRules is the comparable form of rules, as the tools of 4.9 read them.
type PlainRules struct {
	White    []string       `json:"globalWhiteAddrs"`
	Accounts []PlainAccount `json:"plainAccessConfigs"`
}

// Plain returns the rules with the accounts sorted by key.
func (r *Rules) Plain() PlainRules {
	p := PlainRules{White: r.white.texts()}
	for _, key := range slices.Sorted(maps.Keys(r.Accounts)) {
		p.Accounts = append(p.Accounts, r.Accounts[key].plain())
	}
	return p
}

// Edit applies a change to the file as it is now, saves it and puts it into force. It saves only a text that reads back
// as exactly the changed rules.
func (f *File) Edit(change func(*Rules) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.save(); err != nil {
		return err
	}
	r, text, err := f.parseFile()
	if err != nil {
		return err
	}
	before := r.Plain()
	if err := change(r); err != nil {
		return err
	}
	if text, err = rewriteRules(string(text), before, r.Plain()); err != nil {
		return err
	}
	if err := safefile.CheckSize(f.path, text, maxFile); err != nil {
		return err
	}
	if saved, err := Parse(string(text)); err != nil || !reflect.DeepEqual(saved.Plain(), r.Plain()) {
		return errors.Join(fmt.Errorf("cannot make this change to %s safely: check the values, or edit the file by hand", f.path), err)
	}
	return f.write(text) // a restart would undo an unsaved change of rights
}

// rewriteRules replaces the parts of a file that differ between before and after. The rest keeps its comments.
func rewriteRules(text string, before, after PlainRules) ([]byte, error) {
	root, err := parseYAML(text)
	if err == nil && !slices.Equal(before.White, after.White) {
		err = yamlValue(root, "globalWhiteRemoteAddresses").Encode(after.White)
	}
	if err != nil {
		return nil, err
	}
	find := func(p PlainRules, key string) *PlainAccount {
		i, ok := slices.BinarySearchFunc(p.Accounts, key, func(a PlainAccount, key string) int { return cmp.Compare(a.AccessKey, key) })
		if !ok {
			return nil
		}
		return &p.Accounts[i]
	}
	list := yamlValue(root, "accounts")
	items := yamlItems(list)
	for _, a := range after.Accounts {
		if find(before, a.AccessKey) == nil {
			item := &yaml.Node{Kind: yaml.MappingNode}
			yamlValue(item, "accessKey").Value = a.AccessKey
			items = append(items, item)
		}
	}
	*list = yaml.Node{Kind: yaml.SequenceNode}
	for _, item := range items {
		key, comment := yamlValue(item, "accessKey").Value, item.HeadComment
		a := find(after, key)
		if a == nil {
			continue
		}
		if !reflect.DeepEqual(a, find(before, key)) {
			if err := item.Encode(a); err != nil {
				return nil, err
			}
			item.HeadComment = comment
		}
		list.Content = append(list.Content, item)
	}
	return yaml.Marshal(root)
}

// yamlValue returns the value of a mapping's field. It adds a missing field as an empty list.
func yamlValue(mapping *yaml.Node, name string) *yaml.Node {
	for _, f := range slices.Backward(yamlFields(mapping, map[*yaml.Node]bool{})) {
		if f.key.Value == name {
			return f.value
		}
	}
	value := &yaml.Node{Kind: yaml.SequenceNode}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, value)
	return value
}
