package convert

import (
	"context"
	"errors"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// isAccess reports whether writeAccess takes care of a file.
func isAccess(f layout.File) bool {
	return f.Name == layout.UsersDatabase || f.Name == layout.RulesDatabase || f.Name == layout.AccessRules
}

// writeAccess carries the users and rules of ACL 2.0 over: as a file of rules for our broker, and unchanged for RocketMQ 5.
func (c *conversion) writeAccess(context.Context) error {
	if err := c.copyAccessDatabase(layout.UsersDatabase); err != nil {
		return err
	}
	if err := c.copyAccessDatabase(layout.RulesDatabase); err != nil {
		return err
	}
	text := c.readSecret(layout.AccessRules) // our broker may have edited it
	switch found, err := access.Read(mappedfile.IOFS(c.source.FS)); {
	case err != nil:
		c.lostf("%v", err)
	case text != nil:
		if err := found.CheckCurrent(text); err != nil {
			c.lostf("%v", err)
		}
	default:
		for _, lost := range found.Lost {
			c.lostf("%s", lost)
		}
		if found.Users > 0 {
			text = found.Text
		}
	}
	if text == nil {
		return nil
	}
	c.notef("the users and rules of ACL 2.0 are in %s, with their passwords; storectl broker enforces them only with aclEnable=true", layout.AccessRules)
	if !c.targetIs5() {
		c.lostf("the users and rules of ACL 2.0, for RocketMQ 4.9: it needs a plain_acl.yml of its own")
	}
	return safefile.Replace[mappedfile.File](c.target, layout.AccessRules, text, fileMode)
}

func (c *conversion) copyAccessDatabase(dir string) error {
	entries, _ := fs.ReadDir(c.source.FS, dir) // access.Read reports the error
	if len(entries) == 0 || !c.targetIs5() {
		return nil
	}
	err := c.target.MkdirAll(dir, dirMode)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if err == nil && rocksdb.Owns(e.Name()) {
			err = safefile.Replace[mappedfile.File](c.target, name, c.readSecret(name), fileMode)
		}
	}
	return err
}

// readSecret returns a file of the source, or nil. It lists one that cannot be read.
func (c *conversion) readSecret(name string) []byte {
	content, err := safefile.Read(c.source.Mapped(), name, layout.Limit(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.lostf("%s %v: %v", name, errUnreadable, err)
		return nil
	}
	return content
}
