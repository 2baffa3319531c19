package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

func newLogger(w io.Writer, level, format string) (*slog.Logger, error) {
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

// announce prints the listening addresses, which the system may have chosen.
func (a *app) announce(what, addr, metrics string) error {
	if a.json {
		if err := a.line(map[string]string{strings.ReplaceAll(what, "name server", "namesrv"): addr, "http": metrics}); err != nil {
			return err
		}
	} else {
		fmt.Fprintln(a.out, what, "on", addr)
		if metrics != "" {
			fmt.Fprintln(a.out, "metrics and health on", metrics)
		}
	}
	return a.out.Flush()
}

// metricsServer serves metrics and health. Its zero value serves nothing.
type metricsServer struct {
	addr  string
	http  *http.Server
	ended chan error
}

// serveMetrics listens on addr, if that is not empty, and serves what c collects. /readyz fails with the text of problem,
// unless that is empty. /healthz never fails: a server that a restart would help exits by itself.
func (a *app) serveMetrics(ctx context.Context, addr string, c prometheus.Collector, problem func() string) (*metricsServer, error) {
	if addr == "" {
		return &metricsServer{}, nil
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("--http: %w", err)
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port))
	if err != nil {
		return nil, err
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(c, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rocketstore_log_lines_dropped_total", Help: "Lines of output that were dropped because nobody read them.",
	}, a.droppedLines))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if why := problem(); why != "" {
			http.Error(w, why, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	f := &metricsServer{
		addr: l.Addr().String(), ended: make(chan error, 1),
		http: &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute},
	}
	go func() { f.ended <- f.http.Serve(l) }()
	return f, nil
}

// unlessServing returns the problem of a server that does not serve, or "".
func unlessServing(serving bool) string {
	if serving {
		return ""
	}
	return "not serving"
}

func (f *metricsServer) stop(ctx context.Context) error {
	if f.http == nil {
		return nil
	}
	err := f.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, f.http.Close())
	}
	if ended := <-f.ended; !errors.Is(ended, http.ErrServerClosed) {
		err = errors.Join(err, ended)
	}
	return err
}
