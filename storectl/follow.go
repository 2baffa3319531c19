package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/replica"
)

type followFlags struct {
	replica.Copy
	account   network
	tls       replica.CertificateFiles
	http      string
	cutBack   string
	startOver bool
	every     time.Duration
}

const followHelp = `Keep a live copy of a running master broker, RocketMQ's or rocketstore's, in DIR.
HOST:PORT is the address that clients use. For a group of brokers, name any member, or several
separated by commas: the command follows whichever member leads.

The copy has the whole commit log, byte for byte, and the topics, groups, offsets and delay
progress. Every record is checked. The command reconnects after a break and continues an earlier
copy. Once it has stopped, a broker of either kind can open DIR.

The master counts the copy as a slave, and a SYNC_MASTER answers producers on its reports. So the
copy reports only bytes that are synced to its disk, and a slow disk here can slow those producers.

If the copy differs from the master, or the master has deleted what the copy needs next, the
command keeps the copy's log and exits with status 1. See --cut-back and --start-over.`

func (a *app) followMaster() *cobra.Command {
	var f followFlags
	cmd := &cobra.Command{
		Use:   "follow HOST:PORT DIR",
		Short: "Keep a live copy of a running broker",
		Long:  followHelp,
		Args:  cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Master, f.Dir = args[0], args[1]
			return a.runFollow(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.UntilCaughtUp, "until-caught-up", false, "exit when the copy has everything that the master had at the start")
	flags.StringVar(&f.HAAddr, "ha-addr", "", "HOST:PORT of the master's HA port (default: ask the master)")
	flags.StringVar(&f.cutBack, "cut-back", "", "if the copy differs, export its tail to this new file, cut it off and continue")
	flags.BoolVar(&f.startOver, "start-over", false, "if the copy is too far behind, rename DIR to DIR.old and start a new copy")
	flags.DurationVar(&f.Store.Retention.MaxAge, "max-age", 0, "delete the copy's segments after this time (default: keep all)")
	flags.DurationVar(&f.every, "report-every", 10*time.Second, "interval between progress lines")
	flags.StringVar(&f.http, "http", "", "serve metrics and health on this HOST:PORT (default host 127.0.0.1)")
	flags.StringVar(&f.account.accessKey, "access-key", "", "sign requests with this account")
	flags.StringVar(&f.account.secretKey, "secret-key", "", "the account's secret (default: $ROCKETSTORE_SECRET_KEY)")
	flags.StringVar(&f.tls.TrustFile, "tls-trust", "", "use TLS on the client port and trust this PEM file; the HA port has its own flags")
	protectionFlags(cmd, &f.Protection)
	return cmd
}

func (a *app) runFollow(ctx context.Context, f *followFlags) (err error) {
	if f.every <= 0 || f.Store.Retention.MaxAge < 0 {
		return errors.New("--report-every and --max-age must be positive")
	}
	if f.tls.TrustFile != "" {
		if f.TLS, err = f.tls.ClientConfig(); err != nil {
			return fmt.Errorf("--tls-trust: %w", err)
		}
	}
	f.Store.Retention.Hours = rocketstore.EveryHour()
	f.Credentials = f.account.options().Credentials
	format := "text"
	if a.json {
		format = "json"
	}
	if f.Logger, err = newLogger(a.errOut, "warn", format); err != nil {
		return err
	}
	if err := a.unused(f.Dir, &f.Store); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, os.Interrupt)
	defer stop()
	metrics, err := a.serveMetrics(ctx, f.http, followCollector{f.Status}, func() string { return unlessServing(f.Status().State == replica.Following) })
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, metrics.stop(context.WithoutCancel(ctx))) }()
	if f.http != "" {
		if err := a.announce("master", f.Master, metrics.addr); err != nil {
			return err
		}
	}
	for again := true; again && err == nil; {
		again, err = a.resolveFollowStop(ctx, f, a.copyWithProgress(ctx, f))
	}
	return err
}

// copyWithProgress runs the copy and prints its status at intervals and at the end.
func (a *app) copyWithProgress(ctx context.Context, f *followFlags) error {
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx) }()
	tick := time.NewTicker(f.every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = a.printFollowStatus(f.Status()) // a closed output must not stop a backup
		case err := <-ended:
			if err != nil && (f.UntilCaughtUp || !errors.Is(err, context.Canceled)) {
				return err
			}
			return a.printFollowStatus(f.Status())
		}
	}
}

func (a *app) printFollowStatus(s replica.Status) error {
	if a.json {
		return errors.Join(a.line(map[string]any{
			"state": s.State, "synced": s.Synced, "masterStart": s.MasterStart, "masterEnd": s.MasterEnd,
			"lagBytes": s.MasterEnd - s.Synced, "lagMillis": s.Lag.Milliseconds(), "reconnects": s.Reconnects,
		}), a.out.Flush())
	}
	fmt.Fprintf(a.out, "%s: synced up to offset %d of %d, %d bytes and %v behind\n",
		s.State, s.Synced, s.MasterEnd, s.MasterEnd-s.Synced, s.Lag.Round(time.Second))
	return a.out.Flush()
}
