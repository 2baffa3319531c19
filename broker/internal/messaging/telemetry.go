package messaging

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// telemetry is one open stream. A writer goroutine keeps a client that does not read from blocking the broker.
type telemetry struct {
	stream pb.MessagingService_TelemetryServer
	number int64                     // of its exchange
	queue  chan *pb.TelemetryCommand // to the writer; nil ends it
	stuck  atomic.Bool               // the last check waited in vain
}

// openStreams are the streams of one client, which reads the one that it has opened last. The Python client leaves a replaced
// stream open, and its settings may arrive there after the new stream has begun.
type openStreams struct {
	mu  sync.Mutex
	all []*telemetry
}

func (o *openStreams) add(t *telemetry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all = append(o.all, t)
}

func (o *openStreams) remove(t *telemetry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all = slices.DeleteFunc(o.all, func(open *telemetry) bool { return open == t })
}

// latest returns the stream that the client reads, or nil.
func (o *openStreams) latest() *telemetry {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.all) == 0 {
		return nil
	}
	return slices.MaxFunc(o.all, func(a, b *telemetry) int { return cmp.Compare(a.number, b.number) })
}

// Telemetry answers each of a client's settings, and carries transaction checks to it.
func (s *Service) Telemetry(stream pb.MessagingService_TelemetryServer) error {
	err := s.serveTelemetry(stream)
	if languageOf(header(stream.Context(), headerLanguage)) == languageNode {
		return nil // an error on a stream that it has just released would end its process; it reconnects after any end
	}
	return err
}

func (s *Service) serveTelemetry(stream pb.MessagingService_TelemetryServer) error {
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	defer context.AfterFunc(s.running, func() { end(errStopping) })()
	t := &telemetry{stream: stream, number: exchangeOf(ctx).number, queue: make(chan *pb.TelemetryCommand)}
	// The writer and the reader end with the stream, which ends when this method returns. Neither uses the core.
	go t.write()

	// After a lost connection, some clients open a stream long before they repeat their settings.
	x := &call{code: remoting.Heartbeat}
	var c *client
	err := s.identify(ctx, x)
	if err == nil {
		c, err = s.clientOf(ctx, x)
	}
	if err != nil {
		s.warn(x, "gRPC stream refused", statusOf(err))
		return t.refuse(ctx, statusOf(err))
	}
	if s.departures.has(c.key) {
		defer time.AfterFunc(shutdownTime, func() { end(errTerminated) }).Stop()
	}
	settings := make(chan *pb.Settings)
	go t.read(ctx, settings)
	detach := t.attach(c, end)
	defer func() { detach() }()
	var sent *pb.Settings
	send := func(next *pb.Settings) {
		sent = next
		_ = t.enqueue(ctx, &pb.TelemetryCommand{Status: statusOK, Command: &pb.TelemetryCommand_Settings{Settings: next}}) // fails only with ctx
	}
	for changed := s.core.Changed(); ; {
		select {
		case <-changed:
			changed = s.core.Changed()
			if next := s.renewSettings(sent); next != nil {
				send(next)
			}
		case <-ctx.Done():
			return status.Error(codes.Unavailable, context.Cause(ctx).Error())
		case next, open := <-settings:
			if !open {
				return t.enqueue(ctx, nil)
			}
			current, result := s.applySettings(ctx, next)
			if result != statusOK {
				return t.refuse(ctx, result)
			}
			if current != c {
				detach()
				c = current
				detach = t.attach(c, end)
			}
			send(next)
		}
	}
}

// attach makes this a stream of a client, and ends it if the client falls silent or shuts down.
func (t *telemetry) attach(c *client, end context.CancelCauseFunc) (detach func()) {
	c.streams.add(t)
	stop := context.AfterFunc(c.alive, func() {
		why := context.Cause(c.alive)
		if errors.Is(why, errTerminated) {
			wait.For(t.stream.Context(), shutdownTime)
		}
		end(why)
	})
	return func() {
		stop()
		c.streams.remove(t)
	}
}

// read passes on the client's settings. Its other commands answer questions that this broker never asks.
func (t *telemetry) read(ctx context.Context, settings chan<- *pb.Settings) {
	defer close(settings)
	for {
		command, err := t.stream.Recv()
		if err != nil {
			return // gRPC has sent the status for a broken command
		}
		if next := command.GetSettings(); next != nil {
			select {
			case settings <- next:
			case <-ctx.Done():
			}
		}
	}
}

func (t *telemetry) write() {
	for {
		select {
		case command := <-t.queue:
			if command == nil || t.stream.Send(command) != nil {
				return
			}
		case <-t.stream.Context().Done():
			return
		}
	}
}

// enqueue hands a command to the writer, which has then sent all earlier ones.
func (t *telemetry) enqueue(ctx context.Context, command *pb.TelemetryCommand) error {
	select {
	case t.queue <- command:
		return nil
	case <-t.stream.Context().Done():
		return errNoStream
	case <-ctx.Done():
		return ctx.Err()
	}
}

// refuse reports a failure twice: Node reads the status in a command, and Go the error of the stream.
func (t *telemetry) refuse(ctx context.Context, why *pb.Status) error {
	if t.enqueue(ctx, &pb.TelemetryCommand{Status: why}) == nil {
		_ = t.enqueue(ctx, nil) // the stream ends either way
	}
	code := codes.InvalidArgument
	switch why.Code {
	case pb.Code_UNAUTHORIZED, pb.Code_FORBIDDEN:
		code = codes.PermissionDenied
	case pb.Code_INTERNAL_SERVER_ERROR, pb.Code_TOO_MANY_REQUESTS:
		code = codes.Unavailable
	}
	return status.Error(code, why.Message)
}

// checkWait limits how long a check waits for the writer, even if its context has ended. Otherwise a burst of checks
// would find the sender busy, and go to producers that know nothing of the transactions.
const checkWait = 500 * time.Millisecond

// ask sends a check. After one vain wait, it fails at once until the client reads again.
func (t *telemetry) ask(check *pb.TelemetryCommand) error {
	select {
	case t.queue <- check:
		t.stuck.Store(false)
		return nil
	default:
	}
	if t.stuck.Load() {
		return errors.New("the producer does not read its telemetry stream")
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkWait)
	defer cancel()
	err := t.enqueue(ctx, check)
	t.stuck.Store(err != nil)
	return err
}
