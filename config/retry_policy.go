package config

import (
	"encoding/json"
	"fmt"
)

// RetryPolicy holds a group's delays between retries. RocketMQ's proxy and gRPC clients apply it; a broker only stores
// it. The zero value is RocketMQ's default.
type RetryPolicy struct{ v *value }

// IsZero reports whether the policy was never loaded or set.
func (p *RetryPolicy) IsZero() bool { return p.v == nil }

// AppendJSON appends the policy as RocketMQ writes it.
func (p *RetryPolicy) AppendJSON(b []byte) []byte {
	v := p.encode()
	return appendValue(b, &v, 0)
}

// UnmarshalJSON sets the policy. It refuses values that RocketMQ could not load, and drops unknown members.
func (p *RetryPolicy) UnmarshalJSON(data []byte) error {
	policy := struct {
		Customized *struct {
			Next []int64 `json:"next,omitzero"`
		} `json:"customizedRetryPolicy,omitempty"`
		Exponential *struct {
			Initial    *int64 `json:"initial,omitempty"`
			Max        *int64 `json:"max,omitempty"`
			Multiplier *int64 `json:"multiplier,omitempty"`
		} `json:"exponentialRetryPolicy,omitempty"`
		Type string `json:"type"`
	}{Type: customizedPolicy}
	err := json.Unmarshal(data, &policy)
	knownType := policy.Type == customizedPolicy || policy.Type == "EXPONENTIAL"
	if err != nil || !knownType {
		return fmt.Errorf("invalid retry policy %.200s: want type CUSTOMIZED or EXPONENTIAL, and delays in whole milliseconds", data)
	}
	data, err = json.Marshal(policy)
	if err != nil {
		return err
	}
	v, err := parse(data)
	if err == nil {
		p.v = &v
	}
	return err
}

const customizedPolicy = "CUSTOMIZED"

func (p *RetryPolicy) encode() value {
	if p.v != nil {
		return *p.v
	}
	return value{kind: object, members: []member{{name: "type", value: value{kind: text, text: customizedPolicy}}}}
}
