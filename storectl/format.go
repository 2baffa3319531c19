package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/body"
	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/internal/sheet"
	"github.com/rocketstore/rocketstore/message"
)

// formatFlag adds --format.
func formatFlag(cmd *cobra.Command, format *string) {
	cmd.Flags().StringVar(format, "format", "table", "table, json (as --json), csv (for a spreadsheet) or body (the decoded bodies alone)")
}

// listsMessages reports whether a format shows what producers sent, instead of the records that hold it.
func listsMessages(format string) bool { return format == "csv" || format == "body" }

// chooseFormat checks --format, and returns the form of the bodies that follows from --body and the other flags.
func (a *app) chooseFormat(format, form string, d *decoding) (string, error) {
	switch {
	case format == "json":
		a.json = true
	case format == "table":
	case !listsMessages(format):
		return "", fmt.Errorf("--format %s: must be table, json, csv or body", format)
	case a.json:
		return "", fmt.Errorf("--format %s and --json ask for different outputs: leave one out", format)
	default:
		form = cmp.Or(form, "decoded")
	}
	if d.options != (body.Options{}) && (form == "" || form == "text" || form == "plain") {
		form = "decoded"
	}
	return form, nil
}

// formatted is [app.records] for a verb with --format. The caller ends with [records.warn].
func (a *app) formatted(dir *inspect.Dir, format, form string, d *decoding) (*records, error) {
	form, err := a.chooseFormat(format, form, d)
	if err != nil {
		return nil, err
	}
	p, err := a.records(dir, form)
	if err != nil {
		return nil, err
	}
	if p.format, p.bodies = format, d.decoder.NewReader(); format == "csv" {
		p.sheet, err = sheet.NewWriter(a.out, "offset", "topic", "queue", "queueOffset", "stored", "born", "bornHost", "storeHost",
			"id", "tag", "keys", "retries", "state", "properties", "body")
	}
	return p, err
}

// unpacks reports whether the messages in a batch of 5.x are printed one by one.
func (p *records) unpacks() bool { return listsMessages(p.format) || p.body == "decoded" }

func (p *records) printAll(messages []inspect.LogRecord, batch inspect.Batch) error {
	for i := range messages {
		if err := p.print(&messages[i], batch); err != nil {
			return err
		}
	}
	return nil
}

// printBody writes a body and a line feed. It escapes the body only for a terminal.
func (p *records) printBody(r *inspect.LogRecord) error {
	b := p.bodyBytes(r)
	if p.app.outTerminal {
		lines := strings.Split(string(b), "\n")
		for i := range lines {
			lines[i] = escapeControls(lines[i])
		}
		b = []byte(strings.Join(lines, "\n"))
	}
	_, _ = p.app.out.Write(b) // the writer repeats its error
	return p.app.out.WriteByte('\n')
}

func (p *records) printCSV(r *inspect.LogRecord, batch inspect.Batch) error {
	w, properties := p.sheet, p.properties(r)
	texts := func(cells ...string) {
		for _, cell := range cells {
			w.Text([]byte(cell))
		}
	}
	if r.Archive == "" {
		w.Number(r.PhysicalOffset)
	} else {
		texts("")
	}
	texts(naming.Show(string(r.Topic)))
	w.Number(int64(r.QueueID))
	w.Number(r.QueueOffset)
	texts(clock(r.StoreTimestamp), clock(r.BornTimestamp), r.BornHost.String(), r.StoreHost.String(),
		cmp.Or(properties[message.PropertyUniqueKey], r.ID()), properties[message.PropertyTags], properties[message.PropertyKeys])
	w.Number(int64(r.ReconsumeTimes))
	texts(naming.ShowAll(p.states(r, batch)))
	for _, shown := range []string{message.PropertyUniqueKey, message.PropertyTags, message.PropertyKeys} {
		delete(properties, shown)
	}
	var others bytes.Buffer
	if len(properties) > 0 {
		maps.Copy(properties, headersOf(message.Properties(r.Properties)).Headers)
		e := json.NewEncoder(&others)
		e.SetEscapeHTML(false)
		if err := e.Encode(properties); err != nil {
			return err
		}
	}
	w.Text(bytes.TrimSpace(others.Bytes()))
	w.Text(p.bodyBytes(r))
	return w.EndRow()
}

// decode returns a body as text, or as the bytes at which decoding stopped.
func (p *records) decode(r commitlog.Record) []byte {
	decoded, err := p.bodies.Decode(&r)
	if err != nil {
		if p.undecoded++; p.undecoded == 1 {
			p.firstUndecoded = fmt.Errorf("first at offset %s: %w", placeOf(&r), err)
		}
	}
	switch {
	case decoded.Text != nil:
		return decoded.Text
	case decoded.Plain != nil:
		return decoded.Plain
	}
	return r.Body
}

// warn reports what could not be printed as asked.
func (p *records) warn() {
	if p.undecoded > 0 {
		p.app.missing(fmt.Errorf("bodies that could not be decoded and are printed as bytes: %d; %w", p.undecoded, p.firstUndecoded))
	}
	if p.sheet != nil && p.sheet.Cut > 0 {
		p.app.remark(fmt.Sprintf("cells that are too long for a spreadsheet and end with %q: %d (--format body and --json cut nothing)", sheet.CutMark, p.sheet.Cut))
	}
}
