package inspect

import "github.com/rocketstore/rocketstore/internal/forensics/finding"

// Severity ranks a finding.
type Severity string

// The severities.
const (
	// Info is normal in a healthy store, such as work that a running or killed broker has not done yet.
	Info = Severity(finding.Info)
	// Warning needs attention, but the existing bytes are intact.
	Warning = Severity(finding.Warning)
	// Error means damaged or unreadable bytes.
	Error = Severity(finding.Error)
)

// Kind classifies a finding. Its values are stable, and are those that "storectl check --json" prints.
type Kind string

// The kinds that mean that messages may be missing from an answer. A check reports many more.
const (
	BadCRC     = Kind(finding.BadCRC)     // a record does not match its CRC
	BadMagic   = Kind(finding.BadMagic)   // the magic number is missing where a record should start
	BadSize    = Kind(finding.BadSize)    // the lengths in a record do not add up
	Zeros      = Kind(finding.Zeros)      // zeros instead of a record or unit, followed by more data
	Gap        = Kind(finding.Gap)        // files are missing between two others
	LostEnd    = Kind(finding.LostEnd)    // the log was once longer
	EmptyLog   = Kind(finding.EmptyLog)   // the log has no record, but other files show that it had some
	NotRead    = Kind(finding.NotRead)    // data that is recognized but not read
	Unreadable = Kind(finding.Unreadable) // reading failed, or the file disappeared
)

// Finding describes one problem in a store. Its JSON form is that of "storectl check --json".
type Finding struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	// File is the path inside the store directory, with forward slashes. Offset is in bytes from its start.
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	// From and To bound the missing or skipped range [From, To). They use the structure's own addresses, such as
	// physical offsets for the commit log. Both are 0 if the finding has no range.
	From int64  `json:"fromOffset,omitempty"`
	To   int64  `json:"toOffset,omitempty"`
	Text string `json:"text"`
	// Expected and Found describe the correct and the actual content at Offset. They may be empty.
	Expected string `json:"expected,omitempty"`
	Found    string `json:"found,omitempty"`

	means, todo string
}

func (d *Dir) findingOf(f finding.Finding) Finding {
	means, todo := f.Advice(d.opened().Store)
	return Finding{Kind(f.Kind), Severity(f.Severity), f.File, f.Offset, f.From, f.To, f.Text, f.Expected, f.Found, means, todo}
}

// String formats the finding as one line, as storectl does.
func (f Finding) String() string {
	return finding.Finding{Kind: finding.Kind(f.Kind), Severity: finding.Severity(f.Severity), File: f.File, Offset: f.Offset, Text: f.Text}.String()
}

// Advice returns what the finding means for the store's users, and what to do about it.
func (f Finding) Advice() (means, todo string) { return f.means, f.todo }
