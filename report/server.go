package report

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/forensics"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/browser"
	"github.com/rocketstore/rocketstore/internal/tool/overview"
)

// Server shows a store live: its report, and a message browser. It is an http.Handler, and answers only below [Server.Path].
type Server struct {
	token string
	pages *browser.Server
}

// NewServer returns a server for a store. The page shows name as the store's name.
func NewServer(d *inspect.Dir, name string) (*Server, error) {
	pages, err := overview.NewBrowser((*forensics.Handle)(d).Dir(), name)
	if err != nil {
		return nil, err
	}
	return &Server{token: rand.Text(), pages: pages}, nil
}

// Path returns the path of the first page, "/TOKEN/". Each server has its own random token, and whoever knows it can read the store.
func (s *Server) Path() string { return "/" + s.token + "/" }

// BodyOptions tell a [Server] how to read bodies. With the zero value, it guesses.
type BodyOptions struct {
	Charset   string // of text that is not UTF-8, such as "gbk"
	Proto     string // path of a protobuf descriptor set
	ProtoType string // name of the bodies' message type in that set
}

// DecodeBodies sets how bodies are shown and searched. Call it before the first request.
func (s *Server) DecodeBodies(o BodyOptions) error { return s.pages.DecodeBodies(body.Options(o)) }

// Listen opens a port on loopback. addr is host and port, as in 127.0.0.1:0; other addresses are an error.
func Listen(ctx context.Context, addr string) (net.Listener, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	isLoopback := host == "localhost"
	if ip, err := netip.ParseAddr(host); err == nil {
		isLoopback = ip.IsLoopback()
	}
	if !isLoopback {
		return nil, fmt.Errorf("%s is not a loopback address: the pages and their token would cross the network unencrypted", addr)
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if a, ok := l.Addr().(*net.TCPAddr); !ok || !a.IP.IsLoopback() {
		return nil, errors.Join(fmt.Errorf("%s led to %s, which is not loopback", addr, l.Addr()), l.Close())
	}
	return l, nil
}

// Timeouts of the server. Writing has none, because reading a large store takes time.
const (
	readTimeout = 10 * time.Second
	idleTimeout = 2 * time.Minute
)

// HTTPServer returns the server with the limits that it needs.
func (s *Server) HTTPServer() *http.Server {
	return &http.Server{Handler: s, ReadHeaderTimeout: readTimeout, ReadTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: 16 << 10}
}

// noToken answers a request outside of [Server.Path].
const noToken = `This address lacks the server's token, or has that of an earlier run.
Open the address that "storectl serve" printed when it started. In a Go program, report.Server.Path returns its path.`

// ServeHTTP implements http.Handler.
//
// Every account of the machine can reach a port on loopback, so each request must have the token. It stays in the path. A cookie
// would not do: browsers send it to all ports of a host, and another account may listen on one.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, _, isBelow := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch {
	case subtle.ConstantTimeCompare([]byte(token), []byte(s.token)) != 1:
		http.Error(w, noToken, http.StatusForbidden)
	case !isBelow: // relative links need the last slash
		http.Redirect(w, r, s.Path(), http.StatusFound)
	default:
		http.StripPrefix("/"+s.token, s.pages).ServeHTTP(w, r)
	}
}
