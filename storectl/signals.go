package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/outlet"
	"github.com/rocketstore/rocketstore/internal/where"
)

// handleSignals returns a context that ends with SIGINT, SIGTERM or SIGHUP. SIGQUIT prints all stacks and stops nothing,
// as in Java. Go itself ignores SIGUSR1 and SIGUSR2.
func handleSignals() (context.Context, context.CancelFunc) {
	quit := make(chan os.Signal, 1)
	signal.Notify(quit, syscall.SIGQUIT)
	go func() {
		for range quit {
			_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // there is nowhere left to report an error
		}
	}()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process

	if signal.Ignored(syscall.SIGHUP) { // under nohup
		return ctx, stop
	}
	// A second SIGHUP does not kill, because a closed terminal often causes two.
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// guardOutput protects a verb from a reader of its output that stalls or goes away. Call release after the last write.
func (a *app) guardOutput(cmd *cobra.Command, stdout io.Writer) (release func()) {
	switch strings.TrimPrefix(cmd.CommandPath(), "storectl ") {
	case "broker", "namesrv", "dev", "follow", "serve":
		if flagText(cmd, "print") != "true" {
			surviveClosedPipes()
			return a.queueOutput(cmd, stdout)
		}
	case "put", "import", "recover", "repair", "swap", "expire", "rebuild", "snapshot", "convert", "tx export",
		"members recover", "demo", "bench", "consume":
		surviveClosedPipes()
	default: // nothing needs closing, so SIGPIPE may end the verb quietly, as in a pipe to head
	}
	return a.interruptOutput(cmd.Context(), stdout)
}

// surviveClosedPipes turns SIGPIPE into an error of the write.
func surviveClosedPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// flagText returns the value of a flag, or "" if the verb lacks it.
func flagText(cmd *cobra.Command, name string) string {
	if f := cmd.Flags().Lookup(name); f != nil {
		return f.Value.String()
	}
	return ""
}

// queueOutput makes both streams drop lines instead of waiting.
func (a *app) queueOutput(cmd *cobra.Command, stdout io.Writer) (release func()) {
	errOut := &outlet.Queue{To: a.errOut}
	out := &outlet.Queue{To: stdout, After: errOut}
	format := "text"
	if a.json {
		format = "json"
	}
	log, err := newLogger(errOut, "warn", cmp.Or(flagText(cmd, "log-format"), format))
	if err != nil {
		return func() {} // the verb refuses the flag
	}
	report := func(n int64) { log.Warn("lines were dropped, because the output was not read", "lines", n) }
	out.Resumed, errOut.Resumed = report, report
	a.out.Reset(out)
	a.errOut, a.outlets = errOut, []*outlet.Queue{out, errOut}
	if err := where.CheckTimeZone(); err != nil {
		log.Warn("log times and the hours of deleteWhen are in UTC", "err", err)
	}
	return func() {
		out.Drain()
		errOut.Drain()
	}
}

// droppedLines returns how many lines queueOutput has lost.
func (a *app) droppedLines() (n float64) {
	for _, q := range a.outlets {
		n += float64(q.Dropped())
	}
	return n
}

// interruptOutput lets a signal end a write that waits for its reader.
func (a *app) interruptOutput(ctx context.Context, stdout io.Writer) (release func()) {
	out, errOut := outlet.Interruptible(stdout, ctx.Done()), outlet.Interruptible(a.errOut, ctx.Done())
	a.out.Reset(out)
	a.errOut = errOut
	return func() { _, _ = out.Close(), errOut.Close() } // they cannot fail
}

// unlessStopped returns nil for the error of a server's start that a signal has ended.
func unlessStopped(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return nil
	}
	return err
}
