package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/text/shell"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// storePath is a path on the command line that stands for a store.
type storePath struct {
	path     string
	need     input.Need
	readOnly bool // with input.Open: the verb changes nothing, so it can work on an unpacked archive
	ownLog   bool // --commitlog does not refer to it
}

// storePaths returns the stores of a verb whose flags are parsed. A verb that is not named here only reads its DIR.
// The broker asks package input itself, because its directory may come from a file.
func storePaths(cmd *cobra.Command) []storePath {
	first, second, dry := cmd.Flags().Arg(0), cmd.Flags().Arg(1), flagText(cmd, "dry-run") == "true"
	switch verbName(cmd) {
	case "plan", "group list", "group status":
		return []storePath{{path: first, need: input.Open, readOnly: true}}
	case "recover", "expire", "group reset", "group redrive", "group delete", "group pause", "group resume", "group rate":
		return []storePath{{path: first, need: input.Open, readOnly: dry}}
	case "tx export":
		return []storePath{{path: second, need: input.Serve, ownLog: true}, {path: first, need: input.Open, readOnly: true}}
	case "repair", "swap", "erase", "backup", "members recover":
		return []storePath{{path: first, need: input.Change}}
	case "resend":
		if flagText(cmd, "in-place") == "true" && !dry {
			return []storePath{{path: first, need: input.Open}}
		}
	case "pending commit", "pending rollback", "pending retry", "pending cancel":
		if !dry && !cmd.Flags().Changed("namesrv") {
			return []storePath{{path: first, need: input.Open}}
		}
	case "put":
		return []storePath{{path: first, need: input.Put}}
	case "follow":
		return []storePath{{path: second, need: input.Serve}}
	case "restore":
		return []storePath{{path: second, need: input.Create}}
	case "import":
		if cmd.Flags().Changed("namesrv") { // the argument is the export
			return nil
		}
		return []storePath{{path: first, need: input.Create}}
	case "bench":
		var paths []storePath
		for _, dir := range cmd.Flags().Args() {
			paths = append(paths, storePath{path: dir, need: input.Scratch, ownLog: true})
		}
		return append(paths, storePath{path: flagText(cmd, "like")})
	case "diff":
		return []storePath{{path: first}, {path: second, ownLog: true}}
	case "backup verify":
		return []storePath{{path: flagText(cmd, "store")}}
	}
	if !strings.Contains(cmd.Use, "DIR") {
		return nil
	}
	return []storePath{{path: first}}
}

func verbName(cmd *cobra.Command) string { return strings.TrimPrefix(cmd.CommandPath(), "storectl ") }

// recogniseInput makes a verb and its subcommands recognise their stores before they run. line is the whole command line.
func recogniseInput(a *cli.App, verb *cobra.Command, line []string) {
	for _, sub := range verb.Commands() {
		recogniseInput(a, sub, line)
	}
	mayUnpack := func(p storePath) bool {
		return p.readOnly || p.need == input.Open && verb.Flags().Lookup("dry-run") != nil
	}
	if slices.ContainsFunc(storePaths(verb), mayUnpack) || verb.Name() == "bench" { // bench has --like
		stores.AddUnpackLimit(verb)
	}
	runVerb := verb.RunE
	if runVerb == nil {
		return
	}
	verb.RunE = func(cmd *cobra.Command, args []string) error {
		for _, p := range storePaths(cmd) {
			switch {
			case p.path == "", buckets.IsURL(p.path):
			case p.readOnly && input.IsArchive(p.path):
				surviveClosedPipes() // or the directory would stay
				return stores.WithUnpacked(a, p.path, func(dir string) error {
					if err := input.Admit(a, dir, p.need, logDirsOf(cmd)); err != nil {
						return fmt.Errorf("%s: %w", p.path, err)
					}
					return runVerb(cmd, append([]string{dir}, args[1:]...))
				})
			default:
				if err := admit(a, p, line); err != nil {
					return err
				}
			}
		}
		return runVerb(cmd, args)
	}
}

func logDirsOf(cmd *cobra.Command) []string {
	dirs, _ := cmd.Flags().GetStringSlice("commitlog") // not every verb has the flag
	return dirs
}

// admit refuses a path that the verb cannot use, with the command to run instead.
func admit(a *cli.App, p storePath, line []string) error {
	var logs []string
	if !p.ownLog {
		if err := followMovedLog(a, p); err != nil {
			return err
		}
		logs = logDirsOf(a.Verb)
	}
	err := input.Admit(a, p.path, p.need, logs)
	near, isNear := errors.AsType[*input.NearStoreError](err)
	if at := slices.Index(line, p.path); isNear && len(near.Stores) == 1 && at >= 0 && !slices.Contains(line[at+1:], p.path) {
		return fmt.Errorf("%w%s", err, commandAfter("\nrun: ", slices.Replace(slices.Clone(line), at, at+1, near.Stores[0])))
	}
	return err
}

// followMovedLog sets --commitlog to the log that has moved with a store, for a verb that only reads.
func followMovedLog(a *cli.App, p storePath) error {
	flag := a.Verb.Flags().Lookup("commitlog")
	onlyReads := p.need == input.Read || p.readOnly
	if flag == nil || flag.Changed || !onlyReads {
		return nil
	}
	return flag.Value.(pflag.SliceValue).Replace(input.UseMovedLog(a, p.path))
}

// commandAfter returns a command line for a shell, after a prefix. It returns "" if the line may hold a secret.
func commandAfter(prefix string, line []string) string {
	words := []string{"storectl"}
	for _, word := range line {
		isSecretFlag := strings.HasPrefix(word, "--") && strings.Contains(word, "secret-key")
		if isSecretFlag || strings.Contains(word, "://") {
			return ""
		}
		words = append(words, shell.Quote(word))
	}
	return prefix + strings.Join(words, " ")
}
