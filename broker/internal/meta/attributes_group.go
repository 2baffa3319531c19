package meta

import (
	"maps"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
)

// CheckAttributes refuses the attributes in a change of a group that this broker cannot honor.
// A change may remove an attribute, or repeat one that the group has.
func (g *ConsumerGroups) CheckAttributes(change *config.Group) error {
	var has map[string]string
	g.ReadEntry(change.Name, func(old *config.Group) { has = maps.Collect(old.Attributes.All()) })
	for key, value := range change.Attributes.All() {
		old, ok := has[key]
		repeats := ok && old == value
		removes := strings.HasPrefix(key, "-")
		if repeats || removes {
			continue
		}
		if strings.TrimPrefix(key, "+") == jobs.FactorAttribute {
			if _, ok := jobs.ParseFactor(value); ok {
				continue
			}
			return refusal.Invalid.Errorf("group %s: attribute %s=%.80s: want a percentage from 0 to 100", change.Name, key, value)
		}
		return refusal.Invalid.Errorf("group %s: unsupported attribute %.80s=%.80s: %s; leave it out", change.Name, key, value, whyNot(key))
	}
	return nil
}
