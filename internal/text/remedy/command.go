package remedy

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Command is a call of storectl: the verb and its arguments, as words of a shell. The word DIR stands for the store, and NEW for a
// directory that does not exist yet.
type Command []string

// Run returns the command that runs a verb on the store.
func Run(verb string, args ...string) Command { return append(Command{verb, "DIR"}, args...) }

// TextFor returns the command in double quotes.
func (c Command) TextFor(s Store) string {
	words := make([]string, len(c))
	for i, word := range c {
		words[i] = s.path(word)
	}
	return `"` + program + strings.Join(words, " ") + c.flagsFor(s) + `"`
}

// flagsFor returns the flags that the store needs and c lacks, each after a space.
func (c Command) flagsFor(s Store) string {
	if !slices.Contains(c, "DIR") {
		return ""
	}
	var flags strings.Builder
	if len(s.LogDirs) > 0 && !slices.Contains(c, "--commitlog") {
		flags.WriteString(" --commitlog " + QuoteList(s.LogDirs...))
	}
	recovers := c[0] == "recover" || slices.Contains(c, "--accept-loss")
	for _, option := range slices.Sorted(maps.Keys(s.Sizes)) {
		if flag := "--" + Option(option).Flag(); recovers && !slices.Contains(c, flag) {
			flags.WriteString(" " + flag + " " + strconv.FormatInt(s.Sizes[option], 10))
		}
	}
	return flags.String()
}

// Option is the Go name of an option.
type Option string

// LogDirs is the option that names the directories of the commit log.
const LogDirs Option = "LogDirs"

// TextFor returns the name that the reader knows.
func (o Option) TextFor(s Store) string {
	if s.NameOption == nil {
		return string(o)
	}
	return s.NameOption(string(o))
}

// Flag returns the name of the option's flag.
func (o Option) Flag() string {
	if o == LogDirs {
		return "commitlog"
	}
	var b strings.Builder
	for i, c := range o {
		if i > 0 && 'A' <= c && c <= 'Z' {
			b.WriteByte('-')
		}
		b.WriteRune(c)
	}
	return strings.ToLower(b.String())
}

// ForGo is advice that only a user of the library can follow. The user of a program does not get it.
type ForGo string

// TextFor implements [Phrase].
func (g ForGo) TextFor(s Store) string {
	if s.NameOption != nil {
		return ""
	}
	return string(g)
}

// AddLog advises to repeat a command with these folders of the store as its log.
type AddLog []string

// TextFor implements [Phrase].
func (a AddLog) TextFor(s Store) string {
	if s.Archive {
		return "unpack the archive, and name that folder with --commitlog"
	}
	return "add --commitlog " + a.list(s)
}

func (a AddLog) list(s Store) string {
	paths := make([]string, len(a))
	for i, folder := range a {
		paths[i] = filepath.Clean(cmp.Or(s.Dir, "DIR")) + "/" + folder
	}
	return QuoteList(paths...)
}

// Reopen advises to open a refused store with other options. The user of a program does that with recover.
type Reopen struct {
	OnDamage   string
	StartAnew  bool
	LogFolders []string // inside the store
	Size       Option   // the size to set to Bytes
	Bytes      int64
}

// TextFor implements [Phrase].
func (r Reopen) TextFor(s Store) string {
	if s.Reading && r.LogFolders != nil {
		return AddLog(r.LogFolders).TextFor(s)
	}
	var options, flags []string
	add := func(set bool, o Option, value ...string) {
		if set {
			options = append(options, strings.Join(append([]string{string(o)}, value...), " "))
			flags = append(append(flags, "--"+o.Flag()), value...)
		}
	}
	add(r.OnDamage != "", "OnDamage", r.OnDamage)
	add(r.StartAnew, "StartAnew")
	add(r.LogFolders != nil, LogDirs, AddLog(r.LogFolders).list(s))
	add(r.Size != "", r.Size, strconv.FormatInt(r.Bytes, 10))
	if s.Dir == "" && s.NameOption == nil {
		return "open with " + strings.Join(options, " and ")
	}
	return "run " + Run("recover", flags...).TextFor(s)
}
