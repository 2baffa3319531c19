package flags

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// changingVerbs are those in which a time decides what is changed.
var changingVerbs = []string{"group reset", "expire", "erase", "resend", "restore", "backup prune"}

// confirmTime prints how a verb that changes something has understood the value of a flag, if that is a time. It refuses a number
// far in the future.
func confirmTime(a *cli.App, cmd *cobra.Command, f *pflag.Flag, value string) error {
	if !slices.Contains(changingVerbs, strings.TrimPrefix(cmd.CommandPath(), "storectl ")) {
		return nil
	}
	now := time.Now()
	t, ok := timeOf(cmd, f, value, now)
	if !ok {
		return nil
	}
	if err := where.CheckForChange(value, t, now); err != nil {
		return fmt.Errorf("--%s %s: %w", f.Name, value, err)
	}
	text := t.Format("2006-01-02T15:04:05.000Z07:00")
	if inUTC := cli.Clock(t.UnixMilli()); inUTC != text {
		text += " (" + inUTC + ")"
	}
	a.Remark(fmt.Sprintf("--%s is %s", f.Name, text))
	return nil
}

// timeOf returns the moment that the value of a flag names, if it names one.
func timeOf(cmd *cobra.Command, f *pflag.Flag, value string, now time.Time) (_ time.Time, ok bool) {
	parse := where.ParseTime
	switch f.Value.(type) {
	case *Time, *Age: // a duration is no time
	case endTime:
		parse = where.ParseUntil
	default:
		if isTarget := cmd.Name() == "reset" && f.Name == "to"; !isTarget {
			return time.Time{}, false
		}
	}
	t, err := parse(value, now)
	return t, err == nil
}
