package config

// DataVersion counts the changes to a table and records the time of the last one.
type DataVersion struct {
	Counter      int64
	Timestamp    int64 // ms; the misspelling "timestatmp" of 3.1 and 4.0.0 is read and kept
	StateVersion int64 // 5.x
	read         value
}

const (
	misspelt = "timestatmp"
	spelt    = "timestamp"
)

// Advance records a change at the time now, in Unix milliseconds.
func (d *DataVersion) Advance(now int64) {
	d.Counter++
	d.Timestamp = now
}

func (d *DataVersion) fields(timestamp string) []field {
	return []field{
		{"counter", line31, &d.Counter},
		{timestamp, line31, &d.Timestamp},
		{"stateVersion", line53, &d.StateVersion},
	}
}

func (d *DataVersion) decode(v *value) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	d.read = *v
	if err := decodeFields(v, d.fields(misspelt)); err != nil {
		return err
	}
	return decodeFields(v, d.fields(spelt))
}

func (d *DataVersion) encode(line string) value {
	timestamp := spelt
	expectsMisspelt := d.read.get(misspelt) != nil || line == line31
	if expectsMisspelt && d.read.get(spelt) == nil {
		timestamp = misspelt
	}
	return encodeFields(d.read, line, d.fields(timestamp), new(DataVersion).fields(timestamp))
}
