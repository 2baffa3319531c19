package main

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/properties"
)

// loadServerOptions collects a server's options and warns about unknown properties. If show is set, it prints the
// settings.
func loadServerOptions[O interface{ Properties() (string, error) }](a *app, cmd *cobra.Command, log *slog.Logger, show bool,
	options func(*cobra.Command) (O, []string, error),
) (O, error) {
	o, unknown, err := options(cmd)
	if err != nil {
		return o, err
	}
	for _, name := range unknown {
		log.Warn("unknown property ignored", "name", name)
	}
	if show {
		text, err := o.Properties()
		fmt.Fprint(a.out, text)
		return o, err
	}
	return o, nil
}

// readSettings passes each file's text to set, and then each NAME=VALUE pair. It returns the unknown names.
func readSettings(set func(text string) ([]string, error), files, pairs []string) (unknown []string, err error) {
	for _, file := range files {
		if file == "" {
			continue
		}
		text, err := properties.ReadFile(file)
		if err != nil {
			return nil, err
		}
		more, err := set(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		unknown = append(unknown, more...)
	}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fmt.Errorf("--set %q: NAME=VALUE is expected", pair)
		}
		more, err := set(name + "=" + strings.ReplaceAll(value, `\`, `\\`))
		if err != nil {
			return nil, fmt.Errorf("--set: %w", err)
		}
		unknown = append(unknown, more...)
	}
	return unknown, nil
}
