package access

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// user is an entry of config/users with its entry of config/acls.
type user struct {
	name, password  string
	super, disabled bool
	policies        []Policy
}

// errForm replaces the errors of package json, which may quote the text.
var errForm = errors.New("its stored form is unknown")

// decodeStrictly refuses unknown fields, because one could limit a right.
func decodeStrictly(value []byte, to any) error {
	d := json.NewDecoder(bytes.NewReader(value))
	d.DisallowUnknownFields()
	if !json.Valid(value) || d.Decode(to) != nil {
		return errForm
	}
	return nil
}

func isText(s string) bool { return s != "" && !strings.ContainsRune(s, utf8.RuneError) }

// decodeUser reads a pair of config/users. An absent number means a normal, enabled user.
func decodeUser(key, value []byte) (user, error) {
	const super, disabled = 1, 2
	var stored struct {
		Username, Password, SubjectKey    string
		SubjectType, UserType, UserStatus uint
	}
	switch {
	case decodeStrictly(value, &stored) != nil || stored.UserType > 2 || stored.UserStatus > 2:
		return user{}, errForm
	case !isText(string(key)) || !isText(stored.Password):
		return user{}, errors.New("its name or password is empty, or is not text")
	}
	return user{name: string(key), password: stored.Password, super: stored.UserType == super, disabled: stored.UserStatus == disabled}, nil
}

// The numbers of policyType and of decision.
const (
	customPolicy, defaultPolicy = 1, 2
	allowed, denied             = 1, 2
)

// decodePolicies reads a value of config/acls. It leaves out the permissions that it cannot express. Any other doubt is an error,
// because the remaining policies could then allow too much.
func decodePolicies(value []byte) (list []Policy, leftOut []error, _ error) {
	var stored struct {
		Subject  json.RawMessage
		Policies []struct {
			PolicyType int
			Entries    []json.RawMessage
		}
	}
	if err := decodeStrictly(value, &stored); err != nil {
		return nil, nil, err
	}
	seen := map[int]bool{}
	for _, set := range stored.Policies {
		if set.PolicyType != customPolicy && set.PolicyType != defaultPolicy {
			return nil, nil, errForm
		}
		if seen[set.PolicyType] {
			continue // RocketMQ uses only the first of each type
		}
		seen[set.PolicyType] = true
		for i, entry := range set.Entries {
			var known struct{ Decision int }
			switch p, err := decodePolicy(entry); {
			case err == nil:
				p.Default = set.PolicyType == defaultPolicy
				list = append(list, p)
			case json.Unmarshal(entry, &known) == nil && known.Decision == allowed:
				leftOut = append(leftOut, fmt.Errorf("entry %d: %w", i+1, err))
			default:
				return nil, nil, fmt.Errorf("entry %d may deny something: %w", i+1, err)
			}
		}
	}
	return list, leftOut, nil
}

type storedResource struct {
	ResourceType, ResourcePattern int
	ResourceName                  string
}

// text returns the resource as an Entry spells it, or "".
func (s storedResource) text() string {
	const anyName, literal, prefixed = 1, 2, 3
	r := Resource{Kind: Kind(s.ResourceType - 1), Prefix: s.ResourcePattern != literal}
	switch {
	case s.ResourceType < 1 || s.ResourceType > len(kindNames) || s.ResourcePattern < anyName || s.ResourcePattern > prefixed:
		return ""
	case s.ResourcePattern == anyName:
	case r.Kind == AnyKind || !isText(s.ResourceName) || strings.Contains(s.ResourceName, "*"):
		return ""
	default:
		r.Name = s.ResourceName
	}
	return r.String()
}

func decodePolicy(value []byte) (Policy, error) {
	const allActions, firstAction = 1, 3
	var stored struct {
		Resource    storedResource
		Actions     []int
		Environment struct{ SourceIps []string }
		Decision    int
	}
	if decodeStrictly(value, &stored) != nil || stored.Resource.text() == "" {
		return Policy{}, errForm
	}
	e := Entry{Resource: stored.Resource.text(), SourceIps: stored.Environment.SourceIps}
	e.Decision = map[int]string{allowed: "Allow", denied: "Deny"}[stored.Decision]
	for _, n := range stored.Actions {
		switch {
		case n == allActions:
			e.Actions = append(e.Actions, "All")
		case n >= firstAction && n < firstAction+len(actionNames):
			e.Actions = append(e.Actions, actionNames[n-firstAction])
		default:
			return Policy{}, fmt.Errorf("unknown action %d on %.200q", n, e.Resource)
		}
	}
	return e.Parse()
}
