package look

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/forensics"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/report"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func serveVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var addr string
	var bodies flags.Decoding
	cmd := &cobra.Command{
		Use:   "serve DIR",
		Short: "Browse a store in a web browser",
		Long: `Serve a message browser on a loopback address until Ctrl-C. Search by key, id, text or an expression
as for --where, and follow a message to its consumers. Other pages show topics, groups with their lag,
pending messages, the store's report, queues and annotated bytes.

The first page says whether the store is sound, who is behind and what is stuck. Results can show JSON
fields as columns, follow the log, and be downloaded. Every view has its own address and command.
serve changes nothing and can run beside a broker.

Open the address that serve prints. It has a random token, which is new for each run, so that other
accounts of the machine cannot read the store.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadAll(a, &r, args[0], func(d *read.Dir) error {
				s, err := report.NewServer((*inspect.Dir)(forensics.NewHandle(d)), filepath.ToSlash(args[0]))
				if err != nil {
					return err
				}
				if err := s.DecodeBodies(report.BodyOptions(bodies.Options)); err != nil {
					return err
				}
				return serveHTTP(cmd.Context(), a, s, addr)
			})
		},
	}
	r.AddTo(cmd)
	bodies.AddTo(cmd)
	cmd.Flags().StringVar(&addr, "listen", "127.0.0.1:8810", "loopback address to listen on (port 0: any free port)")
	return cmd
}

// serveHTTP serves HTTP until ctx ends.
func serveHTTP(ctx context.Context, a *cli.App, pages *report.Server, addr string) error {
	l, err := report.Listen(ctx, addr)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "http://%s%s\n", l.Addr(), pages.Path())
	if err := a.Out.Flush(); err != nil {
		return errors.Join(err, l.Close())
	}
	s := pages.HTTPServer()
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
