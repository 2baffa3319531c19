package recovery

import (
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// Deriver computes the queue units and the index keys of a record. Make one with [NewDeriver], and put it into [Parts].
type Deriver derive.Deriver

// NewDeriver returns a Deriver. levels is the broker's messageDelayLevel, or "" for the dialect's default.
func NewDeriver(d *dialect.Dialect, levels string) (*Deriver, error) {
	rules, err := derive.New(d, levels)
	return (*Deriver)(rules), err
}

// rules returns Derive with its methods.
func (p *Parts) rules() *derive.Deriver { return (*derive.Deriver)(p.Derive) }
