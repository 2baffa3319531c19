package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
)

// NewLogger returns a logger for the values of --log-level and --log-format.
func NewLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level %q is not debug, info, warn or error", level)
	}
	o := &slog.HandlerOptions{Level: l}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, o)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, o)), nil
	}
	return nil, fmt.Errorf("--log-format %q is not text or json", format)
}

// Announce prints the listening addresses, which the system may have chosen. Their keys are those of the line in JSON.
func Announce(a *App, addrs map[string]string) error {
	if a.JSON {
		return JoinOnce(a.Line(addrs), a.Out.Flush())
	}
	inWords := map[string]string{"namesrv": "name server", "http": "metrics and health", "grpc": "gRPC"}
	for _, key := range []string{"namesrv", "broker", "master", "backup", "http", "grpc"} {
		if addrs[key] != "" {
			fmt.Fprintln(a.Out, cmp.Or(inWords[key], key), "on", addrs[key])
		}
	}
	return a.Out.Flush()
}

// LogFormat returns the format of log lines that goes with --json.
func (a *App) LogFormat() string {
	if a.JSON {
		return "json"
	}
	return "text"
}

// UntilSignal returns a context that also ends with SIGTERM or SIGINT. Until stop is called, a second signal does not kill the process.
func UntilSignal(ctx context.Context) (_ context.Context, stop context.CancelFunc) {
	return signal.NotifyContext(ctx, syscall.SIGTERM, os.Interrupt)
}
