package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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

// suggestVerb puts cobra's list of similar verbs on one line. Without such a list, it points to the help.
func suggestVerb(err error) error {
	text, similar, ok := strings.Cut(err.Error(), "Did you mean this?")
	text = strings.TrimSuffix(strings.TrimSpace(text), ` for "storectl"`)
	if !ok {
		return fmt.Errorf(`%s; "storectl help" lists the verbs and flags`, text)
	}
	return fmt.Errorf(`%s; did you mean "%s"?`, text, strings.Join(strings.Fields(similar), `" or "`))
}

// explainNumber says why a flag that takes an integer has refused its value.
func explainNumber(_ *cobra.Command, err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok || !strings.HasSuffix(err.Error(), " integer") {
		return err
	}
	advice := "use a plain number without a unit; sizes are in bytes, so 1 GiB is 1073741824"
	if _, whole := new(big.Int).SetString(invalid.GetValue(), 0); whole {
		advice = "the number is out of range"
	}
	return errors.New(strings.Replace(err.Error(), invalid.Unwrap().Error(), advice, 1))
}

// explainArguments makes a verb and its subcommands name the arguments that are missing.
func explainArguments(verb *cobra.Command) {
	for _, sub := range verb.Commands() {
		explainArguments(sub)
	}
	validate := verb.Args
	if validate == nil {
		return
	}
	verb.Args = func(cmd *cobra.Command, args []string) error {
		err := validate(cmd, args)
		if err == nil {
			return nil
		}
		if names := requiredArguments(cmd); len(args) < len(names) {
			err = errors.New("missing " + strings.Join(names[len(args):], " "))
		} else {
			for n, arg := range slices.Backward(args) {
				if validate(cmd, args[:n]) == nil {
					err = fmt.Errorf("unexpected argument %q (put quotes around values with spaces)", arg)
					break
				}
			}
		}
		return fmt.Errorf("%w\nusage: %s", err, cmd.UseLine())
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

// requiredArguments returns the upper-case words at the start of a verb's usage line.
func requiredArguments(cmd *cobra.Command) (names []string) {
	for _, word := range strings.Fields(cmd.Use)[1:] {
		if 'A' <= word[0] && word[0] <= 'Z' {
			names = append(names, strings.TrimSuffix(word, "…"))
			continue
		}
		flag := cmd.Flags().Lookup(strings.TrimPrefix(word, "--"))
		optional, isSwitch := word[0] == '[' && strings.HasSuffix(word, "]"), flag != nil && flag.NoOptDefVal != ""
		if !optional && !isSwitch {
			break
		}
	}
	return names
}
