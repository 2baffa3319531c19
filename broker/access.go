package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// openRules returns the access rules, or nil.
func (o *Options) openRules() (rules *acl.File, err error) {
	if err = o.adoptUsers(); err == nil && o.ACL {
		rules, err = acl.Open(o.ACLFile)
	} else if !o.ACL && o.ACLFile != "" {
		o.Logger.Warn("access rules are not in force, everybody may do everything: aclEnable is not true", "aclFile", o.ACLFile)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: access rules: %w", ErrOptions, err)
	}
	if rules != nil {
		for _, u := range rules.Unknown() {
			o.Logger.Warn("an unknown right counts as DENY: write DENY, PUB, SUB or PUB|SUB",
				"aclFile", o.ACLFile, "line", u.Line, "accessKey", u.AccessKey, "field", u.Field, "found", u.Text)
		}
	}
	return rules, nil
}

// storedRules returns the path of the rules inside the store, or "" if that has neither them nor users of ACL 2.0.
func (o *Options) storedRules() string {
	for _, name := range []string{layout.AccessRules, layout.UsersDatabase} {
		if _, err := os.Stat(filepath.Join(o.Dir, name)); o.Dir != "" && err == nil {
			return filepath.Join(o.Dir, layout.AccessRules)
		}
	}
	return ""
}

// adoptUsers makes sure that the store's users of ACL 2.0 are in ACLFile, or warns that they are not in force.
func (o *Options) adoptUsers() error {
	file := o.storedRules()
	if file == "" {
		return nil
	}
	found, unread := access.Read(mappedfile.IOFS(os.DirFS(o.Dir)))
	text, err := safefile.ReadFile(file, layout.Limit(layout.AccessRules))
	missing := errors.Is(err, fs.ErrNotExist)
	if !o.ACL || !samePlace(o.ACLFile, file) {
		if unread != nil || found.Users > 0 || !missing {
			o.Logger.Warn("the store's users and rules of ACL 2.0 are not in force: set aclEnable=true and this aclFile", "aclFile", file)
		}
		return nil
	}
	switch {
	case unread != nil:
		return fmt.Errorf("%w; restore the folder, or name other rules in aclFile", unread)
	case missing && found.Users == 0:
		return fmt.Errorf("%s has no users: set aclFile to the path of a plain_acl.yml", layout.UsersDatabase)
	case missing:
		for _, lost := range found.Lost {
			o.Logger.Warn("a part of ACL 2.0 cannot be carried over", "reason", lost)
		}
		o.Logger.Info("writing the users of ACL 2.0 to the access rules", "users", found.Users, "aclFile", file)
		return safefile.WriteFile(file, found.Text, 0o600)
	case err != nil:
		return err
	}
	return found.CheckCurrent(text)
}

// samePlace reports whether two paths name one file, which need not exist.
func samePlace(a, b string) bool {
	dirA, errA := os.Stat(filepath.Dir(a))
	dirB, errB := os.Stat(filepath.Dir(b))
	return errA == nil && errB == nil && os.SameFile(dirA, dirB) && filepath.Base(a) == filepath.Base(b)
}
