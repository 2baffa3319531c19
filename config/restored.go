package config

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// Restored is config/rocketstoreRestored.json. It says where the last restore from a backup has ended the log, so that no consumer
// skips the messages after that. RocketMQ ignores the file. All offsets are physical offsets.
type Restored struct {
	Time   int64 // of the restore, in ms; 0 if the store was never restored
	LogEnd int64
	// Joined has the groups that began to read shortly before or after the backup's state, and may lack offsets. Each has
	// an offset from before it began.
	Joined Map[string, int64]
	// Others is that offset for a group of which the backup shows nothing.
	Others int64
	saved  checksum
}

// File returns "config/rocketstoreRestored.json".
func (r *Restored) File() string { return layout.Restored }

func (r *Restored) reset() { *r = Restored{} }

func (r *Restored) savedSum() *checksum { return &r.saved }

func (r *Restored) fresh() Table { return new(Restored) }

func (r *Restored) fields() []field {
	return []field{{"logEnd", line31, &r.LogEnd}, {"others", line31, &r.Others}, {"time", line31, &r.Time}}
}

func (r *Restored) decode(v *value) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	if err := decodeFields(v, r.fields()); err != nil {
		return err
	}
	joined := v.field("joined")
	if joined.absent() {
		return nil
	}
	return joined.eachMember(func(group string, v *value) error {
		from, err := v.integer(64)
		if err != nil {
			return fmt.Errorf("joined: %w", err)
		}
		r.Joined.Set(group, from)
		return nil
	})
}

func (r *Restored) encode() value {
	joined := value{kind: object}
	for group, from := range r.Joined.All() {
		joined.members = append(joined.members, member{name: group, value: integer(from)})
	}
	o := value{kind: object}
	o.set("joined", joined)
	for _, f := range r.fields() {
		o.set(f.name, encodeField(f.at))
	}
	return o
}
