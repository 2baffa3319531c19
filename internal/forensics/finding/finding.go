package finding

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Severity ranks a finding.
type Severity string

// The severities.
const (
	// Info is normal in a healthy store, such as work that a running or killed broker has not done yet.
	Info Severity = "info"
	// Warning needs attention, but the existing bytes are intact.
	Warning Severity = "warning"
	// Error means damaged or unreadable bytes.
	Error Severity = "error"
)

// Kind classifies a finding. Its values are stable, so scripts may compare them.
type Kind string

// The kinds that any reading method may report. Package inspect describes each.
const (
	ForeignFile  Kind = mappedfile.ForeignFile
	EmptySegment Kind = mappedfile.EmptySegment
	ShortSegment Kind = mappedfile.ShortSegment
	WrongSize    Kind = "wrong file size"
	Gap          Kind = mappedfile.Gap
	Overlap      Kind = "overlap"
	BadMagic     Kind = "wrong magic"
	BadSize      Kind = "lengths do not add up"
	BadPlace     Kind = "record at another place than it says"
	BadCRC       Kind = "wrong CRC"
	BadBlank     Kind = "blank of another length than what is left"
	Zeros        Kind = "zeros with data behind them"
	BadUnit      Kind = "impossible queue unit"
	BadIndex     Kind = "damaged index file"
	BadFile      Kind = "damaged file"
	NotRead      Kind = "not read"
	More         Kind = "more findings"
	Unreadable   Kind = "unreadable"
)

// Finding describes one problem in a store.
type Finding struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	// File is the path inside the store directory, with forward slashes.
	File string `json:"file"`
	// Offset is in bytes from the start of File.
	Offset int64 `json:"offset"`
	// From and To bound the missing or skipped range [From, To). They use the structure's own addresses, such as
	// physical offsets for the commit log. Both are 0 if the finding has no range.
	From int64  `json:"fromOffset,omitempty"`
	To   int64  `json:"toOffset,omitempty"`
	Text string `json:"text"`
	// Expected and Found describe the correct and the actual content at Offset. They may be empty.
	Expected string `json:"expected,omitempty"`
	Found    string `json:"found,omitempty"`

	when Circumstances
}

// String formats the finding as one line.
func (f Finding) String() string {
	if strings.Contains(f.Text, string(f.Kind)) {
		return fmt.Sprintf("%s: %s: offset %d: %s", f.Severity, f.File, f.Offset, f.Text)
	}
	return fmt.Sprintf("%s: %s: offset %d: %s: %s", f.Severity, f.File, f.Offset, f.Kind, f.Text)
}

// OfReadError converts read errors to findings. Where is the path to use if an error names none.
func OfReadError(where string, err error) []Finding {
	var all []Finding
	for _, err := range SplitErrors(err) {
		f := Finding{Kind: Unreadable, Severity: Error, File: where, Text: err.Error()}
		if at, ok := errors.AsType[*fs.PathError](err); ok && fs.ValidPath(at.Path) {
			f.File = at.Path
		}
		all = append(all, f)
	}
	return all
}

// Ignore is the report function of a caller that needs no findings.
func Ignore(Finding) {}

// OfCorruption converts a CorruptError to a finding.
func OfCorruption(err error, kind Kind) (Finding, bool) {
	c, ok := errors.AsType[*mappedfile.CorruptError](err)
	if !ok {
		return Finding{}, false
	}
	return Finding{Kind: kind, Severity: Error, File: c.File, Offset: c.Offset, Text: c.Err.Error()}, true
}

// Foreign returns the finding for a file that does not belong in its folder.
func Foreign(name, text string) Finding {
	return Finding{Kind: ForeignFile, Severity: Warning, File: name, Text: text}
}

// SplitErrors undoes errors.Join. It keeps a multi-error that has its own text in one piece.
func SplitErrors(err error) []error {
	j, ok := err.(interface{ Unwrap() []error })
	if !ok || err.Error() != errors.Join(j.Unwrap()...).Error() {
		return []error{err}
	}
	return j.Unwrap()
}

// MaxKept limits the findings kept in memory, because a file of garbage can cause millions.
const MaxKept = 10_000
