package advice

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// program is how each command begins.
const program = "storectl "

// Commands returns the commands that a text recommends.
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
		from := commandStart(text)
		if from < 0 {
			b.WriteString(text)
			return b.String()
		}
		to := from + commandEnd(text[from:])
		b.WriteString(text[:from])
		b.WriteString(f(text[from:to]))
		text = text[to:]
	}
}

// commandStart returns where the first command of a text begins, -1 without one.
func commandStart(text string) int {
	for from := 0; ; {
		i := strings.Index(text[from:], program)
		if i < 0 {
			return -1
		}
		i += from
		if i == 0 || strings.ContainsRune(" \n(", rune(text[i-1])) {
			return i
		}
		from = i + len(program)
	}
}

// commandEnd returns where a command at the start of a text ends: at the first semicolon, or end of a line, that is not in quotes.
func commandEnd(text string) int {
	quoted, escaped := false, false
	for i, c := range text {
		switch {
		case escaped:
			escaped = false
		case c == '\\' && !quoted:
			escaped = true
		case c == '\'':
			quoted = !quoted
		case !quoted && (c == ';' || c == '\n'):
			return i
		}
	}
	return len(text)
}

// Fill puts the name of a store directory into the commands of a text.
func Fill(text, dir string) string {
	if dir == "" {
		return text
	}
	place := regexp.MustCompile(`\b(DIR|NEW)\b`)
	return Replace(text, func(command string) string {
		return place.ReplaceAllStringFunc(command, func(name string) string {
			if name == "NEW" {
				return Quote(unused(dir))
			}
			return Quote(dir)
		})
	})
}

// unused returns the name of a directory beside dir that is not there yet.
func unused(dir string) string {
	beside := filepath.Clean(dir)
	if base := filepath.Base(beside); base == "." || base == ".." || beside == string(filepath.Separator) {
		if whole, err := filepath.Abs(dir); err == nil {
			beside = whole
		}
	}
	name := beside + ".new"
	for n := 2; ; n++ {
		if _, err := os.Lstat(name); err != nil {
			return name
		}
		name = fmt.Sprintf("%s.new%d", beside, n)
	}
}

// Quote returns a name as one word of a shell.
func Quote(name string) string {
	if strings.HasPrefix(name, "-") {
		name = "./" + name
	}
	if regexp.MustCompile(`^[\pL\pN_./:@%+=,~-]+$`).MatchString(name) && name[0] != '~' {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
