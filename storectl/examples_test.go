package main

import (
	"context"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// examplePreparations lists, by verb, the commands that an operator has run before its examples.
var examplePreparations = map[string][]string{
	"diff":          {"snapshot store --to copy", "export store -t Orders > orders.jsonl", "import partial orders.jsonl"},
	"swap":          {"rebuild store --to rebuilt"},
	"import":        {"export store -t Orders > orders.jsonl"},
	"restore":       {"backup store s3://archive/shop"},
	"backup list":   {"backup store s3://archive/shop", "backup store file:///mnt/backup/shop --backup-key-file backup.key"},
	"backup prune":  {"backup store s3://archive/shop"},
	"backup verify": {"backup store s3://archive/shop"},
	"group resume":  {"group pause store -g billing", "group pause -n namesrv:9876 -g billing"},
}

// exampleAdditions lists the flags that keep a verb away from fixed ports, or make it quick.
var exampleAdditions = map[string]string{
	"serve":   "--listen 127.0.0.1:0",
	"broker":  "--port 0",
	"namesrv": "--port 0",
	"dev":     "--port 0 --grpc 0",
	"follow":  "--report-every 10ms",
	"bench":   "--each 1us --segment-size 1MiB",
}

// TestExamplesInHelpWork runs the examples of each verb in their order, in a folder of their own. Each must succeed and have
// a result. Those that ask a group of brokers have the next test.
func TestExamplesInHelpWork(t *testing.T) {
	shop := newShop(t)
	t.Setenv("NAMESRV_ADDR", startNamesrv(t).namesrv) // for an example that names none
	for _, verb := range append(slices.Sorted(maps.Keys(allVerbs())), "") {
		if asksMembers(verb) {
			continue
		}
		t.Run(verb, func(t *testing.T) {
			s := newScene(t, shop, verb)
			for _, command := range examplePreparations[verb] {
				s.runExample(command)
			}
			for _, command := range examplesInHelp(t, verb) {
				s.runExample(command)
			}
		})
	}
}

func asksMembers(verb string) bool {
	return strings.HasPrefix(verb, "members") && verb != "members recover"
}

// runExample runs a command. It interrupts a verb without an end, once that has printed something.
func (s *scene) runExample(command string) {
	args, file, filter := splitCommand(command)
	for i := range args {
		args[i] = s.provide(args[i])
	}
	if more := exampleAdditions[args[0]]; !strings.Contains(command, more) {
		args = append(args, strings.Fields(more)...)
	}
	if args[0] == "backup" && slices.Contains(args, "--follow") {
		args = append(args, "--report-every", "10ms")
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute) // ends a hang
	defer cancel()
	out, errOut := &guarded{}, &guarded{}
	var stdout io.Writer = out
	if runsUntilInterrupted(args) {
		stdout = io.MultiWriter(out, interrupter(cancel))
	}
	status := cli.StatusFine
	if args[0] == "diff" && slices.Contains(args, "--export") { // only stores that differ give a result
		status = cli.StatusFindings
	}
	losesMessages := args[0] == "repair" && !slices.Contains(args, "--undo") || slices.Contains(args, "--on-damage") && args[0] == "recover"
	if losesMessages {
		status = cli.StatusFindings
	}
	require.Equal(s.t, status, run(ctx, args, stdout, errOut), "%s\n%s%s", command, out, errOut)
	result := out.String()
	if at := max(slices.Index(args, "-o"), slices.Index(args, "--save-workload")); at >= 0 {
		text, err := os.ReadFile(args[at+1])
		require.NoError(s.t, err)
		result = string(text)
	}
	require.NotEmpty(s.t, result, "%s\n%s", command, errOut)
	if filter != "" {
		require.NotEmpty(s.t, headOrTail(s.t, filter, result))
	}
	if file != "" {
		require.NoError(s.t, os.WriteFile(file, []byte(result), 0o600))
	}
}

func runsUntilInterrupted(args []string) bool {
	has := func(flag string) bool { return slices.Contains(args, flag) }
	switch args[0] {
	case "serve", "broker", "namesrv", "dev", "follow", "consume":
		return !slices.ContainsFunc([]string{"--print", "--until-caught-up", "--count"}, has)
	}
	return has("-f") || has("--follow")
}

// interrupter is a writer that acts as Ctrl-C.
type interrupter context.CancelFunc

func (cancel interrupter) Write(b []byte) (int, error) {
	cancel()
	return len(b), nil
}

// TestExamplesOfMembersWork runs the examples with a secret against one group, and the others against another.
func TestExamplesOfMembersWork(t *testing.T) {
	t.Parallel()
	verbs := []string{"members", "members status", "members transfer", "members remove", "members add"}
	for verb := range allVerbs() {
		require.Equal(t, asksMembers(verb), slices.Contains(verbs, verb), verb)
	}
	secret := tempFile(t, exampleKey)
	for name, protection := range map[string][]string{"open": nil, "with a secret": {"--ha-secret-file", secret}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group := newTestMembers(t, 3)
			for _, m := range group {
				m.start(t, peersOf(group...), slices.Concat(protection, strings.Fields(exampleSizes))...)
			}
			untilSuccess := func(args []string) {
				retryUntil(t, func() (bool, string) {
					status, out, errOut := call(t, args...)
					return status == cli.StatusFine && out != "", strings.Join(args, " ") + "\n" + out + errOut
				})
			}
			untilSuccess(append([]string{"members", "status", "--peers", peersOf(group...)}, protection...))
			local := strings.NewReplacer("mq1:10911", group[0].addr, "mq2:10911", group[1].addr, "mq3:10911", group[2].addr, "ha.secret", secret)
			for _, verb := range verbs {
				for _, command := range examplesInHelp(t, verb) {
					if strings.Contains(command, "ha.secret") != (protection != nil) {
						continue
					}
					args, _, _ := splitCommand(command)
					for i := range args {
						args[i] = local.Replace(args[i])
						require.NotContains(t, args[i], ":10911", "the test has no such member")
					}
					untilSuccess(args)
				}
			}
		})
	}
}
