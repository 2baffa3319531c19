package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/internal/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// parseNames replaces the values of a verb's --topic and --group with stored names.
func parseNames(cmd *cobra.Command) error {
	for name, parse := range map[string]func(string) string{
		"topic": func(text string) string { return parseTopic(cmd.Flags().Arg(0), text) },
		"group": naming.Parse,
	} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed {
			if err := replaceValues(f.Value, parse); err != nil {
				return fmt.Errorf("--%s: %w", name, err)
			}
		}
	}
	return nil
}

func replaceValues(value pflag.Value, replace func(string) string) error {
	texts := []string{value.String()}
	switch v := value.(type) {
	case *several[string]:
		texts, *v = *v, nil
	case pflag.SliceValue:
		texts = v.GetSlice()
		for i := range texts {
			texts[i] = replace(texts[i])
		}
		return v.Replace(texts)
	}
	for _, text := range texts {
		if err := value.Set(replace(text)); err != nil {
			return err
		}
	}
	return nil
}

// parseTopic is naming.Parse, unless the store in dir has a queue under that very name. RocketMQ's store does not check names.
func parseTopic(dir, text string) string {
	stored := naming.Parse(text)
	if stored != text && dir != "" && consumequeue.CheckName(text, 0) == nil {
		if _, err := os.Stat(filepath.Join(dir, recovery.QueueDir, text)); err == nil {
			return text
		}
	}
	return stored
}

// showNamesInJSON puts the original names into the JSON text of v.
func showNamesInJSON(v any, text []byte) []byte {
	switch v.(type) {
	case recordRow, pendingRow, carvedRow, consumed, valueRow, keyShare, transfer.Line: // they hold users' data, and their names are already shown
		return text
	}
	return []byte(naming.ReplaceAll(string(text), func(stored string) string {
		quoted := strconv.Quote(naming.Show(stored)) // Go and JSON quote printable text alike
		return quoted[1 : len(quoted)-1]
	}))
}

// headerFields are the headers of a message in JSON.
type headerFields struct {
	Headers       map[string]string `json:"headers,omitempty"`
	HeadersBase64 map[string][]byte `json:"headersBase64,omitempty"` // the values that are not UTF-8
}

// headersOf returns all headers if one may be escaped. Otherwise the properties already show them.
func headersOf(p message.Properties) headerFields {
	if !p.Mentions("%%") {
		return headerFields{}
	}
	h := headerFields{map[string]string{}, map[string][]byte{}}
	for name, value := range p.Headers() {
		if !utf8.ValidString(name) {
			name, _ = storedHeader(name, "")
		}
		if utf8.Valid(value) {
			h.Headers[name] = string(value)
		} else {
			h.HeadersBase64[name] = value
		}
	}
	return h
}

// storedHeader returns the property that holds a header.
func storedHeader(name, value string) (storedName, storedValue string) {
	var m message.Message
	m.SetHeader(name, []byte(value))
	for storedName, storedValue = range m.Properties.All() {
		break
	}
	return storedName, storedValue
}

// ofHeader returns the filter for NAME or NAME=VALUE.
func ofHeader(text string) inspect.Filter {
	name, value, hasValue := strings.Cut(text, "=")
	if name, value = storedHeader(name, value); !hasValue {
		value = ""
	}
	return inspect.Filter{Properties: map[string]string{name: value}}
}

// headerFlag holds the values of --header.
type headerFlag []string

func (h *headerFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar((*[]string)(h), "header", nil, "a header of any name: NAME=VALUE, or NAME for an empty one; may be repeated")
}

func (h *headerFlag) applyTo(m *message.Message) {
	for _, text := range *h {
		name, value, _ := strings.Cut(text, "=")
		m.SetHeader(name, []byte(value))
	}
}
