package claim

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/pack"
)

const version = 1

// The pace of a holder.
const (
	intervalsPerRenewal = 3
	renewalsPerTerm     = 3
	minRenewal          = minTerm / renewalsPerTerm // each renewal may stay in the bucket
	maxRenewal          = time.Minute
	minTerm             = 5 * time.Second // a request and its retries must fit
	maxTerm             = renewalsPerTerm * maxRenewal
)

// Claim is the content of one object, as JSON.
type Claim struct {
	Version int    `json:"version"`
	Store   string `json:"store"`           // the identity
	Seat    string `json:"seat"`            // a hash of the host and directory
	Group   string `json:"group,omitempty"` // the id of a broker group
	Place   string `json:"place,omitempty"` // the seat or the group for people; an encrypted backup does not show it
	Inside  bool   `json:"inside"`          // the run holds the store's lock
	Run     int64  `json:"run"`             // random
	Follows int64  `json:"follows,omitempty"`
	Renewal int64  `json:"renewal"` // counts the writes of the run
	TermMs  int64  `json:"termMs"`

	Free     bool `json:"free,omitempty"`
	Disputed bool `json:"disputed,omitempty"`
}

// Decode parses a claim. A damaged one names nobody and has the shortest term: a live holder soon replaces it.
func Decode(content []byte) (Claim, error) {
	var c Claim
	err := json.Unmarshal(content, &c)
	if c.Version > version {
		return Claim{}, fmt.Errorf("%w: the claim has version %d; use a newer release", pack.ErrVersion, c.Version)
	}
	if err != nil || c.Run <= 0 {
		return Claim{}, nil //nolint:nilerr // see above
	}
	return c, nil
}

func (c Claim) encode() []byte {
	content, _ := json.Marshal(c) // plain data cannot fail
	return append(content, '\n')
}

// Term returns how long the claim must stay the same before it has lapsed.
func (c Claim) Term() time.Duration {
	ms := min(max(c.TermMs, minTerm.Milliseconds()), maxTerm.Milliseconds())
	return time.Duration(ms) * time.Millisecond
}

// Owner names the holder for people.
func (c Claim) Owner() string {
	if c.Store == "" {
		return "an unknown store"
	}
	return saved.Author{Store: c.Store, Place: c.Place}.String()
}
