package finding

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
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

// The kinds that any reading method may report.
const (
	// ForeignFile: a name or file type that does not belong in its folder. The file is skipped.
	ForeignFile Kind = mappedfile.ForeignFile
	// EmptySegment: the last segment is empty, left by a crash between creating and sizing it.
	EmptySegment Kind = mappedfile.EmptySegment
	// ShortSegment: the last file is shorter than the others.
	ShortSegment Kind = mappedfile.ShortSegment
	// WrongSize: a file's length or name does not fit the size of the other files.
	WrongSize Kind = "wrong file size"
	// Gap: files are missing between two others; From and To bound what is missing.
	Gap Kind = mappedfile.Gap
	// Overlap: a file starts before the end of the one before it.
	Overlap Kind = "overlap"
	// BadMagic: the magic number is missing where a record should start.
	BadMagic Kind = "wrong magic"
	// BadSize: the lengths in a record do not add up, or reach beyond the file.
	BadSize Kind = "lengths do not add up"
	// BadPlace: a complete record states a physical offset other than its position. It is usually stale data.
	BadPlace Kind = "record at another place than it says"
	// BadCRC: a record does not match its body CRC or its CRC property.
	BadCRC Kind = "wrong CRC"
	// BadBlank: the blank that ends a segment states a length other than the rest of the file.
	BadBlank Kind = "blank of another length than what is left"
	// Zeros: zeros instead of a record or unit, followed by more data.
	Zeros Kind = "zeros with data behind them"
	// BadUnit: a queue unit with impossible values.
	BadUnit Kind = "impossible queue unit"
	// BadIndex: an index file whose header, slots or chains contradict one another.
	BadIndex Kind = "damaged index file"
	// BadFile: any other store file with invalid content.
	BadFile Kind = "damaged file"
	// BadKeptFile: a kept file or the list of those is damaged or missing.
	BadKeptFile Kind = "kept file damaged or missing"
	// NotRead: data of a kind that is recognised but not read.
	NotRead Kind = "not read"
	// More: there are further findings that were not kept.
	More Kind = "more findings"
	// Unreadable: reading failed, or the file disappeared.
	Unreadable Kind = "unreadable"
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

// ReportDamage reports a CorruptError as a finding, and returns any other error.
func ReportDamage(err error, kind Kind, report func(Finding)) error {
	f, damaged := OfCorruption(err, kind)
	if !damaged {
		return err
	}
	report(f)
	return nil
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

// InRanges reports whether an address lies in the range of one of the findings.
func InRanges(all []Finding, at int64) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.From <= at && at < f.To })
}
