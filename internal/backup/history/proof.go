package history

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ObjectError says which object could not be read.
type ObjectError struct {
	Name pack.Name
	Err  error
}

func (e *ObjectError) Error() string {
	n, cause := e.Name, e.Err
	if damage, ok := errors.AsType[*mappedfile.CorruptError](cause); ok {
		cause = damage.Err // without the name
	}
	if !n.IsPack() {
		return fmt.Sprintf("%s, of %s: %v", n, TimeText(n.Time), cause)
	}
	return fmt.Sprintf("%s, with %v: %v", n, Span{n.From, n.To, n.Oldest, n.Time}, cause)
}

// Unwrap returns the cause.
func (e *ObjectError) Unwrap() error { return e.Err }

// Lost returns the object that an error is about, and whether the error proves its loss: the bucket says that it does not exist,
// or its content is wrong. A refusal proves nothing, because other rights or a thaw may bring the object back.
func Lost(err error) (name pack.Name, lost bool) {
	e, ok := errors.AsType[*ObjectError](err)
	if !ok {
		return name, false
	}
	return e.Name, errors.Is(e, mappedfile.ErrCorrupt) || errors.Is(e, fs.ErrNotExist)
}

// Unreadable reports whether an error is about an object that is lost, or that a second try would not get either.
func Unreadable(err error) bool {
	e, ok := errors.AsType[*ObjectError](err)
	if !ok {
		return false
	}
	_, lost := Lost(e)
	return lost || errors.Is(e, fs.ErrPermission) || errors.Is(e, fs.ErrInvalid) || errors.Is(e, pack.ErrVersion)
}

// doWithout reports whether the linking of histories goes on without the object that an error is about. One old object must
// not block the whole backup. If the object may be sound, the result is only a guess, and [Listing.Doubt] says so.
func (l *Listing) doWithout(err error) bool {
	if !Unreadable(err) {
		return false
	}
	if _, lost := Lost(err); !lost && l.doubt == nil {
		l.doubt = fmt.Errorf("could not check whether the backup has a further history: %w", err)
	}
	return true
}

// Doubt returns an error if the histories were linked without an object that may be sound.
func (l *Listing) Doubt() error { return l.doubt }

// Frozen returns the names of the history's objects that must be thawed before a read. It makes no request.
func (h *History) Frozen() (names []string) {
	for _, o := range slices.Concat(h.Packs, h.StatesIn(SpanOf(h.Packs)), h.Files) {
		if name := o.String(); h.archived[name] || errors.Is(h.unreadable[o.Name], bucket.ErrFrozen) {
			names = append(names, name)
		}
	}
	return names
}
