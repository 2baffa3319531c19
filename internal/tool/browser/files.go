package browser

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
)

// Limits of what one page of a list reads and shows.
const (
	pageRows  = 100
	pageBytes = 64 << 20 // of the log, for one topic
	pageFiles = 1000
)

// recordRow is one row of the list of records.
type recordRow struct {
	PhysicalOffset int64
	Size           int32
	Topic          string
	QueueID        int32
	QueueOffset    int64
	StoreTimestamp int64
	Damaged        string
	Batch          read.Batch
	Removed        bool
}

// recordList is the content of the list.
type recordList struct {
	From, To int64
	Topic    string
	Rows     []recordRow
	NextLink string
}

// records lists records in log order.
func (s *Server) records(r *http.Request) (*View, error) {
	from, err := Number(r, "from", 64)
	if err != nil {
		return nil, err
	}
	to, err := Number(r, "to", 64)
	if err != nil {
		return nil, err
	}
	list := recordList{From: from, To: to, Topic: r.URL.Query().Get("topic")}
	var spec selection.Spec
	if list.Topic != "" {
		spec.Topics = []string{names.Parse(list.Topic)}
	}
	chosen, err := spec.Compile(s.bodies)
	if err != nil {
		return nil, err
	}
	var met damage
	begun := int64(-1)
	removals := s.removals(r.Context())
	batches := s.dir.BatchFinder()
	defer batches.Close()
	for rec, err := range s.dir.Log(r.Context(), read.LogRange{From: from, To: to}, met.add) {
		if err != nil {
			return nil, err
		}
		if begun < 0 {
			begun = rec.PhysicalOffset
		}
		if len(list.Rows) == pageRows || rec.PhysicalOffset-begun > pageBytes {
			list.NextLink = page.Changed("/records", r.URL.Query(), "from", rec.PhysicalOffset)
			break
		}
		if find.Match(s.dir, &chosen.Filter, &rec) {
			batch, err := batches.Of(&rec)
			if err != nil {
				return nil, err
			}
			_, removed := removals.RemovalOf(&rec.Record)
			list.Rows = append(list.Rows, recordRow{
				rec.PhysicalOffset, rec.Size, names.EscapeControls(string(rec.Topic)), rec.QueueID, rec.QueueOffset, rec.StoreTimestamp, rec.Damaged, batch, removed,
			})
		}
	}
	spec.From, spec.To = from, to
	return &View{Title: "Records", template: "records", content: list, damage: met, commands: []Command{s.Command("cat", spec.Args())}}, nil
}

// removals returns what can be read of the catalog. The summary page reports the rest.
func (s *Server) removals(ctx context.Context) *removal.Catalog {
	c, _ := removal.ReadCatalog(ctx, s.dir, finding.Ignore)
	return c
}

// hexRow is a line of bytes.
type hexRow struct {
	Offset      int64
	Hex, Text   string
	Name, Value string
	Here        bool
}

// hexView is the content of the page of bytes.
type hexView struct {
	File          string
	Offset        int64
	What          string
	Notes         []string
	Rows          []hexRow
	Before, After string
	Files         []string
	Next          int64 // the position of the next page of files
}

// hex explains the bytes around an offset.
func (s *Server) hex(r *http.Request) (*View, error) {
	off, err := Number(r, "offset", 64)
	if err != nil {
		return nil, err
	}
	v := hexView{File: r.URL.Query().Get("file"), Offset: off}
	if v.File == "" {
		return s.files(r)
	}
	x, err := explain.Byte(s.dir, v.File, off)
	if errors.Is(err, explain.ErrNothingThere) && explain.Exists(s.dir, v.File, off) {
		v.What = names.EscapeControls(err.Error())
		return &View{Title: "Bytes of " + names.EscapeControls(v.File), template: "hex", content: v}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", v.File, err)
	}
	v.What = names.EscapeControls(fmt.Sprintf("%s: bytes %d to %d", x.What, x.Start, x.Start+x.Size-1))
	for _, n := range x.Notes {
		v.Notes = append(v.Notes, names.EscapeControls(n))
	}
	for i, f := range x.Fields {
		v.lines(x, f.Offset, f.Bytes, f.Name, f.Value)
		if i == x.Field && len(x.Around) > 0 {
			v.lines(x, x.AroundOffset, x.Around, "…", "")
		}
	}
	v.Before, v.After = s.hexLink(x.File, x.Start-1), s.hexLink(x.File, x.Start+max(x.Size, 1))
	command := s.Command("explain", operands{x.File, strconv.FormatInt(off, 10)})
	return &View{Title: "Bytes of " + names.EscapeControls(x.File), template: "hex", content: v, commands: []Command{command}}, nil
}

// files lists the files of the store.
func (s *Server) files(r *http.Request) (*View, error) {
	from, err := Number(r, "from", 31)
	if err != nil {
		return nil, err
	}
	all, err := s.dir.Files(r.Context(), int(from)+pageFiles+1)
	var v hexView
	v.Files, v.Next = pageOf(all, from, pageFiles)
	command := s.Command("stat").noting("It sums up these files.")
	return &View{Title: "Bytes", template: "hex", content: v, commands: []Command{command}}, err
}

// lines adds the bytes of a field, 16 to a line.
func (v *hexView) lines(x *explain.Explanation, offset int64, b []byte, name, value string) {
	for at := 0; at < max(len(b), 1); at += 16 {
		line := b[at:min(at+16, len(b))]
		here := offset + int64(at)
		text := bytes.Clone(line)
		for i, c := range text {
			if c < ' ' || c > '~' {
				text[i] = '.'
			}
		}
		row := hexRow{Offset: here, Hex: fmt.Sprintf("% x", line), Text: string(text), Here: here <= x.Offset && x.Offset < here+int64(len(line))}
		if at == 0 {
			row.Name, row.Value = names.EscapeControls(name), names.EscapeControls(value)
		}
		v.Rows = append(v.Rows, row)
	}
}
