package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Finding prints a finding once and raises the exit status.
func (a *App) Finding(f finding.Finding) {
	a.Found(f)
	if a.shown == nil {
		a.shown = make(map[finding.Finding]bool)
	}
	if a.shown[f] {
		return // a verb may read the same file twice
	}
	if len(a.shown) < maxShown {
		a.shown[f] = true
	}
	a.Show(f)
}

// maxShown bounds the number of findings remembered as printed.
const maxShown = 1 << 12

// Show prints a finding without changing the exit status.
func (a *App) Show(f finding.Finding) {
	if a.JSON {
		a.RemarkJSON(struct {
			Finding finding.Finding `json:"finding"`
		}{f})
		return
	}
	fmt.Fprintln(a.Err, a.paintLead(a.ErrTerminal, Printable(f.String())))
}

// Found raises the exit status for a finding: to 2 for an unreadable file, otherwise to 1.
func (a *App) Found(f finding.Finding) {
	if f.Kind == finding.Unreadable {
		a.status = StatusTrouble
	}
	a.Raise(StatusFindings)
}

// Trouble prints an error and sets the exit status to 2.
func (a *App) Trouble(err error) {
	a.status = StatusTrouble
	a.Complain(err)
}

// Missing prints an error and raises the exit status to 1.
func (a *App) Missing(err error) {
	a.Raise(StatusFindings)
	a.Complain(err)
}

// Unconfirmed reports the messages that brokers have stored with a status other than SEND_OK, if there are any.
func (a *App) Unconfirmed(n int64) {
	if n > 0 {
		a.Missing(fmt.Errorf("%d messages were stored, but the broker could not confirm them, so a crash may lose them: "+
			"its disk is too slow, or it is a SYNC_MASTER whose slave is missing or slow; sending them again makes copies", n))
	}
}

// Remark prints a hint without changing the exit status.
func (a *App) Remark(text string) {
	text = shortened(text)
	if a.JSON {
		a.RemarkJSON(map[string]map[string]string{"remark": {"text": text}})
		return
	}
	fmt.Fprintln(a.Err, "storectl:", a.paintLead(a.ErrTerminal, Printable(text)))
}

// RemarkCount prints a hint about n things, unless there are none. n is the first argument of format.
func (a *App) RemarkCount(n int64, format string, more ...any) {
	if n > 0 {
		a.Remark(fmt.Sprintf(format, append([]any{n}, more...)...))
	}
}

// Remarks prints several hints.
func (a *App) Remarks(texts []string) {
	for _, text := range texts {
		a.Remark(text)
	}
}

// problem is an error in JSON.
type problem struct {
	File   string `json:"file,omitempty"` // path inside the store directory
	Offset int64  `json:"offset,omitempty"`
	Text   string `json:"text"`
}

// ErrorText returns the text of an error, with advice for the verb's store and plain words for a cancellation by Ctrl-C.
func (a *App) ErrorText(err error) string {
	text := a.Store().ErrorText(err)
	if !errors.Is(err, context.Canceled) {
		return text
	}
	return strings.ReplaceAll(text, context.Canceled.Error(), "stopped before the end")
}

// Complain prints an error without changing the exit status.
func (a *App) Complain(err error) {
	p := problem{Text: shortened(a.ErrorText(err))}
	if errors.Is(err, rocketstore.ErrDiskFull) {
		p.Text = "disk full: " + strings.TrimPrefix(p.Text, "disk full: ") +
			"\nfree some space on that disk; if a store fills it, storectl expire deletes its oldest messages"
	}
	p.File, p.Offset, _ = PlaceOf(err)
	if a.JSON {
		a.RemarkJSON(struct {
			Error problem `json:"error"`
		}{p})
		return
	}
	for line := range strings.SplitSeq(p.Text, "\n") {
		fmt.Fprintln(a.Err, a.paint(a.ErrTerminal, finding.Error, "storectl:"), Printable(line))
	}
}

// shortened leaves out the middle of each line that is too long to be read, because it repeats a huge name or argument.
func shortened(text string) string {
	const longest, kept = 16 << 10, 400 // bytes; a command that a message prints fits
	if len(text) <= longest {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if len(line) > longest {
			lines[i] = strings.ToValidUTF8(fmt.Sprintf("%s[%d more bytes]%s", line[:kept], len(line)-2*kept, line[len(line)-kept:]), "")
		}
	}
	return strings.Join(lines, "\n")
}

// PlaceOf returns the place in a store that an error finds damaged, or in contradiction to an option.
func PlaceOf(err error) (file string, offset int64, ok bool) {
	if c, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		return c.File, c.Offset, true
	}
	if c, ok := errors.AsType[*remedy.ContradictionError](err); ok {
		return c.File, c.Offset, true
	}
	return "", 0, false
}
