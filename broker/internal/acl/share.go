package acl

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// Content returns the text of the rules in force, which must not be changed, and their fingerprint. That ignores comments and
// order. It is too short to reveal a secret key.
func (f *File) Content() (text []byte, fingerprint string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.reload() // the broker calls Reload, and logs a failure
	if f.fingerprint == "" {
		sum := f.current.sum()
		f.fingerprint = hex.EncodeToString(sum[:2])
	}
	return f.text, f.fingerprint
}

// Digest returns a value that changes with an account, which need not exist, and with the addresses that need no account.
func (f *File) Digest(accessKey string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.reload() // the broker calls Reload, and logs a failure
	part := Rules{white: f.current.white, Accounts: map[string]*Account{}}
	if a := f.current.Accounts[accessKey]; a != nil {
		part.Accounts[accessKey] = a
	}
	sum := part.sum()
	return hex.EncodeToString(sum[:])
}

func (r *Rules) sum() [sha256.Size]byte {
	plain, _ := json.Marshal(r.Plain()) // plain data cannot fail
	return sha256.Sum256(plain)
}

// Adopt puts the rules of another broker into force. [File.Save] writes them.
func (f *File) Adopt(text []byte) error {
	r, err := Parse(string(text))
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.reload() // only a later edit of the file may replace the new rules
	f.use(r, text)
	f.unsaved = true
	return nil
}

// Save writes adopted rules, unless the file has them.
func (f *File) Save() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.save()
}

func (f *File) save() error {
	if !f.unsaved {
		return nil
	}
	if has, err := safefile.ReadFile(f.path, maxFile); err == nil && bytes.Equal(has, f.text) {
		return f.read()
	}
	return f.write(f.text)
}

// write replaces the file, and puts it into force.
func (f *File) write(text []byte) error {
	if err := safefile.WriteFileWithBackup(f.path, text, 0o600); err != nil {
		return fmt.Errorf("cannot save the access rules: %w: make the file writable, or edit it by hand", err)
	}
	return f.read()
}
