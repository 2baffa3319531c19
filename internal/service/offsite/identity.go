package offsite

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Identity tells a store from its copies, which leave the file out. The members of a broker group share it.
type Identity struct {
	// ID is random. It is empty if the store has no identity yet.
	ID string `json:"id"`
	// RestoredAt is the time, in ms, of the newest state that the backup had when this store was restored from it. It is 0 for
	// a store that was not restored.
	RestoredAt int64 `json:"restoredAt,omitempty"`
	// Uploaded has the URLs that hold a backup of this store.
	Uploaded []string `json:"uploaded,omitempty"`
	// Barred has the URLs at which this store has met another writer.
	Barred []string `json:"barred,omitempty"`
}

// NewIdentity returns an identity that no other store has.
func NewIdentity() Identity { return Identity{ID: rand.Text()} }

// IdentityOfPlace stands in for the identity of a directory that has none, and that the uploader must not write.
func IdentityOfPlace(place string) Identity {
	sum := sha256.Sum256([]byte(place))
	return Identity{ID: hex.EncodeToString(sum[:16])}
}

// ParseIdentity reads the content of the file. Nil stands for a missing file.
func ParseIdentity(content []byte) (id Identity, _ error) {
	if content == nil {
		return id, nil
	}
	err := json.Unmarshal(content, &id)
	if err == nil && !isID(id.ID) {
		err = errors.New("want an id of 1 to 64 letters and digits")
	}
	if err != nil {
		return Identity{}, fmt.Errorf("%s is damaged: %w; remove it, and the store gets a new identity", layout.Identity, err)
	}
	return id, nil
}

func isID(text string) bool {
	const lettersAndDigits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	return len(text) > 0 && len(text) <= 64 && strings.Trim(text, lettersAndDigits) == ""
}

// Encode returns the content of the file.
func (id Identity) Encode() []byte {
	content, _ := json.MarshalIndent(id, "", "\t") // plain data cannot fail
	return append(content, '\n')
}

// LoadIdentity reads the identity of a store directory. Without the file, it is zero.
func LoadIdentity(fsys mappedfile.FS) (Identity, error) {
	content, err := safefile.Read(fsys, layout.Identity, layout.Limit(layout.Identity))
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, nil
	} else if err != nil {
		return Identity{}, err
	}
	return ParseIdentity(append([]byte{}, content...))
}

// Save durably replaces the identity of a store directory.
func (id Identity) Save(fsys mappedfile.FS) error {
	return safefile.Replace[mappedfile.File](fsys, layout.Identity, id.Encode(), 0o640)
}

// Home says where an uploader runs.
type Home struct {
	Dir    string // the store's path, if it has one
	Inside bool   // the uploader is part of the open store
	// GroupID and GroupName are empty for a lone store.
	GroupID, GroupName string
	// Recorded has the URLs that [Recorded] gave before this run.
	Recorded []string
}

// BrokerGroup is a Replicator whose members share one identity.
type BrokerGroup interface {
	// Group returns the group's random id and its name.
	Group() (id, name string)
	// Identity returns the agreed content of the file, or nil.
	Identity() []byte
	// ShareIdentity returns once the group has agreed on a new content.
	ShareIdentity(content []byte) error
}
