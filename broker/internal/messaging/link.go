package messaging

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/credentials"

	"github.com/rocketstore/rocketstore/internal/wire/budget"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Estimates of what gRPC holds for a call besides its request and answer, in bytes.
const (
	callSize     = 8 << 10
	usualHeaders = 2 << 10        // part of callSize
	rawHeaders   = 4 * maxHeaders // until gRPC accepts them, because its own refusals quote them
)

var (
	errStrangers = errors.New("the calls of connections that have not signed in hold too much memory")
	errPending   = errors.New("unfinished calls hold too much memory: make fewer large calls at once, or raise grpcMaxPendingBytes")
	errStreamID  = errors.New("an HTTP/2 frame names a stream out of order")
)

// Visitor is a connection whose port wants to know what becomes of it.
type Visitor interface {
	// SignIn is called at the first call that has a valid signature, or needs none. It fails if the owner has too many connections.
	SignIn(o share.Owner) error
	// Evict closes the connection.
	Evict(why error)
}

// linker makes a link of each connection of a server. It encrypts nothing; the port does that.
type linker struct {
	credentials.TransportCredentials
	strangers *budget.Pool
	arrivals  *atomic.Int64
}

func (k linker) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	l := &link{
		Conn: c, buffered: bufio.NewReaderSize(c, 32<<10), in: frameScanner{skip: prefaceSize}, turn: make(chan struct{}, 1),
		calls: map[uint32]*exchange{}, arrivals: k.arrivals,
	}
	l.share = k.strangers.Open(func() { l.evict(errStrangers) })
	return l, l, nil
}

// link is a connection that counts the memory of its calls. It watches the frames, because gRPC buffers requests before a
// handler asks for them, and answers after it has returned, and reports neither.
type link struct {
	net.Conn
	turn              chan struct{} // see readInTurn
	arrivals          *atomic.Int64 // counts the calls of all links
	signedIn, evicted atomic.Bool
	out               frameScanner // used by the writing goroutine

	// Used by the reading goroutine. The buffer is ours, so gRPC has seen exactly the frames that the scanner has.
	buffered *bufio.Reader
	in       frameScanner
	newestID uint32
	newest   *exchange // until its headers are accepted

	mu    sync.Mutex
	share *budget.Share
	calls map[uint32]*exchange // nil after Close
}

func (*link) AuthType() string { return "link" }

func (l *link) Read(b []byte) (int, error) {
	n, err := l.buffered.Read(b)
	l.in.scan(b[:n], l.received)
	if l.evicted.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

func (l *link) Write(b []byte) (int, error) {
	n, err := l.Conn.Write(b)
	l.out.scan(b[:n], l.written)
	return n, err
}

func (l *link) received(f frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch e := l.calls[f.stream]; {
	case f.kind == framePriority:
	case (f.kind == frameHeaders) != (f.stream > l.newestID): // gRPC might reset a stream and then serve it, uncounted
		l.evict(errStreamID)
	case f.kind == frameHeaders:
		l.newestID, l.newest = f.stream, &exchange{link: l, ended: l.calls == nil}
		if l.calls != nil {
			l.calls[f.stream] = l.newest
		}
		l.newest.add(rawHeaders)
	case e == nil:
	case f.kind == frameData:
		e.add(f.size)
		e.arrived += f.size
	case f.kind == frameReset:
		if !l.signedIn.Load() {
			e.held = 0 // its share keeps the bytes, because the refusal may still be queued
		}
		l.end(f.stream)
	}
}

func (l *link) written(f frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch e := l.calls[f.stream]; {
	case e == nil:
	case f.kind == frameData:
		n := min(f.size, e.unwritten)
		e.unwritten -= n
		e.add(-n)
	case f.kind == frameReset, f.kind == frameHeaders && f.flags&flagEndStream != 0:
		l.end(f.stream)
	}
}

// end gives back what a call holds. The caller holds mu.
func (l *link) end(stream uint32) {
	e := l.calls[stream]
	delete(l.calls, stream)
	e.add(-e.held)
	e.ended = true
	if e.onEnd != nil {
		e.onEnd()
	}
}

// signIn moves the connection from the pool of strangers to that of clients, or evicts it.
func (l *link) signIn(clients *budget.Pool, o share.Owner) {
	if l.signedIn.Load() || l.signedIn.Swap(true) {
		return
	}
	if v, ok := l.Conn.(Visitor); ok {
		if err := v.SignIn(o); err != nil {
			l.evict(err)
			return
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.share.Close()
	if l.calls != nil {
		l.share = clients.OpenFor(o, func() { l.evict(errPending) })
	}
	for _, e := range l.calls {
		l.share.Add(int64(e.held))
	}
}

// evict ends the connection without waiting. The caller may hold the lock of any link.
func (l *link) evict(why error) {
	if l.evicted.Swap(true) {
		return
	}
	go func() {
		if v, ok := l.Conn.(Visitor); ok {
			v.Evict(why)
		}
		_ = l.Close()
	}()
}

func (l *link) Close() error {
	err := l.Conn.Close() // first, because TLS may wait here
	l.mu.Lock()
	defer l.mu.Unlock()
	for stream := range l.calls {
		l.end(stream)
	}
	l.calls = nil
	l.share.Close()
	return err
}
