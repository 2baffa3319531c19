package metrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Source is a running service that can be observed.
type Source interface {
	// Collect sends the metrics that the service has at this moment.
	Collect(metrics chan<- prometheus.Metric)
	// Problem returns why the service is not ready, or "".
	Problem() string
}

// Server serves metrics and health. Its zero value serves nothing.
type Server struct {
	Addr  string
	http  *http.Server
	ended chan error
}

// Serve listens on addr, if that is not empty, and serves what c collects. /readyz fails with the problem of c,
// if it has one. /healthz never fails: a server that a restart would help exits by itself.
func Serve(ctx context.Context, addr string, c Source, droppedLines func() float64) (*Server, error) {
	if addr == "" {
		return &Server{}, nil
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
	registry.MustRegister(prometheus.CollectorFunc(c.Collect), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rocketstore_log_lines_dropped_total", Help: "Lines of output that were dropped because nobody read them.",
	}, droppedLines))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { printHealthy(w, c) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if why := c.Problem(); why != "" {
			http.Error(w, why, http.StatusServiceUnavailable)
			return
		}
		printHealthy(w, c)
	})
	s := &Server{
		Addr: l.Addr().String(), ended: make(chan error, 1),
		http: &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute},
	}
	go func() { s.ended <- s.http.Serve(l) }()
	return s, nil
}

// printHealthy answers a probe that succeeds. It adds the source's warning, if it has one.
func printHealthy(w http.ResponseWriter, c Source) {
	fmt.Fprintln(w, "ok")
	if source, ok := c.(interface{ Warning() string }); ok {
		if text := source.Warning(); text != "" {
			fmt.Fprintln(w, "warning:", text)
		}
	}
}

// unlessServing returns the problem of a server that does not serve, or "".
func unlessServing(serving bool) string {
	if serving {
		return ""
	}
	return "not serving"
}

// Stop ends the server. It waits for running requests until ctx ends.
func (s *Server) Stop(ctx context.Context) error {
	if s.http == nil {
		return nil
	}
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	if ended := <-s.ended; !errors.Is(ended, http.ErrServerClosed) {
		err = errors.Join(err, ended)
	}
	return err
}
