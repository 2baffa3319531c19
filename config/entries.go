package config

// encodeEntries returns a table of topics or groups, already formatted. A large table is written again for each change, and a
// tree of all its fields would take most of that time. load copies an entry to the variables of fields and defaults, and
// returns the object that it was read from.
func encodeEntries[T any](table *Map[string, *T], line string, fields, defaults []field, load func(name string, entry *T) value) value {
	const depth = 2 // inside the file's object and the table
	encoded := value{kind: object, members: make([]member, 0, table.Len())}
	var o value
	var b []byte
	for name, entry := range table.All() {
		o.setFields(load(name, entry), line, fields, defaults)
		b = appendValue(b[:0], &o, depth)
		encoded.members = append(encoded.members, member{name: name, value: value{text: string(b), inner: int32(o.count() - 1)}})
	}
	return encoded
}
