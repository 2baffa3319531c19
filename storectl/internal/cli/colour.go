package cli

import (
	"os"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// Good is the severity of a verdict that finds nothing wrong. No finding has it.
const Good finding.Severity = "good"

// Colour returns text in the colour of a severity, for standard output. The text stays plain unless that is a terminal which
// takes colour. Escape and pad the text first: [Printable] would escape the colour, and fmt would count it as width.
func (a *App) Colour(s finding.Severity, text string) string { return a.paint(a.OutTerminal, s, text) }

// FindingLine returns a finding for standard output. It is escaped, and its severity has a colour.
func (a *App) FindingLine(f finding.Finding) string {
	return a.paintLead(a.OutTerminal, Printable(f.String()))
}

// paintLead colours the first word of a line, if that word names a severity, as in "warning: …".
func (a *App) paintLead(terminal bool, line string) string {
	end := strings.IndexAny(line, ": ")
	if end < 0 {
		return line
	}
	return a.paint(terminal, severityOf(line[:end]), line[:end]) + line[end:]
}

// severityOf returns the severity of the lines that begin with a word, or "".
func severityOf(word string) finding.Severity {
	switch word {
	case "error", "lost", "refused":
		return finding.Error
	case "warning":
		return finding.Warning
	case "info":
		return finding.Info
	}
	return ""
}

func (a *App) paint(terminal bool, s finding.Severity, text string) string {
	if !terminal || a.JSON || !colourIsWanted() {
		return text
	}
	var code string
	switch s {
	case Good:
		code = "1;32"
	case finding.Info:
		code = "36"
	case finding.Warning:
		code = "1;33"
	case finding.Error:
		code = "1;31"
	default:
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// colourIsWanted reads the environment. The old console of Windows sets no TERM, and would print the codes as text.
// Windows Terminal takes them, and sets WT_SESSION.
func colourIsWanted() bool {
	term := os.Getenv("TERM")
	if os.Getenv("NO_COLOR") != "" || term == "dumb" {
		return false
	}
	return term != "" || os.Getenv("WT_SESSION") != ""
}
