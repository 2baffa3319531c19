package network

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/words"
)

// ClientOptions say how a producer or consumer connects. NameServers or AddressServer is required. Other zero fields select their defaults.
type ClientOptions struct {
	// NameServers lists the host:port of each name server. Java: namesrvAddr; see [ParseNameServers].
	NameServers []string
	// AddressServer is the URL of a page that lists the name servers. The client reads it at startup and every two minutes.
	// Java: rocketmq.namesrv.domain.
	AddressServer string
	// InstanceName distinguishes clients on one machine. Default: the process id and the time. A non-empty Unit is appended
	// to the client id. Java: instanceName, unitName.
	InstanceName, Unit string
	// KeepInstanceName keeps the name DEFAULT, so that a broadcast consumer finds its offsets after a restart.
	KeepInstanceName bool
	// IP is the address used in client and message ids. Default: the first non-loopback address, or 127.0.0.1.
	IP netip.Addr
	// Namespace is a prefix for topics and groups, as in NS%T. Java: namespace.
	Namespace string

	// RouteEvery and HeartbeatEvery are the intervals of route refreshes and heartbeats. Default 30 s each. A newly
	// discovered broker gets a heartbeat at once. Java: pollNameServerInterval, heartbeatBrokerInterval.
	RouteEvery, HeartbeatEvery time.Duration
	// CallTimeout limits each internal request, such as a route lookup. Default 3 s. Java: mqClientApiTimeout.
	CallTimeout time.Duration

	// TLS, if not nil, encrypts every connection. Java: tls.enable.
	TLS *tls.Config
	// Credentials, if not nil, sign every request. Java: AclClientRPCHook.
	Credentials *Credentials
	// Dial makes a connection. Default: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// ConnectTimeout limits connecting. Default 3 s.
	ConnectTimeout time.Duration
	// Idle is the time without traffic after which a connection is closed. Default 120 s.
	Idle time.Duration
	// MaxAsync and MaxOneway limit such requests in flight. Default 65 535 each. Java: com.rocketmq.remoting.clientAsyncSemaphoreValue,
	// com.rocketmq.remoting.clientOnewaySemaphoreValue.
	MaxAsync, MaxOneway int
	// SocketBuffer is the size of each socket's buffers, bytes. Default: the system's. Java: com.rocketmq.remoting.socket.sndbuf.size.
	SocketBuffer int
	// MaxBody limits the decompressed size of a received body, in bytes. Default 64 MiB.
	MaxBody int
	// Logger receives route changes and errors, never a line per message. Default: discard.
	Logger *slog.Logger
}

// ParseNameServers splits a list of host:port separated by semicolons, commas or white space.
func ParseNameServers(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(";, \t\r\n", r) })
}

// Credentials sign requests for a broker that checks them.
type Credentials struct {
	AccessKey, SecretKey string
	// SecurityToken is sent and signed if it is not empty.
	SecurityToken string
}

// Queue names one queue of a topic on one broker. Java: MessageQueue.
type Queue struct {
	Topic, BrokerName string
	QueueID           int32
}

// String returns topic@broker:queue.
func (q Queue) String() string {
	return words.ShortValue(q.Topic) + "@" + words.ShortValue(q.BrokerName) + ":" + strconv.Itoa(int(q.QueueID))
}

// BrokerError is an error response from a broker or a name server.
type BrokerError struct {
	// Code is the response code. Remark is the server's explanation.
	Code   int32
	Remark string
	// Addr is the server's address. Request is the request code.
	Addr    string
	Request int32
}

// Error implements error.
func (e *BrokerError) Error() string {
	return fmt.Sprintf("request %d to %s: code %d: %s", e.Request, e.Addr, e.Code, e.Remark)
}
