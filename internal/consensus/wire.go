package consensus

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
)

// A connection begins with one request and one response, each a big-endian 32-bit length and JSON. After verbRaft it
// carries raft's protocol, and after verbLog that of package replica. With credentials, all of this travels inside TLS.
const (
	verbRaft     = "raft"
	verbLog      = "log"
	verbStatus   = "status"
	verbVerify   = "verify" // succeeds only at the leader
	verbAdd      = "add"
	verbRemove   = "remove"
	verbTransfer = "transfer"

	maxFrame     = 1 << 20
	replyTimeout = 2 * time.Second  // for connecting, and for an answer that takes no work
	callTimeout  = 10 * time.Second // for all other answers
)

type request struct {
	Verb string `json:"verb"`
	// ID names the member that the caller expects. It keeps a wiped member from voting for its predecessor.
	ID   string `json:"id,omitempty"`
	Addr string `json:"addr,omitempty"` // the member to add, remove or transfer to
	// LogStart is the physical offset at which the caller of verbCatalog or verbCompaction starts its log.
	LogStart int64 `json:"logStart,omitempty"`
	// Part limits verbCompaction to some messages.
	Part *compactor.Part `json:"part,omitempty"`
}

type response struct {
	Error  string `json:"error,omitempty"`
	Final  bool   `json:"final,omitempty"` // repeating the request does not help
	Status Status `json:"status,omitzero"`
}

func writeFrame(w io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
	}
	return err
}

func readFrame(r io.Reader, v any) error {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxFrame {
		return errors.New("the other side is not a member of a group")
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(size)))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

// dial connects from a local address, so that the other side finds it among the allowed ones. The system chooses the
// address if from is nil or has no route to the target.
func dial(ctx context.Context, from net.Addr, target string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: replyTimeout, LocalAddr: from}).DialContext(ctx, "tcp", target)
	if err != nil && from != nil && !os.IsTimeout(err) && !errors.Is(volume.Portable(err), syscall.ECONNREFUSED) {
		return dial(ctx, nil, target)
	}
	return conn, err
}

// caller is the calling side of connections. A nil caller has no credentials and no fixed address.
type caller struct {
	addr    net.Addr        // nil: the system chooses
	keys    *protect.Keys   // nil: no credentials
	lenient context.Context // until it ends, a caller with keys also talks to unprotected members; nil: never
}

// open connects to a member's port, and reports whether the connection is protected.
func (c *caller) open(ctx context.Context, target string) (_ net.Conn, protected bool, err error) {
	c = cmp.Or(c, &caller{})
	conn, err := dial(ctx, c.addr, target)
	if err != nil || c.keys == nil {
		return conn, false, err
	}
	conn, err = c.keys.Client(ctx, conn, target)
	if !errors.Is(err, protect.ErrNoHandshake) || c.lenient == nil || c.lenient.Err() != nil {
		return conn, err == nil, err
	}
	if conn, err = dial(ctx, c.addr, target); err != nil {
		return nil, false, err
	}
	return closeAfter(c.lenient, conn), false, nil
}

// connect sends a request to a member. Unless there is an error, the caller closes the connection.
func connect(ctx context.Context, from *caller, addr string, req request) (net.Conn, response, error) {
	target, err := groupAddr(addr, "")
	if err != nil {
		return nil, response{Final: true}, err
	}
	conn, protected, err := from.open(ctx, target)
	if err != nil {
		return nil, response{Final: errors.Is(err, ErrCredentials)}, fmt.Errorf("member %s: %w", addr, err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	keep := context.AfterFunc(ctx, func() { _ = conn.Close() })
	var resp response
	if err = writeFrame(conn, req); err == nil {
		err = readFrame(conn, &resp)
	}
	fellBackToPlain := !protected && from != nil && from.keys != nil
	if fellBackToPlain { // a mere claim is no proof
		resp.Status.Protection = ProtectionOff
	}
	if !keep() {
		err = ctx.Err()
	} else if who, ok := strings.CutSuffix(resp.Error, ErrNotAllowed.Error()); ok {
		err = fmt.Errorf("%s%w", who, ErrNotAllowed)
	} else if why, ok := strings.CutPrefix(resp.Error, ErrCredentials.Error()); ok {
		err = fmt.Errorf("%w%s", ErrCredentials, why)
	} else if resp.Error != "" {
		err = errors.New(resp.Error)
	}
	if err != nil {
		_ = conn.Close() // the cause matters more
		resp.Final = resp.Final || errors.Is(err, ErrCredentials)
		return nil, resp, fmt.Errorf("member %s: %w", addr, err)
	}
	return conn, resp, nil
}

// call is connect for a request that ends with its response.
func call(ctx context.Context, from *caller, addr string, req request) (response, error) {
	conn, resp, err := connect(ctx, from, addr, req)
	if err == nil {
		_ = conn.Close() // the response is complete
	}
	return resp, err
}
