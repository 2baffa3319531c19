package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/report"
)

func (a *app) report() *cobra.Command {
	var r reading
	var to string
	cmd := &cobra.Command{
		Use:   "report DIR -o PAGE.html",
		Short: "Write an HTML report about a store",
		Long: `Write a self-contained HTML page about a store: findings, segments, topics, hours, holes, consumer
lag, index usage and open transactions. The page contains the names of topics, groups and files, but
no message bodies. The exit status is the same as for check.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.readAll(&r, args[0], func(d *inspect.Dir) error {
				data, err := report.Collect(cmd.Context(), d, filepath.ToSlash(args[0]))
				if err != nil {
					return err
				}
				if len(data.Findings) > 0 {
					a.status = max(a.status, statusFindings)
				}
				for _, text := range data.Errors {
					a.trouble(errors.New(text))
				}
				return a.writePage(to, data)
			})
		},
	}
	r.flags(cmd)
	cmd.Flags().StringVarP(&to, "output", "o", "", "file to write, or - for standard output")
	_ = cmd.MarkFlagRequired("output")
	return cmd
}

// writePage writes a page to a file.
func (a *app) writePage(to string, data *report.Data) (err error) {
	if to == "-" {
		return report.Write(a.out, data)
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w := bufio.NewWriter(f)
	return errors.Join(report.Write(w, data), w.Flush())
}

func (a *app) serve() *cobra.Command {
	var r reading
	var addr string
	var bodies decoding
	cmd := &cobra.Command{
		Use:   "serve DIR",
		Short: "Browse a store in a web browser",
		Long: `Serve a message browser on a loopback address until Ctrl-C. Search by key, id, text or an expression
as for --where, and follow a message to its consumers. Other pages show topics, groups with their lag,
pending messages, the store's report, queues and annotated bytes. Every view has its own address.
serve changes nothing and can run beside a broker.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.readAll(&r, args[0], func(d *inspect.Dir) error {
				s, err := report.NewServer(d, filepath.ToSlash(args[0]))
				if err != nil {
					return err
				}
				if err := s.DecodeBodies(report.BodyOptions(bodies.options)); err != nil {
					return err
				}
				return a.serving(cmd.Context(), s.HTTPServer(), addr)
			})
		},
	}
	r.flags(cmd)
	bodies.flags(cmd)
	cmd.Flags().StringVar(&addr, "listen", "127.0.0.1:8810", "loopback address to listen on (port 0: any free port)")
	return cmd
}

// serving serves HTTP until ctx ends.
func (a *app) serving(ctx context.Context, s *http.Server, addr string) error {
	l, err := report.Listen(ctx, addr)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.out, "http://%s/\n", l.Addr())
	if err := a.out.Flush(); err != nil {
		return errors.Join(err, l.Close())
	}
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
