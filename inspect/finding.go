package inspect

import (
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
)

// Severity ranks a finding.
type Severity = finding.Severity

// The severities.
const (
	// Info is normal in a healthy store, such as work that a running or killed broker has not done yet.
	Info Severity = finding.Info
	// Warning needs attention, but the existing bytes are intact.
	Warning Severity = finding.Warning
	// Error means damaged or unreadable bytes.
	Error Severity = finding.Error
)

// Kind classifies a finding. Its values are stable, so scripts may compare them. See [finding.Kind] for its methods.
type Kind = finding.Kind

// Finding describes one problem in a store. See [finding.Finding] for its fields and methods.
type Finding = finding.Finding

// Problem stands for the findings that have the same kind and the same remedy. See [finding.Problem] for its fields.
type Problem = finding.Problem

// Summary turns the findings of a check into a list of things to do. The zero value is empty. See [finding.Summary] for its
// methods.
type Summary = finding.Summary
