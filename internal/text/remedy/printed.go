package remedy

import (
	"regexp"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/shell"
)

// This file reads commands back from advice that exists only as a string, such as that in the journal of a repair.
//
// Such a text writes a command as the help does, with DIR for the store directory and NEW for a directory that is not there yet.
// A command stands in double quotes, or else ends at a semicolon or with the line:
//
//	stop the broker, run "storectl rebuild DIR --to NEW", then "storectl swap DIR --from NEW"

// program is how each command begins.
const program = "storectl "

// Commands returns the commands that a text recommends, without the quotes around them.
func Commands(text string) []string {
	var all []string
	Replace(text, func(command string) string {
		all = append(all, command)
		return command
	})
	return all
}

// Replace returns the text with each command replaced by what f returns for it.
func Replace(text string, f func(command string) string) string {
	var b strings.Builder
	for {
		from := strings.Index(text, program)
		if from < 0 {
			return b.String() + text
		}
		b.WriteString(text[:from])
		before := byte(' ')
		if b.Len() > 0 {
			before = b.String()[b.Len()-1]
		}
		text = text[from:]
		ends := ";\n"
		switch before {
		case '"', '`':
			ends = string(before)
		case ' ', '\n', '(':
		default: // the end of another word
			b.WriteString(program)
			text = text[len(program):]
			continue
		}
		_, to := shell.Current().Read(text, ends)
		b.WriteString(f(text[:to]))
		text = text[to:]
	}
}

// Fill completes the commands of a text as [Command.TextFor] does.
func (s Store) Fill(text string) string {
	return Replace(text, func(command string) string {
		words := Command(strings.Fields(command)[1:])
		return regexp.MustCompile(`\b(DIR|NEW)\b`).ReplaceAllStringFunc(command, s.path) + words.flagsFor(s)
	})
}
