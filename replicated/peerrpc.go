package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/wire/peerrpc"
)

// verbCall is followed by a request and an answer of package peerrpc. The request's ID is that of the group.
// The word on the wire stays "errand", because members of older releases know only that one.
const verbCall = "errand"

// maxCall limits both, in bytes. It has room for the largest file of access rules.
const maxCall = 32 << 20

func (m *Member) groupID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.identity.Group
}

func (m *Member) checkCall(req request) error {
	if peerrpc.EndpointOf(m.ctx) == nil {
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
		_ = writeCall(conn, peerrpc.EndpointOf(m.ctx).Answer(request, protected)) // the other side reports a break
	}
}

func (m *Member) callPeer(ctx context.Context, addr string, text []byte) ([]byte, error) {
	conn, resp, err := connect(ctx, m.from, addr, request{Verb: verbCall, ID: m.groupID()})
	if resp.Error == unknownRequest(verbCall).Error() {
		return nil, peerrpc.ErrUnknown
	} else if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err = writeCall(conn, text); err == nil {
		text, err = readCall(conn)
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return text, nil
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
	return nil, fmt.Errorf("an errand has more than %d bytes", maxCall)
}
