package browser

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/text/shell"
)

// Command is a call of storectl that gives the result of a view.
type Command struct {
	Line string // empty if a page cannot show it exactly
	Note string // how its output differs from the view
}

// Command returns the call of a verb on this store, quoted for the shell. An argument may be a []string.
func (s *Server) Command(verb string, args ...any) Command {
	store := s.dir.Store
	words := []string{"storectl", verb, remedy.Quote(cmp.Or(store.Dir, s.name))}
	if len(store.LogDirs) > 0 {
		words = append(words, "--commitlog", remedy.QuoteList(store.LogDirs...))
	}
	if s.dir.TieredDir != "" {
		words = append(words, "--tiered", remedy.Quote(s.dir.TieredDir))
	}
	for _, arg := range args {
		for _, word := range wordsOf(arg) {
			words = append(words, shell.Quote(word))
		}
	}
	line := strings.Join(words, " ")
	if !utf8.ValidString(line) || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		// The page would escape them, and so change the command.
		return Command{Note: "No command is shown, because a value has invisible characters."}
	}
	return Command{Line: line}
}

// operands are the last arguments of a command. They never count as flags, whatever the store has put into them.
type operands []string

func wordsOf(arg any) []string {
	switch list := arg.(type) {
	case []string:
		return list
	case operands:
		if slices.ContainsFunc(list, func(word string) bool { return strings.HasPrefix(word, "-") }) {
			return append([]string{"--"}, list...)
		}
		return list
	}
	return []string{fmt.Sprint(arg)}
}

func (c Command) noting(note string) Command {
	c.Note = cmp.Or(c.Note, note)
	return c
}

// options returns the flags whose values are not empty, each followed by its value.
func options(flagsAndValues ...string) (args []string) {
	for pair := range slices.Chunk(flagsAndValues, 2) {
		if pair[1] != "" {
			args = append(args, pair...)
		}
	}
	return args
}

// bodyFlags returns the flags that print bodies as the pages do.
func (s *Server) bodyFlags() []string {
	return options("--body", "decoded", "--charset", s.decoding.Charset, "--proto", s.decoding.Proto, "--proto-type", s.decoding.ProtoType)
}

// listFlags returns the flags for the messages and the columns of a form.
func (s *Server) listFlags(f *form) []string {
	return slices.Concat(f.chosen.Args(), options("--column", f.ColumnList()), s.bodyFlags())
}

// ownFlag returns the flag that leaves out the store's own bookkeeping, unless the topics of a form do so.
func ownFlag(f *form) []string {
	if topics := f.chosen.Topics; len(topics) > 0 && !slices.ContainsFunc(topics, names.Added) {
		return nil
	}
	return []string{"--messages"}
}

// messageCommands returns the commands for the parts of a message's page.
func (s *Server) messageCommands(m *read.LogRecord) []Command {
	topic, queue, offset := string(m.Topic), strconv.Itoa(int(m.QueueID)), strconv.FormatInt(m.QueueOffset, 10)
	get, why := options("--offset", strconv.FormatInt(m.PhysicalOffset, 10)), s.Command("why", m.ID())
	if !hasOwnID(m) {
		get, why = options("--topic", topic, "--queue", queue, "--queue-offset", offset), s.Command("why", operands{topic, queue, offset})
	}
	commands := []Command{s.Command("get", get, s.bodyFlags(), "--json"), why}
	if id := traceID(m); id != "" {
		commands = append(commands, s.Command("trace", operands{id}))
	}
	return commands
}
