package settings

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// Sources names where a server's settings come from. Later fields override earlier ones.
type Sources struct {
	Getenv func(name string) string
	// Files are .properties files. Empty names are skipped.
	Files []string
	// Pairs are the NAME=VALUE arguments of --set.
	Pairs []string
}

// source is one variable, file or argument.
type source struct {
	name  string
	pairs []properties.Pair
}

func single(from, name, value string) source {
	return source{from, []properties.Pair{{Name: name, Value: value}}}
}

// text returns the source as a .properties text. Each pair keeps its line number, for errors.
func (s source) text() string {
	var b []byte
	line := 1
	for _, p := range s.pairs {
		for ; line < p.Line; line++ {
			b = append(b, '\n')
		}
		b, line = properties.Append(b, p.Name, p.Value), line+1
	}
	return string(b)
}

// Load passes each source to set, which is a server's SetProperties. It logs one line for all harmless settings and one
// for each unknown name. An error names the source.
func (t Table) Load(from Sources, set func(text string) ([]string, error), log *slog.Logger) error {
	sources, err := t.read(from, log)
	if err != nil {
		return err
	}
	var all []properties.Pair
	lastSource := map[string]int{}
	for i, s := range sources {
		all = append(all, s.pairs...)
		for _, p := range s.pairs {
			lastSource[p.Name] = i
		}
	}
	for i, s := range sources {
		// A later source may withdraw a promise.
		s.pairs = slices.DeleteFunc(s.pairs, func(p properties.Pair) bool { return t[p.Name].Kind == Refused && lastSource[p.Name] != i })
		if _, err := set(s.text()); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	all = properties.Effective(all)
	t.logHarmless(all, log)
	t.logUnknown(all, log)
	return nil
}

// read returns the sources in order, with aliases replaced.
func (t Table) read(from Sources, log *slog.Logger) ([]source, error) {
	sources, tlsFile, err := t.environment(from.Getenv, log)
	if err != nil {
		return nil, err
	}
	inEnvironment := map[string]bool{}
	for _, s := range sources {
		inEnvironment[t.canonical(s.pairs[0].Name)] = true
	}
	for _, file := range append([]string{tlsFile}, from.Files...) {
		if file == "" {
			continue
		}
		text, err := textfile.Read(file, properties.MaxSize)
		if err != nil {
			return nil, err
		}
		pairs, err := properties.Parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		// A printed file has an empty line for each setting that is not set. That must not turn off TLS, for example.
		pairs = slices.DeleteFunc(pairs, func(p properties.Pair) bool { return p.Value == "" && inEnvironment[p.Name] })
		sources = append(sources, source{file, pairs})
	}
	for _, pair := range from.Pairs {
		if !strings.Contains(pair, "=") {
			return nil, fmt.Errorf("--set %q: NAME=VALUE is expected", pair)
		}
		pairs, err := properties.Parse(strings.ReplaceAll(pair, `\`, `\\`))
		if err != nil {
			return nil, fmt.Errorf("--set: %w", err)
		}
		sources = append(sources, source{"--set", pairs})
	}
	for _, s := range sources {
		for i := range s.pairs {
			s.pairs[i].Name = t.canonical(s.pairs[i].Name)
		}
	}
	return sources, nil
}

func (t Table) canonical(name string) string {
	if e := t[name]; e.Kind == Alias {
		return e.Values[0]
	}
	return name
}

// defaultTLSFile is RocketMQ's default for tls.config.file.
const defaultTLSFile = "/etc/rocketmq/tls.properties"

// environment returns one source for each of RocketMQ's variables and -D options, and the file of TLS settings.
func (t Table) environment(getenv func(string) string, log *slog.Logger) (sources []source, tlsFile string, err error) {
	for _, name := range []string{"ROCKETMQ_HOME", "NAMESRV_ADDR", "ROCKETMQ_ZONE", "ROCKETMQ_ZONE_MODE", "ROCKETMQ_SERIALIZE_TYPE"} {
		if value := strings.TrimSpace(getenv(name)); value != "" {
			sources = append(sources, single(name, name, value))
		}
	}
	for _, variable := range []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPT", "JAVA_OPT_EXT", "_JAVA_OPTIONS"} {
		for _, p := range systemProperties(getenv(variable)) {
			family, _, dotted := strings.Cut(strings.TrimPrefix(p.Name, "com."), ".")
			known := t[p.Name].Kind != Unknown
			ours := known || family == "rocketmq" || family == "tls" // all others belong to the JVM or a library
			read := ours && dotted
			switch {
			case p.Name == "tls.config.file":
				tlsFile = p.Value
			case !read && t.asksForSafety(p):
				return nil, "", fmt.Errorf("%s: -D%s would be ignored, as by RocketMQ: move it to --set or the settings file", variable, p.Name)
			case known && !dotted:
				log.Warn("option ignored, as by RocketMQ: use --set or the settings file", "variable", variable, "name", p.Name)
			case p.Name == "user.home": // only a default for other paths
				sources = slices.Insert(sources, 0, single(variable, p.Name, p.Value))
			case ours:
				sources = append(sources, single(variable, p.Name, p.Value))
			}
		}
	}
	if tlsFile == "" && slices.ContainsFunc(sources, func(s source) bool { return strings.HasPrefix(s.pairs[0].Name, "tls.") }) {
		if _, err := os.Stat(defaultTLSFile); err == nil {
			tlsFile = defaultTLSFile
		}
	}
	return sources, tlsFile, nil
}

// asksForSafety reports whether a -D option is a setting for safety or a misspelling of one, and has a value other than false.
func (t Table) asksForSafety(p properties.Pair) bool {
	return !strings.EqualFold(p.Value, "false") && t.isForSafety(t.speller().mistyped(p.Name))
}

// systemProperties returns the -DNAME=VALUE words of Java options. Quotes may enclose a word, a value or all options.
func systemProperties(options string) (pairs []properties.Pair) {
	const quotes = `"'`
	open := false // the last value continues in the next word
	for word := range strings.FieldsSeq(options) {
		odd := (strings.Count(word, `"`)+strings.Count(word, "'"))%2 == 1
		switch bare := strings.Trim(word, quotes); {
		case strings.HasPrefix(bare, "-D"):
			name, value, _ := strings.Cut(bare[2:], "=")
			pairs, open = append(pairs, properties.Pair{Name: name, Value: strings.Trim(value, quotes)}), odd
		case open && bare != "" && bare[0] != '-':
			pairs[len(pairs)-1].Value += " " + bare
			open = !odd
		default:
			open = false
		}
	}
	return properties.Effective(pairs)
}

// logHarmless writes the summary line. It shows no values, because some are passwords.
func (t Table) logHarmless(pairs []properties.Pair, log *slog.Logger) {
	count, level := 0, slog.LevelInfo
	var changed []string
	var notes []any
	for _, p := range pairs {
		e := t[p.Name]
		if e.Kind != Harmless {
			continue
		}
		count++
		if e.isDefault(p.Value) {
			continue
		}
		changed = append(changed, p.Name)
		if e.Advice != "" {
			notes, level = append(notes, p.Name, e.Advice), slog.LevelWarn
		}
	}
	if count > 0 {
		attrs := []any{"count", count, "notDefault", strings.Join(changed, ",")}
		log.Log(context.Background(), level, "some settings of RocketMQ have no effect here", append(attrs, notes...)...)
	}
}

// maxWarnings limits the lines about a file that is not a settings file.
const maxWarnings = 100

func (t Table) logUnknown(pairs []properties.Pair, log *slog.Logger) {
	count, spelling := 0, sync.OnceValue(t.speller)
	for _, p := range pairs {
		if t[p.Name].Kind != Unknown {
			continue
		}
		count++
		if count > maxWarnings {
			continue
		}
		attrs := []any{"name", p.Name}
		if meant := spelling().mistyped(p.Name); meant != "" {
			attrs = append(attrs, "nearest", meant)
		}
		log.Warn("unknown property ignored", attrs...)
	}
	if count > maxWarnings {
		log.Warn("more unknown properties ignored: check that this is the right file", "count", count-maxWarnings)
	}
}
