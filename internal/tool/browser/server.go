package browser

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/internal/tool/style"
)

var (
	//go:embed assets/*.html
	templates embed.FS
	//go:embed assets/browser.js
	script string
)

// Server serves the pages about one store.
type Server struct {
	dir      *read.Dir
	name     string
	bodies   *body.Decoder
	decoding body.Options       // of bodies
	pages    *template.Template // for UTC
	unused   *template.Template // a copy of pages for other zones: only a template that has never run can be cloned
	mux      *http.ServeMux
	policy   string // Content-Security-Policy

	topicTally *Cache[tally[[]topicRow]]
	lagTally   *Cache[tally[*stat.Result]]
}

// New returns a server that shows name as the store's name. more defines the templates of pages that the caller adds.
func New(d *read.Dir, name, more string) (*Server, error) {
	s := &Server{dir: d, name: name, mux: http.NewServeMux(), topicTally: NewCache[tally[[]topicRow]](), lagTally: NewCache[tally[*stat.Result]]()}
	t, err := page.New().Funcs(template.FuncMap{
		"relative": relative, "evidence": s.evidenceLink, "recordlink": s.recordLink, "hexlink": s.hexLink, "topiclink": topicLink,
		"times":        func(text string) string { return text },
		"browserstyle": func() template.CSS { return template.CSS(style.Browser) }, //nolint:gosec // it is a file of this module
		"script":       func() template.JS { return template.JS(script) },          //nolint:gosec // it is a file of this package
	}).ParseFS(templates, "assets/*.html")
	if err == nil {
		_, err = t.Parse(more)
	}
	if err != nil {
		return nil, err
	}
	s.pages = t
	if s.unused, err = t.Clone(); err != nil {
		return nil, err
	}
	s.policy = "default-src 'none'; style-src " + hash(style.Page+style.Browser) + "; script-src " + hash(script) +
		"; connect-src 'self'; require-trusted-types-for 'script'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	for path, f := range map[string]func(*http.Request) (*View, error){
		"/messages": s.messages, "/record": s.record, "/topics": s.topics, "/groups": s.groups, "/group": s.group, "/pending": s.pending,
		"/live": s.live, "/records": s.records, "/queues": s.queues, "/queue": s.queue, "/hex": s.hex,
		"/": func(r *http.Request) (*View, error) { return nil, notFound{"there is no page " + r.URL.Path} },
	} {
		s.Handle(path, f)
	}
	s.mux.HandleFunc("GET /body", s.sendBody)
	s.handleDownloads("messages", listing.Heads(), s.sendMessages)
	s.handleDownloads("pending", listing.PendingHeads(), s.sendPending)
	return s, nil
}

// hash names an inline style or script in the policy. HTML parsers drop the carriage returns of a Windows checkout.
func hash(text string) string {
	sum := sha256.Sum256([]byte(strings.ReplaceAll(text, "\r\n", "\n")))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// DecodeBodies sets how bodies are read. Call it before the first request.
func (s *Server) DecodeBodies(o body.Options) error {
	bodies, err := body.NewDecoder(o)
	if err == nil {
		s.bodies, s.decoding = bodies, o
	}
	return err
}

// Handle adds a page.
func (s *Server) Handle(pattern string, f func(*http.Request) (*View, error)) {
	s.mux.HandleFunc("GET "+pattern, func(w http.ResponseWriter, r *http.Request) {
		v, err := f(r)
		if err != nil {
			v = errorView(err)
		}
		s.answer(w, r, v)
	})
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !loopbackHost(r.Host) {
		http.Error(w, "this server accepts only loopback host names", http.StatusForbidden)
		return
	}
	if site := r.Header.Get("Sec-Fetch-Site"); strings.HasSuffix(site, "-site") && r.Header.Get("Sec-Fetch-Dest") != "document" {
		// The duration of a search would tell another site whether it has matches.
		http.Error(w, "other sites may link to this server, but not load from it", http.StatusForbidden)
		return
	}
	h := w.Header()
	h.Set("Content-Security-Policy", s.policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	s.mux.ServeHTTP(w, r)
}

// loopbackHost reports whether a Host header names this machine's loopback: an address or localhost, with any port.
func loopbackHost(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if host == "localhost" {
		return true
	}
	if n := len(host); n > 2 && host[0] == '[' && host[n-1] == ']' {
		host = host[1 : n-1]
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// badRequest is an error in the request.
type badRequest struct{ text string }

func (b badRequest) Error() string { return b.text }

// notFound means that an address leads to nothing.
type notFound struct{ text string }

func (n notFound) Error() string { return n.text }

func errorView(err error) *View {
	status := http.StatusInternalServerError
	switch {
	case errors.As(err, &badRequest{}):
		status = http.StatusBadRequest
	case errors.As(err, &notFound{}), errors.Is(err, explain.ErrNothingThere), errors.Is(err, fs.ErrNotExist):
		status = http.StatusNotFound
	}
	return &View{Title: http.StatusText(status), template: "wrong", content: err.Error(), status: status}
}

// Number reads a parameter that must be a number, 0 or more. A missing parameter is 0.
func Number(r *http.Request, name string, bits int) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 0, bits)
	if err != nil || n < 0 {
		return 0, badRequest{fmt.Sprintf("%s: %q must be a number, 0 or more", name, text)}
	}
	return n, nil
}

// pageOf returns some rows from a position on, and the position of the next page, or 0.
func pageOf[T any](rows []T, from int64, size int) (_ []T, next int64) {
	if rows = rows[min(from, int64(len(rows))):]; len(rows) > size {
		return rows[:size], from + int64(size)
	}
	return rows, 0
}
