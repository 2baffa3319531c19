package state

import (
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Intact is [Source.Record] for a caller that treats a damaged record as gone.
func Intact(src Source, topic string, id int32, at int64) (*commitlog.Record, error) {
	r, err := src.Record(topic, id, at)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		return nil, nil
	}
	return r, err
}
