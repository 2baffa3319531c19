package flags

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// Check runs before each verb. It warns of times that cannot match, confirms those of a change, refuses contradicting repeats of a flag, and turns
// the values of --topic and --group into stored names. args is the whole command line.
func Check(a *cli.App, cmd *cobra.Command, args []string) error {
	warnOfFutureStart(a, cmd)
	warnOfEmptyRange(a, cmd)
	err := checkRepeats(a, cmd, args)
	if err == nil {
		err = eachValue(cmd, args, func(f *pflag.Flag, value string) error { return confirmTime(a, cmd, f, value) })
	}
	return errors.Join(err, parseNames(cmd))
}

// eachValue visits the flags of a command line with their values as they were typed.
func eachValue(cmd *cobra.Command, args []string, visit func(f *pflag.Flag, value string) error) error {
	set := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.AddFlagSet(cmd.Flags())
	return set.ParseAll(args, visit)
}

// checkRepeats looks for flags that hold one value but were given different ones. It refuses a flag that names data. For a
// setting, the last value overrides the others, which wrapper scripts rely on. It also refuses an empty value in a list.
func checkRepeats(a *cli.App, cmd *cobra.Command, args []string) error {
	seen := make(map[string]string)
	return eachValue(cmd, args, func(f *pflag.Flag, value string) error {
		_, several := f.Value.(*Several[string])
		needsValue := several || f.Name == "topic" && cmd.Name() == "trace"
		if needsValue && value == "" {
			return &selection.Error{Flag: f.Name, Err: selection.ErrEmpty}
		}
		switch f.Value.(type) {
		case pflag.SliceValue, Collector, *Peers, *Several[string], *Several[int32], *Several[int64]:
			return nil
		}
		earlier, repeated := seen[f.Name]
		seen[f.Name] = value
		switch {
		case !repeated || earlier == value:
		case namesData(cmd, f.Name):
			return fmt.Errorf("--%s is given twice, as %q and %q: %s takes one value, so run it once for each", f.Name, earlier, value, cmd.Name())
		default: // the values may be secrets
			a.Remark(fmt.Sprintf("--%s is given more than once: only the last value counts", f.Name))
		}
		return nil
	})
}

// namesData reports whether a flag says which data a verb reads, writes or deletes.
func namesData(cmd *cobra.Command, flag string) bool {
	switch flag {
	case "topic", "queue", "key", "tag", "group", "file", "by", "from", "from-queue-offset", "to-queue-offset",
		"since", "until", "time", "older-than", "max-bytes", "to-group", "to-topic", "history", "text":
		return true
	case "to": // a bound in the log, not the directory for a result
		return cmd.Flag(flag).Value.Type() == "int64"
	}
	return flag == "body" && cmd.Name() == "put"
}

// Collector is a flag that keeps the values of all its uses.
type Collector func(value string) error

// Set adds a value.
func (c Collector) Set(value string) error { return c(value) }

// String returns no default.
func (Collector) String() string { return "" }

// Type names the value in the help.
func (Collector) Type() string { return "list" }
