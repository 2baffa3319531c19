package take

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/replica"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/metrics"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

type followFlags struct {
	replica.Copy
	account   flags.Network
	trustFile string
	http      string
	cutBack   string
	startOver bool
	every     time.Duration
}

const followHelp = `Keep a live copy of a running master broker, RocketMQ's or rocketstore's, in DIR.
HOST:PORT is the address that clients use. For a group of brokers, name any member, or several
separated by commas: the command follows whichever member leads. A rocketstore broker needs
haEnable=true.

The copy has the whole commit log, byte for byte, and the topics, groups, offsets and delay
progress. Every record is checked. The command reconnects after a break and continues an earlier
copy. Once it has stopped, a broker of either kind can open DIR.

The master counts the copy as a slave, and a SYNC_MASTER answers producers on its reports. So the
copy reports only bytes that are synced to its disk, and a slow disk here can slow those producers.

If the copy differs from the master, or the master has deleted what the copy needs next, the
command keeps the copy's log and exits with status 1. See --cut-back and --start-over.`

func followVerb(a *cli.App) *cobra.Command {
	var f followFlags
	cmd := &cobra.Command{
		Use:   "follow HOST:PORT DIR",
		Short: "Keep a live copy of a running broker",
		Long:  followHelp,
		Args:  cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Master, f.Dir = args[0], args[1]
			return runFollow(cmd.Context(), a, &f)
		},
	}
	set := cmd.Flags()
	set.BoolVar(&f.UntilCaughtUp, "until-caught-up", false, "exit when the copy has everything that the master had at the start")
	set.StringVar(&f.HAAddr, "ha-addr", "", "HOST:PORT of the master's HA port (default: ask the master)")
	set.StringVar(&f.cutBack, "cut-back", "", "if the copy differs, export its tail to this new file, cut it off and continue")
	set.BoolVar(&f.startOver, "start-over", false, "if the copy is too far behind, rename DIR to DIR.old and start a new copy")
	set.DurationVar(&f.Store.Retention.MaxAge, "max-age", 0, "delete the copy's segments after this time (default: keep all)")
	set.DurationVar(&f.every, "report-every", 10*time.Second, "interval between progress lines")
	set.StringVar(&f.http, "http", "", "serve metrics and health on this HOST:PORT (default host 127.0.0.1)")
	set.StringVar(&f.account.AccessKey, "access-key", "", "sign requests with this account")
	set.StringVar(&f.account.SecretKey, "secret-key", "", "the account's secret (default: $ROCKETSTORE_SECRET_KEY)")
	set.StringVar(&f.trustFile, "tls-trust", "", "use TLS on the client port and trust this PEM file; the HA port has its own flags")
	flags.AddProtection(cmd, &f.Protection)
	return cmd
}

func runFollow(ctx context.Context, a *cli.App, f *followFlags) (err error) {
	if f.every <= 0 || f.Store.Retention.MaxAge < 0 {
		return errors.New("--report-every and --max-age must be positive")
	}
	if f.trustFile != "" {
		if f.TLS, err = protect.Trusting(f.trustFile); err != nil {
			return fmt.Errorf("--tls-trust: %w", err)
		}
	}
	f.Credentials = f.account.ClientOptions().Credentials
	if f.Logger, err = cli.NewLogger(a.Err, "warn", a.LogFormat()); err != nil {
		return err
	}
	if err := stores.CheckUnused(a, f.Dir, &f.Store); err != nil {
		return err
	}
	ctx, stop := cli.UntilSignal(ctx)
	defer stop()
	probes, err := metrics.Serve(ctx, f.http, metrics.Follower{Status: f.Status}, a.DroppedLines)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, probes.Stop(context.WithoutCancel(ctx))) }()
	if f.http != "" {
		if err := cli.Announce(a, map[string]string{"master": f.Master, "http": probes.Addr}); err != nil {
			return err
		}
	}
	for again := true; again && err == nil; {
		again, err = resolveFollowStop(ctx, a, f, copyWithProgress(ctx, a, f))
	}
	return err
}

// copyWithProgress runs the copy and prints its status at intervals and at the end.
func copyWithProgress(ctx context.Context, a *cli.App, f *followFlags) error {
	err := reportWhile(func() error { return f.Run(ctx) }, f.every, func() {
		_ = printFollowStatus(a, f.Status()) // a closed output must not stop a backup
	})
	normalStop := !f.UntilCaughtUp && errors.Is(err, context.Canceled)
	if err != nil && !normalStop {
		return err
	}
	return printFollowStatus(a, f.Status())
}

// reportWhile calls report at intervals until work has returned.
func reportWhile(work func() error, every time.Duration, report func()) error {
	ended := make(chan error, 1)
	go func() { ended <- work() }()
	tick := time.Tick(every)
	for {
		select {
		case <-tick:
			report()
		case err := <-ended:
			return err
		}
	}
}

func printFollowStatus(a *cli.App, s replica.Status) error {
	if a.JSON {
		return errors.Join(a.Line(map[string]any{
			"state": s.State, "synced": s.Synced, "masterStart": s.MasterStart, "masterEnd": s.MasterEnd,
			"lagBytes": s.MasterEnd - s.Synced, "lagMillis": s.Lag.Milliseconds(), "reconnects": s.Reconnects,
		}), a.Out.Flush())
	}
	fmt.Fprintf(a.Out, "%s: synced up to offset %d of %d, %d bytes and %v behind\n",
		s.State, s.Synced, s.MasterEnd, s.MasterEnd-s.Synced, s.Lag.Round(time.Second))
	return a.Out.Flush()
}
