package acl

import (
	"cmp"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// readsTraces reports whether a need is that of a reader of traces.
func (n *Needs) readsTraces(x need) bool {
	return x.readsTopic() && (x.name == n.Traces || x.name == names.TraceTopic)
}

// mayReadTraces decides on an account that has the usual right to the topic of traces. Traces show the keys, tags and ids of all
// topics. So an account that may not read some topic needs a rule with the exact name.
func (a *Account) mayReadTraces(x need) bool {
	wanted := cmp.Or(a.actions, Sub) & (Sub | access.Get)
	_, listed := a.of(x.name, false)
	p := access.Match(a.policies, access.Topic, x.name, wanted|Sub, a.peer)
	named := p != nil && !p.Deny && !p.Resource.Prefix
	if wanted == 0 || listed || named {
		return true
	}
	for _, right := range a.topics {
		if right&Sub == 0 {
			return false
		}
	}
	reading := Sub
	if wanted&Sub == 0 || !a.For(0).has(x) { // it reads the traces by Get
		reading |= access.Get
	}
	return !access.DeniesAny(a.policies, access.Topic, reading, a.peer)
}

func (a *Account) errTraces(topic string) error {
	return fmt.Errorf("not permitted: access key %q may not read all topics, so it needs a rule that grants SUB on %q by name", a.AccessKey, topic)
}
