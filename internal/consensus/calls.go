package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// verbCall is followed by a request of a [Broker] and its answer. The request's ID is that of the group.
// Unlike an entry of raft, a call is stored nowhere, so it may carry secrets.
const verbCall = "errand"

// maxCall limits both, in bytes. It has room for the largest file of access rules.
const maxCall = 32 << 20

func (m *Member) groupID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.identity.Group
}

func (m *Member) checkCall(req request) error {
	if m.opts.Broker == nil {
		return unknownRequest(req.Verb)
	}
	if req.ID == "" || req.ID != m.groupID() {
		return errors.New("the member is still starting, or belongs to another group")
	}
	return nil
}

func (m *Member) serveCall(conn net.Conn, protected bool) {
	if conn.SetDeadline(time.Now().Add(callTimeout)) != nil {
		return
	}
	if request, err := readCall(conn); err == nil {
		_ = writeCall(conn, m.opts.Broker.Answer(request, protected)) // the other side reports a break
	}
}

// Ask sends a call to the broker of the member at an address.
func (m *Member) Ask(ctx context.Context, addr string, text []byte) ([]byte, error) {
	conn, _, err := connect(ctx, m.from, addr, request{Verb: verbCall, ID: m.groupID()})
	if err != nil {
		return nil, err
	}
	return exchange(ctx, conn, text)
}

// exchange sends a call, reads its answer and closes the connection.
func exchange(ctx context.Context, conn net.Conn, text []byte) (answer []byte, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err = writeCall(conn, text); err == nil {
		answer, err = readCall(conn)
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return answer, nil
}

// writeCall writes a text as frames, and then an empty one.
func writeCall(conn net.Conn, text []byte) error {
	for part := range slices.Chunk(text, maxFrame/2) {
		if err := writeFrame(conn, part); err != nil {
			return err
		}
	}
	return writeFrame(conn, nil)
}

func readCall(conn net.Conn) (text []byte, _ error) {
	for len(text) <= maxCall {
		var part []byte
		if err := readFrame(conn, &part); err != nil || len(part) == 0 {
			return text, err
		}
		text = append(text, part...)
	}
	return nil, fmt.Errorf("a call has more than %d bytes", maxCall)
}
