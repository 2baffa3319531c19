package consensus

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// All members upload under one identity, and each must know where the group may not upload. So the file travels with the tables.
var _ offsite.BrokerGroup = replicator{}

// Group implements offsite.BrokerGroup.
func (r replicator) Group() (id, name string) { return r.member.identity.Group, r.member.identity.Name }

// Identity implements offsite.BrokerGroup.
func (r replicator) Identity() []byte { return r.member.Table(layout.Identity) }

// ShareIdentity implements offsite.BrokerGroup.
func (r replicator) ShareIdentity(content []byte) error {
	return r.propose(context.Background(), nil, &edit{Tables: map[string][]byte{layout.Identity: content}})
}

// foundIdentity gives a new group the identity of the store that founds it.
func (m *Member) foundIdentity(s *state) error {
	content, err := safefile.ReadFile(filepath.Join(m.opts.Dir, layout.Identity), layout.Limit(layout.Identity))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if _, err := offsite.ParseIdentity(content); err != nil {
		return err
	}
	s.Tables[layout.Identity] = content
	return nil
}
