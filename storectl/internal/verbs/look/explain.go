package look

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func explainVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	cmd := &cobra.Command{
		Use:   "explain DIR FILE OFFSET",
		Short: "Decode the record and field at an offset of a file",
		Long: `Decode the record, unit, slot or entry at an offset of a file, and show each field in hex and as a
value. The line that holds the offset is marked with ">". FILE is a path inside DIR, as findings
print it. OFFSET is decimal, or hexadecimal with 0x.

explain reads the commit log, queues, batch queues, extensions, the index, 3.1 transaction files,
timer files, the checkpoint, config files, and all files of compacted topics and tiered storage.
With --tiered, FILE may also lie in that folder.`,
		Args: cobra.ExactArgs(3),
		RunE: func(_ *cobra.Command, args []string) error {
			offset, err := strconv.ParseInt(args[2], 0, 64)
			if err != nil {
				return fmt.Errorf("OFFSET %s is not a number", args[2])
			}
			return stores.ReadDerived(a, &r, args[0], func(d *read.Dir) error {
				x, err := explain.Byte(d, filepath.ToSlash(args[1]), offset)
				if err != nil {
					return err
				}
				if a.JSON {
					return a.Line(x)
				}
				printExplanation(a, x)
				return nil
			})
		},
	}
	r.AddTo(cmd)
	return cmd
}

const bytesPerLine = 16

// printExplanation prints an explanation as text.
func printExplanation(a *cli.App, x *explain.Explanation) {
	fmt.Fprintf(a.Out, "%s, offset %d: %s, bytes %d to %d\n", cli.Printable(x.File), x.Offset, cli.Printable(x.What), x.Start, x.Start+x.Size-1)
	for _, note := range x.Notes {
		fmt.Fprintln(a.Out, "  "+cli.Printable(note))
	}
	for i, f := range x.Fields {
		printField(a, x, i)
		if i == x.Field && len(x.Around) > 0 {
			fmt.Fprintf(a.Out, "  %10s  …\n", "")
			hexLines(a, x, x.AroundOffset, x.Around, "", "")
			if n := f.Offset + f.Size - x.AroundOffset - int64(len(x.Around)); n > 0 {
				fmt.Fprintf(a.Out, "  %10s  and %d bytes more\n", "", n)
			}
		} else if n := f.Size - int64(len(f.Bytes)); n > 0 {
			fmt.Fprintf(a.Out, "  %10s  and %d bytes more\n", "", n)
		}
	}
}

// printField prints the first bytes of a field, with its name and value.
func printField(a *cli.App, x *explain.Explanation, i int) {
	f := x.Fields[i]
	if len(f.Bytes) == 0 {
		fmt.Fprintf(a.Out, "  %10d  %-*s  %-30s %s\n", f.Offset, 3*bytesPerLine-1, "", cli.Printable(f.Name), cli.Printable(f.Value))
	}
	hexLines(a, x, f.Offset, f.Bytes, f.Name, f.Value)
}

// hexLines prints the bytes at an offset of the file and marks the line with the requested byte.
func hexLines(a *cli.App, x *explain.Explanation, offset int64, b []byte, name, value string) {
	for at := 0; at < len(b); at += bytesPerLine {
		line := b[at:min(at+bytesPerLine, len(b))]
		here := offset + int64(at)
		mark := " "
		if x.Offset >= here && x.Offset < here+int64(len(line)) {
			mark = ">"
		}
		text := value
		if text == "" || at > 0 && name != "" {
			text = ascii(line)
		}
		if at > 0 && value != "" {
			text = ""
		}
		fmt.Fprintf(a.Out, "%s %10d  % -*x  %-30s %s\n", mark, here, 3*bytesPerLine-1, line, cli.Printable(name), cli.Printable(text))
		name = ""
	}
}

// ascii returns b with a dot for each character that is not printable ASCII.
func ascii(b []byte) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '.'
		}
		return r
	}, string(b))
}
