package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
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
func guardOutput(a *cli.App, cmd *cobra.Command, stdout io.Writer) (release func()) {
	switch strings.TrimPrefix(cmd.CommandPath(), "storectl ") {
	case "broker", "namesrv", "dev", "follow", "serve", "backup":
		if flagText(cmd, "print") != "true" {
			surviveClosedPipes()
			return cli.QueueOutput(a, stdout, flagText(cmd, "log-format"))
		}
	case "put", "import", "recover", "repair", "swap", "expire", "rebuild", "snapshot", "convert", "tx export",
		"members recover", "demo", "bench", "consume", "restore", "backup prune":
		surviveClosedPipes()
	default: // nothing needs closing, so SIGPIPE may end the verb quietly, as in a pipe to head
	}
	return cli.InterruptOutput(cmd.Context(), a, stdout)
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
