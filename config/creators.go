package config

import "github.com/rocketstore/rocketstore/internal/format/layout"

// Creators is config/rocketstoreCreators.json. It records whose requests have made a broker create topics and consumer groups,
// because those count toward that client's share of the limits. It also lists the light queues that waiting messages will create.
// RocketMQ ignores the file.
type Creators struct {
	Table Map[string, *Creator] // by "topic:NAME", "group:NAME" or "light:NAME"
	saved checksum
}

// Creator is an account, or else the IP address of a client that needed none.
type Creator struct {
	Account, Address string
	InReserve        bool  // the limit was reached already
	Until            int64 // the only field of a light queue: when its waiting messages have entered it, in Unix ms
}

func (c *Creator) fields() []field {
	return []field{{"account", line31, &c.Account}, {"address", line31, &c.Address}, {"inReserve", line31, &c.InReserve}, {"until", line31, &c.Until}}
}

// File returns "config/rocketstoreCreators.json".
func (c *Creators) File() string { return layout.Creators }

func (c *Creators) reset() { *c = Creators{} }

func (c *Creators) savedSum() *checksum { return &c.saved }

func (c *Creators) fresh() Table { return new(Creators) }

func (c *Creators) decode(v *value) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	table := v.field("creators")
	if table.absent() {
		return nil
	}
	return table.eachMember(func(name string, v *value) error {
		if v.kind != object {
			return v.invalid(errNoObject)
		}
		creator := new(Creator)
		c.Table.Set(name, creator)
		return decodeFields(v, creator.fields())
	})
}

func (c *Creators) encode() value {
	table, defaults := value{kind: object}, new(Creator).fields()
	for name, creator := range c.Table.All() {
		o := encodeFields(value{kind: object}, line31, creator.fields(), defaults) // without the empty fields
		table.members = append(table.members, member{name: name, value: o})
	}
	return value{kind: object, members: []member{{name: "creators", value: table}}}
}
