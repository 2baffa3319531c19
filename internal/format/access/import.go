package access

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/rocksdb"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Import is the content of the two databases as a file of access rules.
type Import struct {
	Users int      // in the database
	Text  []byte   // has the passwords
	Lost  []string // what Text lacks; it never allows more than the databases

	version string // empty without a database of users
}

// Read translates the databases of a store. Without them, the result has no users.
func Read(fsys mappedfile.FS) (*Import, error) {
	users, err1 := readPairs(fsys, layout.UsersDatabase)
	rules, err2 := readPairs(fsys, layout.RulesDatabase)
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("the users and rules of ACL 2.0 cannot be read: %w", err)
	}
	im := Translate(users, rules)
	if users == nil {
		im.version = ""
	}
	return im, nil
}

// readPairs returns nil if there is no database.
func readPairs(fsys mappedfile.FS, dir string) (pairs map[string][]byte, _ error) {
	entries, err := fsys.ReadDir(dir)
	empty := err == nil && len(entries) == 0
	if empty || errors.Is(err, fs.ErrNotExist) {
		return pairs, nil
	}
	db, err := rocksdb.Open(fsys, dir)
	if err != nil {
		return nil, err
	}
	pairs = map[string][]byte{}
	for p, err := range db.Scan(rocksdb.DefaultFamily, nil, nil) {
		if err != nil {
			return nil, err
		}
		pairs[string(p.Key)] = bytes.Clone(p.Value)
	}
	return pairs, nil
}

// SubjectPrefix precedes a user's name in the subject of its policies.
const SubjectPrefix = "User:"

// Translate is [Read] for the pairs of the databases.
func Translate(users, rules map[string][]byte) *Import {
	im, accounts := &Import{Users: len(users)}, []byte("accounts:\n")
	lostf := func(format string, args ...any) { im.Lost = append(im.Lost, fmt.Sprintf(format, args...)) }
	for _, name := range slices.Sorted(maps.Keys(users)) {
		u, err := decodeUser([]byte(name), users[name])
		if err != nil {
			lostf("%s: user %.80q is left out: %v; add it with mqadmin createUser", layout.UsersDatabase, name, err)
			continue
		}
		if value, ok := rules[SubjectPrefix+name]; ok {
			var leftOut []error
			if u.policies, leftOut, err = decodePolicies(value); err != nil {
				lostf("%s: all policies of user %.80q are left out: %v; add them with mqadmin createAcl", layout.RulesDatabase, name, err)
			}
			for _, err := range leftOut {
				lostf("%s: a permission of user %.80q is left out: %v; add it with mqadmin createAcl", layout.RulesDatabase, name, err)
			}
		}
		accounts = u.appendTo(accounts)
	}
	for _, subject := range slices.Sorted(maps.Keys(rules)) {
		if name, ok := strings.CutPrefix(subject, SubjectPrefix); !ok || users[name] == nil {
			lostf("%s: the policies of %.80q are left out: %s has no such user", layout.RulesDatabase, subject, layout.UsersDatabase)
		}
	}
	im.version = fmt.Sprintf("acl2-%.16x", sha256.Sum256(accounts))
	im.Text = fmt.Appendf(nil, "dataVersion: %s # names the state of %s and %s; keep this line\n%s", im.version, layout.UsersDatabase, layout.RulesDatabase, accounts)
	return im
}

// CheckCurrent returns an error unless a file of rules began as this import. Otherwise it could keep a right that an administrator
// has since taken away in RocketMQ.
func (im *Import) CheckCurrent(text []byte) error {
	if bytes.Contains(text, []byte(im.version)) {
		return nil
	}
	return fmt.Errorf("%s or %s has changed since %s was made: remove that file to use RocketMQ's users, or the two folders to use the file's",
		layout.UsersDatabase, layout.RulesDatabase, layout.AccessRules)
}

// appendTo appends the user as an account in YAML, which has all of Go's escapes.
func (u *user) appendTo(b []byte) []byte {
	b = fmt.Appendf(b, "  - accessKey: %+q\n    secretKey: %+q\n    admin: %t\n    disabled: %t\n    policies:\n", u.name, u.password, u.super, u.disabled)
	for i := range u.policies {
		e := u.policies[i].Entry()
		b = fmt.Appendf(b, "      - {resource: %+q, actions: [%s], decision: %s", e.Resource, strings.Join(e.Actions, ", "), e.Decision)
		if len(e.SourceIps) > 0 {
			for k, source := range e.SourceIps {
				e.SourceIps[k] = strconv.Quote(source)
			}
			b = fmt.Appendf(b, ", sourceIps: [%s]", strings.Join(e.SourceIps, ", "))
		}
		if e.Default {
			b = append(b, ", default: true"...)
		}
		b = append(b, "}\n"...)
	}
	return b
}
