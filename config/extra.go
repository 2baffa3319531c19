package config

import "encoding/json"

// Extra is a [Table] for a file of config/ that RocketMQ does not know. Package encoding/json converts its content, which
// is a struct whose method File returns the path.
type Extra[C interface{ File() string }] struct {
	Content C
	saved   checksum
}

// File returns the path that the content names.
func (e *Extra[C]) File() string { return e.Content.File() }

func (e *Extra[C]) reset() { *e = Extra[C]{} }

func (e *Extra[C]) savedSum() *checksum { return &e.saved }

func (e *Extra[C]) fresh() Table { return new(Extra[C]) }

func (e *Extra[C]) decode(v *value) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	return json.Unmarshal(format(v), &e.Content)
}

func (e *Extra[C]) encode() value {
	b, err := json.Marshal(&e.Content)
	if err != nil {
		panic("config: unsupported content of " + e.File() + ": " + err.Error())
	}
	v, err := parse(b)
	if err != nil { // there are too many values, which Save reports
		return value{inner: maxNodes}
	}
	return v
}
