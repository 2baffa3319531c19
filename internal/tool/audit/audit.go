// Package audit checks the places that keep messages beyond the commit log: compaction logs and tiered storage. It changes nothing,
// and works beside a running broker. For a repair, it lists the records that a compaction log should have.
package audit

import (
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// Name names a queue.
type Name = compactlog.Name

// Queue is an ordinary queue.
type Queue struct {
	First, End int64 // of the messages in the commit log
	// At returns the sound record at a queue offset, or nil. It is valid until the next call.
	At func(int64) *commitlog.Record
}

// Span is the queue offsets from First to before End.
type Span struct{ First, End int64 }

// Result sums up a check.
type Result struct {
	Records int64
	Spans   map[Name]Span // of the archives that are served
}

// maxFindings limits the findings about single records of one queue.
const maxFindings = 10_000

type findings []finding.Finding

func (f *findings) addf(kind finding.Kind, severity finding.Severity, file string, offset int64, format string, args ...any) {
	if len(*f) < maxFindings {
		*f = append(*f, finding.Finding{Kind: kind, Severity: severity, File: file, Offset: offset, Text: fmt.Sprintf(format, args...)})
	}
}

func isFault(f finding.Finding) bool { return f.Severity != finding.Info }

// lagSeverity is for work that a running or killed broker may not have done yet.
func lagSeverity(s *Store) finding.Severity {
	if s.Clean() {
		return finding.Warning
	}
	return finding.Info
}
