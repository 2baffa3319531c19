package main

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// version describes this build. In a checkout, Go derives the module version from the commit.
func version() string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Version
	}
	return fmt.Sprintf("%s %s %s/%s", cmp.Or(module, "(devel)"), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func versionVerb(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if a.JSON {
				return a.Line(map[string]string{"version": version()})
			}
			_, err := fmt.Fprintln(a.Out, "storectl version", version())
			return err
		},
	}
}

// refuseURL refuses a URL where the usage line of a verb wants a directory. It does not repeat the URL, which may hold a secret.
func refuseURL(cmd *cobra.Command) error {
	const refusal = "%s does not take a URL as %s: give a path; cat, get, export and restore read a backup"
	for i, name := range slices.DeleteFunc(strings.Fields(cmd.Use), func(word string) bool { return word == strings.ToLower(word) }) {
		isPath := slices.Contains([]string{"DIR", "NEW", "FILE"}, strings.Trim(name, "[]12…"))
		if isPath && buckets.IsURL(cmd.Flags().Arg(i)) {
			return fmt.Errorf(refusal, cmd.Name(), name)
		}
	}
	if to := cmd.Flag("to"); to != nil && buckets.IsURL(to.Value.String()) {
		return fmt.Errorf(refusal, cmd.Name(), "--to")
	}
	return nil
}
