package main

import (
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"
)

// loadServerOptions collects a server's options. If show is set, it prints the settings.
func loadServerOptions[O interface{ Properties() (string, error) }](a *app, cmd *cobra.Command, log *slog.Logger, show bool,
	options func(*cobra.Command, *slog.Logger) (O, error),
) (O, error) {
	o, err := options(cmd, log)
	if err != nil || !show {
		return o, err
	}
	text, err := o.Properties()
	fmt.Fprint(a.out, text)
	return o, err
}
