package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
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

// Announce prints the listening addresses, which the system may have chosen.
func Announce(a *App, what, addr, metrics string) error {
	return AnnounceWithGRPC(a, what, addr, metrics, "")
}

// AnnounceWithGRPC is [Announce] for a server that may have a gRPC port.
func AnnounceWithGRPC(a *App, what, addr, metrics, grpc string) error {
	if a.JSON {
		line := map[string]string{strings.ReplaceAll(what, "name server", "namesrv"): addr, "http": metrics}
		if grpc != "" {
			line["grpc"] = grpc
		}
		if err := a.Line(line); err != nil {
			return err
		}
	} else {
		fmt.Fprintln(a.Out, what, "on", addr)
		if metrics != "" {
			fmt.Fprintln(a.Out, "metrics and health on", metrics)
		}
		if grpc != "" {
			fmt.Fprintln(a.Out, "gRPC on", grpc)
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
